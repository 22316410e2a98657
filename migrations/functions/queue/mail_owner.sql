-- The owner of an e-mail. The channel names accounts by UUID, so any other name, or else the address, gets one that is always
-- the same.
create or replace function postrider.mail_owner(account text, address text) returns uuid
    language sql immutable parallel safe
as $$
    select case when account ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then account
                else md5('postrider account ' || coalesce(account, lower(address))) end::uuid
$$;
