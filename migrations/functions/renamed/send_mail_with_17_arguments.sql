-- The send_mail of 0.2.0. A host's views and functions of that time call it under this name, and so do their dumps.
create or replace function postrider.send_mail_with_17_arguments(
    recipients  text[],
    subject     text default null,
    text        text default null,
    html        text default null,
    sender      text default null,
    reply_to    text default null,
    headers     jsonb default null,
    template    text default null,
    fields      jsonb default null,
    language    text default null,
    mime        bytea default null,
    sealed      bytea default null,
    max_age     interval default null,
    dedup_key   text default null,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null
) returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.send_mail(
        recipients, subject, text, html, sender, reply_to, headers, template, fields, language, mime, sealed,
        max_age, dedup_key, account, delay, traceparent);
end
$$;
