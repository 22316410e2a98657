-- The address in the payload of a mail, in lower case. Null for links and announcements, which read it at the send.
create or replace function postrider.mail_recipient(payload jsonb) returns text
    language sql immutable parallel safe
return lower(payload #>> '{message,address}');
