-- Trigger before an insert into deliveries. Older releases order by the destination's id, which is the owner. Deliveries that
-- have this key already keep it, and so do later ones about the same account or group, until those have ended. All others get
-- a key of their own.
create or replace function postrider_identity.order_by_scim_subject() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    own_key text := new.owner || '/' || new.subject;
    own record;
begin
    -- The transaction has locked the destination's key, so no other can add to it meanwhile.
    if exists (select from postrider.deliveries d
                where d.channel = 'scim' and d.status = 'pending' and d.owner = new.owner and d.subject = new.subject
                  and d.ordering_key = new.owner)
       or exists (select from postrider.deliveries d
                   where d.channel = 'scim' and d.status = 'failed' and d.status <> 'succeeded' and d.owner = new.owner
                     and d.ordering_key = new.owner and d.subject = new.subject)
    then
        return new;
    end if;
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished)
    values (new.channel, own_key, 1, 1)
        on conflict (channel, ordering_key) do update
       set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
 returning o.last_ordinal, o.unfinished, o.held_until into own;
    update postrider.delivery_orderings o
       set unfinished = o.unfinished - 1
     where o.channel = new.channel and o.ordering_key = new.owner;
    new.ordering_key := own_key;
    new.ordinal := own.last_ordinal;
    new.claimable := own.unfinished = 1;
    new.due_at := greatest(new.due_at, own.held_until);
    new.ready_at := greatest(new.ready_at, own.held_until);
    return new;
end
$$;
