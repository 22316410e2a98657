-- The content of a mail or a simple message is erased when it succeeds, sealed or not. No row is read.
-- The trigger keeps its name, because the audits of earlier releases look for it. PostgreSQL reads the condition anew for
-- each outcome of any channel, so it is as short as it can be.

drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending'
                       and (new.channel = any ('{announcement,email}')
                            or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and new.payload -> 'message' ?| case when new.status = 'succeeded'
                                                            then '{body,clear,fields,mime,notice,sealed,subject}'::text[]
                                                            else '{sealed}'::text[] end)
    execute function postrider.erase_sealed_body();
