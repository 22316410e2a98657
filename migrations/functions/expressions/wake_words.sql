-- The notification for one new delivery. It names a webhook's endpoint, so that the claim need not search for it. Any role can
-- listen, so it names no other owner: that could be a person.
--
-- It names none after a call of this transaction has noted its ids. PostgreSQL merges equal notifications, so a bulk import
-- sends only two.
create or replace function postrider.wake_words(channel text, owner text) returns text
    language sql stable parallel safe
return case when channel = 'webhook' and (current_setting('postrider.last_delivery_ids', true) <> '') is not true
            then 'webhook,owner:' || owner else channel end;
