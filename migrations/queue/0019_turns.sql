-- Claims take each owner's deliveries straight from an index, so no delivery is moved into a lane any more. An older release
-- goes on moving them, and they stay in this index if it does. No row is rewritten.

-- Building the index blocks writes to deliveries.
set local lock_timeout = '5s';

-- "is true" keeps other statements from choosing this index, and claims from choosing another. The order of owners means
-- nothing, so it is the one that compares fastest.
create index deliveries_ready on postrider.deliveries (channel, owner collate "C", ready_at)
    where (status = 'pending' and (claimable or parked)) is true;

comment on column postrider.deliveries.parked is
    'With a claim token: the attempt counts for a limit over all replicas. If not claimable: an older release moved it into a lane.';
comment on table postrider.delivery_lanes is
    'The pace of owners that are or were held, paused or under a rate. Written in transactions of milliseconds.';
