#!/usr/bin/env bash
# meanwhile.sh TARGET CMD...: runs CMD, and `make TARGET` beside it. The target's output is printed last. The script fails
# if either fails, and ends the target if CMD fails.
set -euo pipefail
target=$1
shift
output=$(mktemp)
beside=
command=

cleanup() {
    trap - EXIT
    trap '' INT TERM HUP
    [ -z "$command" ] || kill -TERM "$command" 2>/dev/null || true
    [ -z "$beside" ] || kill -TERM -- "-$beside" 2>/dev/null || true
    wait
    rm -f "$output"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# The target gets a session of its own, so that one signal ends all its processes. It starts a little later, so that CMD
# gets Cargo's lock first.
# shellcheck disable=SC2016
setsid bash -c 'sleep 3; exec make --no-print-directory "$1"' - "$target" </dev/null >"$output" 2>&1 &
beside=$!
# A shell handles no signal while it waits for a foreground command. See with-postgres.sh.
env --default-signal=INT,QUIT "$@" <&0 &
command=$!

status=0
wait "$command" || status=$?
command=
[ "$status" = 0 ] || exit "$status"
echo "== make $target, which started meanwhile"
has_failed=
wait "$beside" || has_failed=yes
beside=
cat "$output"
if [ -n "$has_failed" ]; then
    echo "== make $target: failed" >&2
    exit 1
fi
