-- Makes a common call for the packages for Python and Node.js, and returns its result. try_call plans its statement at
-- each call, which is costly for a function with many defaults. The statements here keep their plans.
--
-- `given` has the arguments as texts. Null, or the end of the array, means the default. Each argument that a statement
-- names costs time, so common mail has short forms. Released packages rely on each form, so never change one. A new
-- form needs a function with a new name, because the packages only ask whether this one exists.
--
-- It runs inside try_call, so it fixes neither the search path nor the collation. The rule in the head of record_one applies. It has
-- only its caller's privileges. Each statement has a `from`, because PL/pgSQL checks the privileges of a plain expression only once
-- in a transaction, and the role can change in between.
create or replace function postrider.call_with_texts(form text, given text[]) returns jsonb
    language plpgsql volatile
as $$
declare
    result pg_catalog.jsonb;
begin
    if form = 'mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], subject => given[2], text => given[3], html => given[4], sender => given[5],
            max_age => given[6]::interval))
          into result from (select) once;
    elsif form = 'sealed mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], sealed => given[2]::bytea, max_age => given[3]::interval,
            sender => given[4], headers => given[5]::jsonb, account => given[6], reference => given[7]))
          into result from (select) once;
    elsif form = 'webhook' then
        select to_jsonb(postrider.send_webhook(
            owner => given[1], type => given[2], data => given[3]::jsonb,
            delay => coalesce(given[4]::interval, interval '0'), traceparent => given[5], reference => given[6]))
          into result from (select) once;
    elsif form = 'client logout' then
        select to_jsonb(postrider.log_out_client(
            client => given[1], uri => given[2], subject => given[3], session => given[4], algorithm => given[5],
            traceparent => given[6]))
          into result from (select) once;
    elsif form = 'logout' then
        select to_jsonb(postrider.log_out(
            subject => given[1], session => given[2], client => given[3], traceparent => given[4]))
          into result from (select) once;
    elsif form = 'any mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], sealed => given[2]::bytea, max_age => given[3]::interval,
            dedup_key => given[4], replace => coalesce(given[5]::boolean, false), sender => given[6],
            headers => given[7]::jsonb, account => given[8], reference => given[9], traceparent => given[10],
            subject => given[11], text => given[12], html => given[13], template => given[14],
            fields => given[15]::jsonb, language => given[16], mime => given[17]::bytea, reply_to => given[18],
            attachments => given[19]::jsonb, bulk => coalesce(given[20]::boolean, false),
            delay => coalesce(given[21]::interval, interval '0')))
          into result from (select) once;
    else
        raise exception 'postrider: call_with_texts has no form %', form using errcode = 'invalid_parameter_value';
    end if;
    return result;
end
$$;
