-- Six indexes take the place of twelve. Those stay until no replica of 0.3.0 runs: see src/schema/retired.rs. No row is rewritten.
--
-- An index that begins with a scattered key changes another page for each delivery, and the first change of a page after a
-- checkpoint writes all of it to the WAL. So five of these begin with the period of the id, which lasts 140 minutes. New
-- deliveries then meet a few neighbouring pages, however long the history is, and so does vacuum. A reader looks into each period.
--
-- postrider.index_key repeats the first column, and its callers repeat the keys and the conditions. These must work for any
-- payload, because an error would fail the host's transaction or the outcome. A claim changes none of their columns.

create index deliveries_period_owner on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(owner)), id)
    where (status = 'succeeded') is true;

create index deliveries_period_reference on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(lower(metadata ->> 'reference'))), id)
    where (metadata ? 'reference') is true;

-- A link to verify or recover has the id of its address in this place.
create index deliveries_period_address on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(lower(coalesce(payload #>> '{message,address}', payload #>> '{subject,user,email}')))), id)
    where (channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true;

-- Earlier releases noted the Message-ID in the metadata only if the message was too large for the payload.
create index deliveries_period_message_id on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(lower(coalesce(metadata ->> 'message_id', substring(split_part(replace(encode(decode(
           substring(left(payload #>> '{message,mime}', 8192), '^(?:[A-Za-z0-9+/]{4})*'),
           'base64'), 'escape'), chr(13), ''), repeat(chr(10), 2), 1), '(?in)^message-id:[[:space:]]*<([^>]+)>'))))), id)
    where (channel = any ('{email,announcement}') and (metadata ? 'message_id' or payload -> 'message' ? 'mime')) is true;

-- The indexes by owner find mail whose subject is its owner.
create index deliveries_period_subject on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(case when channel = any ('{email,announcement}') and payload #> '{message,recipients,1}' is not null then ''
                     else subject end)), id)
    where case when channel = any ('{email,announcement}') then subject <> owner or payload #> '{message,recipients,1}' is not null
               else channel <> 'webhook' and subject is not null end;

create index deliveries_by_subject on postrider.deliveries (channel, owner, subject, ordinal)
    where channel = any ('{scim,ssf_poll,ssf_push}') and status = any ('{pending,failed}');
