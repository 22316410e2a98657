-- Whether the payload of a mail or a simple message has content, or names a body. Each kind of content has one of these members.
-- The trigger deliveries_erase_sealed_body has the same list.
create or replace function postrider.has_content(payload jsonb) returns boolean
    language sql immutable parallel safe
return payload -> 'message' ?| '{body,clear,fields,mime,notice,sealed,subject}'::text[];
