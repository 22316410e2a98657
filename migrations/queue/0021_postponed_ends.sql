-- A key advances while hosts keep its row locked, so many of its ends may be postponed. This is a migration of its own,
-- because locking a second table could deadlock with running claims.
set local lock_timeout = '5s';

-- The last column marks the few rows that change the deliveries behind them.
create index delivery_releases_of_keys on postrider.delivery_releases
    (channel, ordering_key, (restarts_ages or held_until > '-infinity'))
    where due_at = '-infinity';
