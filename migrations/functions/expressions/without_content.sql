-- The payload of a mail or a simple message without its content. Its `message` must be an object. The subject goes too, because
-- codes stand there. The addresses and the template's name stay for searches, and so does the id of a body that is yet to be deleted.
create or replace function postrider.without_content(payload jsonb) returns jsonb
    language sql immutable parallel safe
return jsonb_set(payload, '{message}', case
    when payload #> '{message,notice,content}' is null
    then (payload -> 'message') - '{attachments,clear,fields,headers,html,mime,recipients,reply_to,sealed,subject,text}'::text[]
    else jsonb_set((payload -> 'message') - 'notice', '{template}', payload #> '{message,notice,content}') end);
