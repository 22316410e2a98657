-- The owner of an e-mail. The channel names accounts by UUID, so any other name, or else the address, gets one that is always
-- the same.
create or replace function postrider.mail_owner(account text, address text) returns uuid
    language sql immutable
return postrider.account_id(coalesce(account, lower(address)));
