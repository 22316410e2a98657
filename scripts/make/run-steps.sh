#!/usr/bin/env bash
# run-steps.sh [--keep-going] STEP...: runs `make STEP` for each step, such as "chaos LONG=1". It stops at the first
# failure unless told to keep going. It ends with each step's result, time and counts of tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
keeps_going=
if [ "${1:-}" = --keep-going ]; then
    keeps_going=yes
    shift
fi

folder=$(mktemp -d)
running=
finish() {
    trap - EXIT
    trap '' INT TERM HUP
    if [ -n "$running" ]; then
        kill -TERM -- "-$running" 2>/dev/null || true
        # with-postgres.sh needs some seconds to end its server.
        local deadline=$((SECONDS + 30))
        while kill -0 -- "-$running" 2>/dev/null && [ "$SECONDS" -lt "$deadline" ]; do sleep 0.1; done
    fi
    rm -rf "$folder"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

run() { # make's arguments
    local status=0
    exec 3> >(exec tee "$folder/output")
    local tee=$!
    # In the background, because a shell handles no signal while it waits for a foreground command. With -m the step
    # gets a process group, so that one signal reaches all its processes.
    set -m
    make --no-print-directory "$@" </dev/null >&3 2>&1 3>&- &
    running=$!
    set +m
    exec 3>&-
    wait "$running" || status=$?
    running=
    wait "$tee" || true
    return "$status"
}

failed=()
for step in "$@"; do
    echo "== make $step"
    read -ra arguments <<<"$step"
    began=$SECONDS result=ok
    if ! run "${arguments[@]}"; then
        result=FAILED
        failed+=("$step")
    fi
    printf '%-6s %5d s  make %s\n' "$result" $((SECONDS - began)) "$step" >>"$folder/report"
    sed -nE 's/^ *(Summary \[|test result:)/                  \1/p' "$folder/output" >>"$folder/report"
    [ "$result" = ok ] || [ -n "$keeps_going" ] || break
done

echo "== results, after $SECONDS s"
cat "$folder/report"
if [ "${#failed[@]}" != 0 ]; then
    printf 'failed: make %s\n' "${failed[@]}" >&2
    exit 1
fi
