-- The dedup key of one recipient's mail. It has a digest of the address, because lists show the key.
create or replace function postrider.key_of_mail(dedup_key text, address text) returns text
    language sql stable parallel safe
return dedup_key || ' ' || left(encode(sha256(convert_to(address, 'UTF8')), 'hex'), 32);
