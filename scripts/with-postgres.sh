#!/usr/bin/env bash
# with-postgres.sh CMD...: starts a PostgreSQL and runs CMD with POSTRIDER_TEST_DATABASE_URL set to it. The server and
# its data are removed when CMD ends or this script is interrupted. The exit status is that of CMD.
#
# find-postgres.sh chooses the PostgreSQL; set POSTRIDER_PG_BIN to use another.
#
# POSTRIDER_PG_DURABLE=yes is for measurements: PostgreSQL keeps its default durability, its data is in /var/tmp, which
# is on a disk, and statements can be counted. POSTRIDER_PG_STATEMENTS=yes keeps the statements that have run.
set -euo pipefail

binaries=$("$(dirname "$0")/find-postgres.sh") || {
    echo "with-postgres.sh: no PostgreSQL server found; run scripts/install/prerequisites.sh" >&2
    exit 1
}
# Keep the path short, because the path of a socket may have only 107 bytes.
if [ -n "${POSTRIDER_PG_DURABLE:-}" ]; then parent=/var/tmp; else parent=/tmp; fi
folder=$(mktemp -d "$parent/postrider-tests-XXXXXX")
# Each test copies a database, which costs less in memory. A container's /dev/shm may be too small for that.
storage=$folder
free_kib=$(df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 { print $4 }') || true
if [ -z "${POSTRIDER_PG_DURABLE:-}" ] && [ -w /dev/shm ] && [ "${free_kib:-0}" -gt 4000000 ]; then
    storage=$(mktemp -d /dev/shm/postrider-tests-XXXXXX)
fi
chmod 755 "$folder" "$storage"
server=
command=

# shellcheck disable=SC2317,SC2329 # A trap calls it.
cleanup() {
    trap - EXIT
    trap '' INT TERM HUP
    if [ -n "$server" ] && kill -INT "$server" 2>/dev/null; then
        local tenths=0
        while kill -0 "$server" 2>/dev/null; do
            [ "$tenths" != 200 ] || kill -QUIT "$server" 2>/dev/null || true
            tenths=$((tenths + 1))
            sleep 0.1
        done
    fi
    rm -rf "$folder" "$storage"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# PostgreSQL refuses to run as root. Run it as another user, or, if no other user may read the binaries, in a user
# namespace that shows root as another user.
as_server=(env -u PGDATA -u PGPORT -u PGOPTIONS LC_ALL=C)
mkdir -m 700 "$storage/data" "$folder/run"
if [ "$(id -u)" = 0 ]; then
    if id postgres >/dev/null 2>&1; then account=postgres; else account=nobody; fi
    user=$(id -u "$account")
    group=$(id -g "$account")
    switched=(setpriv --reuid "$user" --regid "$group" --clear-groups)
    # Test with env, because setpriv itself still has root's capabilities when it starts a program.
    if "${switched[@]}" env "$binaries/initdb" --version >/dev/null 2>&1; then
        as_server+=("${switched[@]}")
        chown "$user:$group" "$storage/data" "$folder/run"
    else
        as_server+=(unshare --user --map-user="$user" --map-group="$group")
    fi
fi
# Make the server end with this script even if the script is killed outright.
if command -v setpriv >/dev/null; then
    as_server+=(setpriv --pdeathsig INT)
fi

# macOS has neither setsid nor GNU's env, but it has Perl.
in_new_session=(setsid)
if ! command -v setsid >/dev/null; then
    in_new_session=(perl -MPOSIX -e 'setsid; exec @ARGV or die "@ARGV: $!\n"' --)
fi
with_interrupts=(env "--default-signal=INT,QUIT")
if ! "${with_interrupts[@]}" true 2>/dev/null; then
    # shellcheck disable=SC2016 # The variables are Perl's.
    with_interrupts=(perl -e '$SIG{INT} = $SIG{QUIT} = "DEFAULT"; exec { $ARGV[0] } @ARGV or die "$ARGV[0]: $!\n"' --)
fi

fail() {
    echo "with-postgres.sh: $1; the end of its log:" >&2
    tail -n 20 "$folder/log" >&2
    exit 1
}
cd "$folder"
"${as_server[@]}" "$binaries/initdb" -D "$storage/data" -U postgres --auth=trust --encoding=UTF8 --locale=C --no-sync \
    --no-instructions </dev/null >"$folder/log" 2>&1 || fail "initdb failed"
settings=(-c max_connections=400 -c listen_addresses= -c port=5432 -k "$folder/run")
if [ -n "${POSTRIDER_PG_DURABLE:-}" ]; then
    settings+=(-c shared_preload_libraries=pg_stat_statements -c pg_stat_statements.track=none)
else
    # Turn off what only protects data from a crash of the machine. The tests only crash processes of Postrider, and
    # committed data survives that.
    settings+=(-c fsync=off -c synchronous_commit=off -c full_page_writes=off)
    # The tests open thousands of short sessions. With huge pages, each uses a quarter less CPU time. That needs glibc 2.35,
    # and a heap that grows in large steps. Your own GLIBC_TUNABLES replaces these settings, even an empty one.
    heap=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=8388608:glibc.malloc.mmap_threshold=33554432
    as_server+=(env "GLIBC_TUNABLES=${GLIBC_TUNABLES-$heap}")
    # Otherwise each session loads the language of Postrider's functions.
    settings+=(-c shared_preload_libraries=plpgsql)
    if [ -n "${POSTRIDER_PG_STATEMENTS:-}" ]; then
        # For scripts/check/statements.py. Each test's database has entries of its own.
        settings+=(-c "shared_preload_libraries=plpgsql,pg_stat_statements" -c pg_stat_statements.max=200000)
        settings+=(-c pg_stat_statements.track_utility=off -c pg_stat_statements.save=off)
    fi
fi
"${in_new_session[@]}" "${as_server[@]}" "$binaries/postgres" -D "$storage/data" "${settings[@]}" </dev/null >>"$folder/log" 2>&1 &
server=$!
cd "$OLDPWD"
ready=
for _ in $(seq 600); do
    # The last line of postmaster.pid says that the server is ready; see pg_ctl.
    if grep -qs '^ready' "$storage/data/postmaster.pid"; then
        ready=yes
        break
    fi
    kill -0 "$server" 2>/dev/null || break
    sleep 0.05
done
[ -n "$ready" ] || fail "PostgreSQL did not start"

export POSTRIDER_TEST_DATABASE_URL="postgresql:///postgres?host=$folder/run&port=5432&user=postgres&sslmode=disable"
# Run the command in the background, because a shell handles no signal while it waits for a foreground command.
# Background commands ignore interrupts and have no input by default, so both are restored.
"${with_interrupts[@]}" "$@" <&0 &
command=$!
interrupted=
# Ctrl-C in a terminal reaches the command directly.
trap 'interrupted=130; [ -t 0 ] || kill -INT "$command" 2>/dev/null || true' INT
trap 'interrupted=143; kill -TERM "$command" 2>/dev/null || true' TERM HUP
while :; do
    status=0
    wait "$command" || status=$?
    kill -0 "$command" 2>/dev/null || break
done
exit "${interrupted:-$status}"
