-- Makes a common call for Rust's `Statement`, and returns the ids of the deliveries. `given` has one JSON object with
-- all arguments. call_with_texts says why these functions exist. Like record_one, it fixes no search path.
create or replace function postrider.call_with_json(function text, given text[]) returns jsonb
    language plpgsql volatile
as $$
declare
    ids pg_catalog.jsonb;
begin
    if function = 'send_mail' then
        select to_jsonb(postrider.send_mail(
                   recipients => m.recipients, subject => m.subject, text => m.text, html => m.html, sender => m.sender,
                   reply_to => m.reply_to, headers => m.headers, template => m.template, fields => m.fields,
                   language => m.language, mime => decode(m.mime, 'base64'), sealed => decode(m.sealed, 'base64'),
                   max_age => m.max_age, dedup_key => m.dedup_key, account => m.account, delay => m.delay,
                   traceparent => m.traceparent, attachments => m.attachments, bulk => m.bulk, replace => m.replace,
                   reference => m.reference))
          into ids
          from json_to_record(given[1]::json) as m (
                   recipients text[], subject text, text text, html text, sender text, reply_to text, headers jsonb,
                   template text, fields jsonb, language text, mime text, sealed text, max_age interval, dedup_key text,
                   account text, delay interval, traceparent text, attachments jsonb, bulk boolean, replace boolean,
                   reference text);
    elsif function = 'send_webhook' then
        select case when postrider.send_webhook(
                             owner => m.owner, type => m.type, data => m.data::jsonb, delay => m.delay,
                             traceparent => m.traceparent, reference => m.reference) >= 0
                    then to_jsonb(postrider.last_delivery_ids()) end
          into ids
          from json_to_record(given[1]::json) as m (
                   owner text, type text, data text, delay interval, traceparent text, reference text);
    elsif function = 'log_out_client' then
        select jsonb_build_array(postrider.log_out_client(
                   client => m.client, uri => m.uri, subject => m.subject, session => m.session,
                   algorithm => m.algorithm, traceparent => m.traceparent))
          into ids
          from json_to_record(given[1]::json) as m (
                   client text, uri text, subject text, session text, algorithm text, traceparent text);
    elsif function = 'log_out' then
        select case when postrider.log_out(
                             subject => m.subject, session => m.session, client => m.client,
                             traceparent => m.traceparent) >= 0
                    then to_jsonb(postrider.last_delivery_ids()) end
          into ids
          from json_to_record(given[1]::json) as m (subject text, session text, client text, traceparent text);
    else
        raise exception 'postrider: call_with_json cannot call %', function using errcode = 'invalid_parameter_value';
    end if;
    return ids;
end
$$;
