-- The sealed content of a simple channel's message is erased as that of a mail is. No row is read.
-- Such messages have the owner "provider". The test for it spares other channels the reading of their payloads.

drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending' and new.status <> old.status
                       and (new.channel in ('announcement', 'email') or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and new.payload -> 'message' ? 'sealed')
    execute function postrider.erase_sealed_body();
