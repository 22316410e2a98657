-- Measures the server's CPU time for recording, and for the row of a success, with and without the indexes of the search.
-- The two take turns, and each turn is rolled back. Commits and round trips are left out, so a host pays a smaller share.

create function pg_temp.cpu() returns numeric language sql as
    $$ select split_part(pg_read_file('/proc/self/schedstat', 0, 100), ' ', 1)::numeric / 1000 $$;

create function pg_temp.turn(call text, is_indexed boolean, out recording numeric, out success numeric) language plpgsql as $$
declare
    calls constant integer := 200;
    first uuid := postrider.new_id();
    began numeric;
begin
    if not is_indexed then
        drop index postrider.deliveries_period_owner, postrider.deliveries_period_reference, postrider.deliveries_period_address,
                   postrider.deliveries_period_message_id;
    end if;
    execute format('select count(%s) from generate_series(1, 20) n', call);
    began := pg_temp.cpu();
    execute format('select count(%s) from generate_series(1, %s) n', call, calls);
    recording := (pg_temp.cpu() - began) / calls;
    began := pg_temp.cpu();
    update postrider.deliveries set status = 'succeeded', status_since = now() where id > first;
    success := (pg_temp.cpu() - began) / calls;
    raise sqlstate 'P0099';
exception when sqlstate 'P0099' then
    return;
end
$$;

with calls (name, call) as (values
    ('webhook', $$ postrider.send_webhook('customer-' || floor(random() * 5000), 'invoice.paid', '{}') $$),
    ('webhook with a reference',
     $$ postrider.send_webhook('customer-' || floor(random() * 5000), 'invoice.paid', '{}', reference => 'invoice ' || floor(random() * 5e6)) $$),
    ('mail', $$ postrider.send_mail(array['user' || floor(random() * 5e5) || '@rcpt.example'], 'Hello', repeat('Text. ', 100)) $$),
    ('finished message of 4 KB',
     $$ postrider.send_mail(array['user' || floor(random() * 5e5) || '@rcpt.example'], mime => convert_to(
            'Message-ID: <' || random() || E'@host.example>\r\n\r\n' || repeat(E'Some text in a line of forty characters.\r\n', 100), 'UTF8')) $$)),
turns as materialized (
    select c.name, i.is_indexed, t.recording, t.success
      from (select * from calls, generate_series(1, 15) round order by round) c
     cross join lateral (select is_indexed from (values (false), (true)) v (is_indexed) where c.round > 0 offset 0) i
     cross join lateral pg_temp.turn(c.call, i.is_indexed) t),
medians as (
    select name, is_indexed, percentile_disc(0.5) within group (order by recording) as recording,
           percentile_disc(0.5) within group (order by success) as success
      from turns group by name, is_indexed)
select b.name, round(b.recording) as "recording before, µs", round(a.recording) as "after", round(a.recording / b.recording, 2) as ratio,
       round(b.success) as "success before, µs", round(a.success) as "after"
  from medians b join medians a on a.name = b.name and a.is_indexed and not b.is_indexed
 order by b.name;
