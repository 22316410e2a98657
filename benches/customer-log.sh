#!/usr/bin/env bash
# Times a page of a customer's log in the HTTP API beside many deliveries.
# usage: scripts/with-postgres.sh benches/customer-log.sh [PROGRAM [ROWS]]
set -euo pipefail
program=${1:-target/release/postrider} rows=${2:-5000000} folder=$(mktemp -d)
export DATABASE_URL=$POSTRIDER_TEST_DATABASE_URL
sql() { psql -Xq -v ON_ERROR_STOP=1 "$DATABASE_URL"; }

"$program" migrate >/dev/null
"$program" keys generate-secret "$folder/key" >/dev/null
# Endpoint 0 has a tenth of the rows, and each other one a 5,000th at most. One in 97 has failed.
sql <<SQL
insert into postrider.webhook_endpoints (id, owner, url, event_types, created_at)
select md5(n::text)::uuid, 'customer-' || n, 'https://hooks.example/in', '{*}', now() - interval '1 year'
  from generate_series(0, 4999) n;
insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, status_since, attempt)
select lpad(to_hex(n), 32, '0')::uuid, lpad('', 32, '0')::uuid, 'webhook',
       md5((case when n % 10 = 0 then 0 else n % 5000 end)::text)::uuid, 'https://hooks.example/in',
       '{"type": "invoice.paid", "timestamp": "2026-01-31T09:30:00.000Z", "data": {"invoice": 7}}',
       case when n % 97 = 0 then 'failed' else 'succeeded' end, now() - ($rows - n) * interval '100 ms', 1
  from generate_series(1, $rows) n;
analyze postrider.deliveries;
SQL

"$program" serve --send off --webhook-key "$folder/key" --listen 127.0.0.1:0 --name-server 127.0.0.1:9 2>"$folder/log" &
serve=$!
trap 'kill $serve; wait $serve; rm -r "$folder"' EXIT
until address=$(grep -o 'listening on http://[0-9.]*:[0-9]*' "$folder/log"); do
    kill -0 $serve
    sleep 0.1
done

for customer in customer-0 customer-7; do
    token=$("$program" tokens add "$customer" --customer "$customer" 2>/dev/null)
    for _ in $(seq 41); do
        curl -sSf --noproxy '*' -H "Authorization: Bearer $token" -o "$folder/page" -w '%{time_total}\n' \
            "${address##* }/api/v1/deliveries"
    done | sort -n >"$folder/times"
    echo "$customer: $(grep -o '"channel"' "$folder/page" | wc -l) items," \
        "$(awk 'NR == 21 { printf "median %.0f ms, ", $1 * 1000 } END { printf "slowest %.0f ms", $1 * 1000 }' "$folder/times")"
done
