-- The messages of the benchmark, and their receivers.

create schema history;

-- Twenty contents: 1 KB of JSON, and 20 KB of HTML with inline styles, which lz4 shrinks to about a third.
do $$ begin perform setseed(0.5); end $$;
create function history.word() returns text language sql volatile
return translate(left(md5(random()::text), 2 + (random() * 6)::int), '0123456789', 'hilmnorstu');

create table history.contents as
with styles as (
    select array_agg(format('%s-%s: %s %spx;', history.word(), history.word(), history.word(), n)) as all_of_them
      from generate_series(1, 90) n)
select n,
       (select jsonb_object_agg('field_' || f, md5(n || ' ' || f)) from generate_series(1, 21) f) as data,
       (select left(string_agg(format(E'<tr><td style="%s">\r\n<p>%s %s %s</p></td></tr>\r\n',
                                      array_to_string(array(select all_of_them[1 + floor(random() * 90)]
                                                              from generate_series(line, line + 6)), ' '),
                                      history.word(), history.word(), history.word()), ''), 20000)
          from generate_series(n, n + 120) line) as html
  from styles, generate_series(0, 19) n;
update history.contents set html = rtrim(html, E'\r');

-- Addresses and customers follow no order. An address gets two of 200,000 mails on average.
create function history.address(n bigint) returns text language sql immutable
return left(md5((abs(hashint8(n)::bigint) % 100000)::text), 10) || '@rcpt.example';

create function history.customer(n bigint) returns bigint language sql immutable
return abs(hashint8(n)::bigint) % 2000;

insert into postrider.webhook_endpoints (id, owner, url, event_types, created_at)
select md5(n::text)::uuid, 'customer-' || n, :'receiver' || '/' || n, '{*}', now() - interval '1 year'
  from generate_series(0, 1999) n;

-- Records the nth message of a kind, as a host would.
create function history.record(kind text, nth bigint) returns void language plpgsql as $$
declare
    content history.contents := (select c from history.contents c where c.n = nth % 20);
begin
    case kind
    when 'webhook' then
        perform postrider.send_webhook('customer-' || history.customer(nth), 'user.updated', content.data);
    when 'html' then
        perform postrider.send_mail(array[history.address(nth)], 'Your account', html => content.html);
    when 'mime' then
        perform postrider.send_mail(array[history.address(nth)], mime => convert_to(format(
            E'To: %s\r\nSubject: Your account\r\nMessage-ID: <%s@idp.example>\r\nContent-Type: text/html\r\n\r\n%s\r\n',
            history.address(nth), gen_random_uuid(), content.html), 'UTF8'));
    end case;
end
$$;
