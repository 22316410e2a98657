-- Runs: the deliveries of a busy ordering key are claimed one after the other without becoming claimable, so no index is
-- written for them. No claim would find such a delivery after its lease ran out. So each run has a guard: a row in
-- delivery_releases, which every release of Postrider deletes sooner or later. No row is rewritten.

-- Hosts queue behind this lock. Fail soon and be run again, instead of delaying them.
set local lock_timeout = '5s';

-- The next migration checks the existing rows.
alter table postrider.deliveries
    drop constraint deliveries_claimed_are_claimable,
    add constraint deliveries_claimed_are_claimable
        check (claim_token is null or (status = 'pending' and (claimable or not parked))) not valid;
comment on column postrider.deliveries.claimable is
    'False while it waits behind the head of its ordering key or in a lane, and while it is attempted in a run of its key.';

alter table postrider.delivery_releases add column due_at timestamptz not null default '-infinity';
comment on column postrider.delivery_releases.due_at is
    'If finite, this row is the guard of a run, and is deleted from then on. A guard does not count as unfinished.';
create index delivery_releases_due on postrider.delivery_releases (due_at, id);
create unique index delivery_releases_guards on postrider.delivery_releases (channel, ordering_key)
    where due_at > '-infinity';

-- Deleting a guard ends its run: the delivery under way becomes claimable and keeps its lease. The caller has locked the
-- key. An older release deletes guards at once, and would count each as a delivery that ended. So this function deletes
-- the row itself, and the caller's statement does not return it.
create function postrider.end_run() returns trigger
    language plpgsql set plan_cache_mode = force_generic_plan set enable_sort = off set enable_seqscan = off
as $$
declare
    head record;
begin
    select d.id, d.claim_token is not null and not d.claimable as in_run into head
      from postrider.deliveries d
     where d.channel = old.channel and d.ordering_key = old.ordering_key and d.status in ('pending', 'failed')
     order by d.ordinal
     limit 1;
    if head.in_run then
        update postrider.deliveries d
           set claimable = true, ready_at = least(d.due_at, pg_catalog.statement_timestamp())
         where d.id = (select f.id from postrider.deliveries f
                        where f.id = head.id and f.claim_token is not null
                          for no key update skip locked);
        if not found then
            -- Another session has locked the delivery, so the guard stays for the next try.
            return null;
        end if;
    end if;
    delete from postrider.delivery_releases r where r.id = old.id;
    return null;
end
$$;
create trigger delivery_releases_end_run
    before delete on postrider.delivery_releases
    for each row when (old.due_at > '-infinity' and pg_catalog.pg_trigger_depth() = 0)
    execute function postrider.end_run();

-- Claims reach a guard only through its key, so it must not outlive the key.
create function postrider.forget_guards() returns trigger language plpgsql as $$
begin
    delete from postrider.delivery_releases r
     using forgotten f
     where r.channel = f.channel and r.ordering_key = f.ordering_key and r.due_at > '-infinity';
    return null;
end
$$;
create trigger delivery_orderings_forget_guards
    after delete on postrider.delivery_orderings referencing old table as forgotten
    for each statement execute function postrider.forget_guards();
