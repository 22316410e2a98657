set track_functions = 'pl';
set client_min_messages = error;

insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
select lpad(e.nth::text, 32, '0')::uuid, e.owner, 'https://hooks.example/' || e.nth, e.types::text[], e.is_ordered
  from (values (1, 'one', '{*}', false), (2, 'ordered', '{*}', true), (3, 'two', '{*}', false), (4, 'two', '{invoice.*}', false),
               (5, 'one of three', '{user.*}', true), (6, 'one of three', '{user,invoice.*}', false),
               (7, 'one of three', '{invoice}', false)) as e (nth, owner, types, is_ordered)
 union all
select lpad(nth::text, 32, '0')::uuid, 'many', 'https://hooks.example/', '{*}', false from generate_series(100, 201) as nth;

insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri, logout_omit_typ)
values ('shop', 'Shop', 'https://shop.example/out', true), ('wiki', 'Wiki', 'https://wiki.example/out', false);

insert into postrider.replicas (id, release, channels, started_at, seen_at)
values ('running', '', '{"email": {"offers": {"domains": ["shop.example"]}}}', now(), 'infinity');

create table waiting as select (postrider.send_mail('{ada@rcpt.example}', 'Your code', 'It is 6.', dedup_key => 'code'))[1] as id;

create function seal(bytes integer) returns bytea return decode(repeat('01', bytes), 'hex');

-- How often the full ways have returned in this session.
create function full_ways() returns bigint
return (select coalesce(sum(f.calls), 0) from pg_stat_xact_user_functions f
         where f.funcname in ('send_mail_in_full', 'log_out_client_in_full', 'record_deliveries'));

-- Makes a call and undoes it. Returns its error, or else its result and all that it has stored. Two calls in one statement have the
-- same times, except for ready_at. The client `wiki` only serves to make log_out take its full way, so its row is left out.
create function outcome_of(call text, out seen text, out is_short boolean) language plpgsql as $$
declare
    before bigint := full_ways();
    ids    uuid[];
    hint   text;
    detail text;
begin
    is_short := false;
    execute 'select (' || call || ')::text' into seen;
    ids := array(select d.id from postrider.deliveries d where d.id not in (select w.id from waiting w) and d.owner <> 'wiki'
                  order by d.owner, d.payload #>> '{message,address}');
    is_short := full_ways() = before and ids <> '{}';

    seen := concat_ws(
        ' ', seen, (postrider.last_delivery_ids())[1:cardinality(ids)],
        array(select (to_jsonb(d) - 'ready_at')::text || (d.ready_at >= d.due_at) from postrider.deliveries d
               where d.owner <> 'wiki' order by array_position(ids, d.id)),
        array(select concat(b.id, b.deliveries, sha256(b.content)) from postrider.bodies b));
    for nth in 1 .. cardinality(ids) loop
        seen := replace(seen, ids[nth]::text, 'id ' || nth);
    end loop;
    -- With a dedup key, the event's id may belong to no row.
    seen := regexp_replace(seen, '(event_id\\?": \\?")[0-9a-f-]{36}', '\1', 'g');
    raise sqlstate 'UNDO0';
exception
    when sqlstate 'UNDO0' then
        return;
    when others then
        get stacked diagnostics hint = pg_exception_hint, detail = pg_exception_detail;
        seen := concat_ws(' ', 'refused:', sqlstate, sqlerrm, detail, hint);
end
$$;
