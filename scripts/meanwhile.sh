#!/usr/bin/env bash
# meanwhile.sh NICENESS TARGET CMD...: runs CMD, and `make TARGET` beside it. With a niceness of 19 the target gets only
# the time that CMD leaves idle. The target's output is printed last. The script fails if either fails, and
# ends the target if CMD fails.
set -euo pipefail
niceness=$1 target=$2
shift 2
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

# Linux may share the processor between sessions first and between their processes second. So the target gets a session
# of its own, which has the niceness too. It starts a little later, so that CMD gets Cargo's lock first.
# shellcheck disable=SC2016
setsid bash -c '{ echo "$1" >/proc/self/autogroup; } 2>/dev/null; sleep 3; exec nice -n "$1" make --no-print-directory "$2"' \
    - "$niceness" "$target" </dev/null >"$output" 2>&1 &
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
