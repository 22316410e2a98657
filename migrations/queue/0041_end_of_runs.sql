-- Ends the runs that replicas of 0.2.0 left behind, through the trigger of migration 17. The delivery under way becomes
-- claimable and keeps its lease. There is at most one for each slot of those replicas.

delete from postrider.delivery_releases where due_at > '-infinity';

do $$
begin
    if exists (select from postrider.delivery_releases where due_at > '-infinity') then
        raise lock_not_available using
            message = 'postrider: another session has locked a delivery that a replica of 0.2.0 was sending',
            hint = 'Stop all replicas of 0.2.0, and migrate again.';
    end if;
end
$$;
alter table postrider.delivery_releases validate constraint delivery_releases_no_guards;
