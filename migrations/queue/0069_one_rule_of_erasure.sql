-- One rule erases content, sealed or not: a success, or the end of the message's own maximum age. No row is read.
-- The trigger keeps its name, because the audits of earlier releases look for it.

drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending'
                       and (new.channel = any ('{announcement,email}')
                            or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and (new.status = 'succeeded' or new.expires_at is not null)
                       and new.payload -> 'message' ?| '{body,clear,fields,mime,notice,sealed,subject}'::text[])
    execute function postrider.erase_sealed_body();
