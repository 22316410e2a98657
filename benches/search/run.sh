#!/usr/bin/env bash
# Times each kind of search on the admin page and in the HTTP API beside many deliveries, and the cost of its indexes.
# usage: make search [PROGRAM=FILE] [ROWS=N]
set -euo pipefail
program=${1:-target/release/postrider} rows=${2:-5000000} repeats=11 here=$(dirname "$0") folder=$(mktemp -d)
export DATABASE_URL=$POSTRIDER_TEST_DATABASE_URL
sql() { psql -Xq -v ON_ERROR_STOP=1 -v "rows=$rows" "$DATABASE_URL" "$@"; }

"$program" migrate >/dev/null
"$program" keys generate-secret "$folder/key" >/dev/null
[ "$(sql -Atc 'select exists (select from postrider.deliveries)')" = t ] ||
    sql -f "$here/../history/load.sql" -f "$here/../history/searchable.sql" -c 'vacuum analyze postrider.deliveries'
sql -c 'create extension if not exists pg_stat_statements'

"$program" serve --send off --webhook-key "$folder/key" --listen 127.0.0.1:0 --name-server "${POSTRIDER_NAME_SERVER:-127.0.0.1:9}" \
    --admin-page open --api-per-second 1000 --keep-succeeded 30d 2>"$folder/log" &
serve=$!
trap 'kill $serve 2>/dev/null || true; wait; rm -r "$folder"' EXIT
until address=$(grep -o 'listening on http://[0-9.]*:[0-9]*' "$folder/log"); do
    kill -0 $serve
    sleep 0.1
done
token=$("$program" tokens add "bench-$$" 2>/dev/null)

# The nanoseconds of CPU that the server's sessions have used, and the buffers that they have read.
used() {
    sql -AtF ' ' -c "select sum(split_part(pg_read_file('/proc/' || pid || '/schedstat', 0, 100, true), ' ', 1)::bigint),
                            (select sum(shared_blks_hit + shared_blks_read) from pg_stat_statements)
                       from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()"
}

# measure NAME PATH PARAMETER=VALUE...
measure() {
    local name=$1 path=$2 parameters=() cpu buffers cpu_after buffers_after
    for parameter in "${@:3}"; do parameters+=(--data-urlencode "$parameter"); done
    ask() {
        curl -sSfGL --noproxy '*' -H "Authorization: Bearer $token" -o "$folder/page" -w '%{time_total}\n' \
            "${parameters[@]}" "${address##* }$path"
    }
    ask >/dev/null
    read -r cpu buffers < <(used)
    for _ in $(seq $repeats); do ask; done | sort -n >"$folder/times"
    read -r cpu_after buffers_after < <(used)
    awk -v name="$name" -v repeats=$repeats -v cpu=$((cpu_after - cpu)) -v buffers=$((buffers_after - buffers)) \
        -v found="$(grep -oE 'data-row=|"created_at"' "$folder/page" | wc -l)" \
        -v early="$(grep -cE 'Older ones may match|"searched_back_to":"' "$folder/page")" \
        'NR == int(repeats / 2) + 1 { printf "%-38s %5d %6s %10.0f %14.0f %8.0f\n", name, found, early ? "yes" : "no",
                                             $1 * 1000, cpu / repeats / 1e6, buffers / repeats }' "$folder/times"
}

ago() { date -u -d "$1 hours ago" +%FT%TZ; }
oldest=$(sql -Atc 'select id from postrider.deliveries order by id limit 1')
printf '%-38s %5s %6s %10s %14s %8s\n' search rows early 'median ms' 'server CPU ms' buffers
for text in user50014@rcpt.example 'Invoice 50021' 'password reset' Customer-7 customer-0 'customer-7 (Production)' \
    'customer-2501 invoice 50021' '<50015@host.example>' "${oldest:0:8}…${oldest:24}" invoice.paid user.deleted tls timeout \
    'no such thing'; do
    measure "box: $text" /admin/deliveries "q=$text"
done
measure 'page: no filter' /admin/deliveries
measure 'page: failed' /admin/deliveries status=failed
measure 'page: failed, a night five days ago' /admin/deliveries status=failed "since=$(ago 126)" "until=$(ago 114)"
measure 'API: a day three days ago' /api/v1/deliveries "since=$(ago 96)" "until=$(ago 72)"
measure 'API: a small customer' /api/v1/deliveries customer=customer-7
measure 'API: a large customer' /api/v1/deliveries customer=customer-0
measure 'API: a large customer, failed' /api/v1/deliveries customer=customer-0 status=failed
measure 'API: a large customer, three days ago' /api/v1/deliveries customer=customer-0 "since=$(ago 96)" "until=$(ago 72)"
measure 'API: a small customer, a rare type' /api/v1/deliveries customer=customer-7 event_type=user.deleted
measure 'API: recipient' /api/v1/deliveries to=user50014@rcpt.example
measure 'API: reference' /api/v1/deliveries 'reference=invoice 50021'
measure 'API: channel' /api/v1/deliveries channel=backchannel_logout

kill $serve
wait
sql -f "$here/recording.sql"
