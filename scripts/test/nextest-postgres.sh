#!/usr/bin/env bash
# The setup script of cargo-nextest. It starts one PostgreSQL for all tests, unless POSTRIDER_TEST_DATABASE_URL names one.
# nextest runs each test in a process of its own, and each would otherwise create and migrate a cluster.
set -euo pipefail
[ -z "${POSTRIDER_TEST_DATABASE_URL:-}" ] || exit 0

# nextest has no teardown script, so the server runs until nextest, the parent of this script, has ended.
# shellcheck disable=SC2016 # The inner shell expands these.
wait_for_nextest='echo "POSTRIDER_TEST_DATABASE_URL=$POSTRIDER_TEST_DATABASE_URL"; while kill -0 "$1" 2>/dev/null; do sleep 0.5; done'

while IFS= read -r line; do
    if [[ $line == POSTRIDER_TEST_DATABASE_URL=* ]]; then
        echo "$line" >>"$NEXTEST_ENV"
        exit 0
    fi
    echo "$line" >&2
done < <(exec "$(dirname "$0")/../with-postgres.sh" sh -c "$wait_for_nextest" - "$PPID" </dev/null 2>&1)
exit 1
