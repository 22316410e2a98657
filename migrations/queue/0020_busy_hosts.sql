-- Each call in a long transaction costs the same. An older release goes on as before. No row is rewritten.

-- Hosts queue behind this lock. Fail soon and be run again, instead of delaying them.
set local lock_timeout = '5s';

alter table postrider.delivery_orderings
    add column drawn_in timestamptz,
    add column draws smallint not null default 0;
comment on column postrider.delivery_orderings.drawn_in is 'The start of the transaction that last drew an ordinal.';
comment on column postrider.delivery_orderings.draws is
    'How often it did. At 16, the row lags behind the deliveries until its next update, which is the commit at the latest.';

-- A trigger needs its function first. `migrate` replaces these two by their text in migrations/functions, together with
-- draw_ordinals. Until then no row has draws, so neither is called.
create function postrider.catch_up_key() returns trigger language plpgsql as 'begin return new; end';
create function postrider.update_lagging_key() returns trigger language plpgsql as 'begin return null; end';
revoke execute on function postrider.update_lagging_key from public;

create trigger delivery_orderings_catch_up
    before update on postrider.delivery_orderings
    for each row when (old.draws >= 16) execute function postrider.catch_up_key();
create constraint trigger delivery_orderings_catch_up_at_commit
    after update of draws on postrider.delivery_orderings deferrable initially deferred
    for each row when (new.draws >= 16) execute function postrider.update_lagging_key();

-- Bulk imports often set session_replication_role, which switches ordinary triggers off.
alter table postrider.delivery_orderings
    enable always trigger delivery_orderings_catch_up,
    enable always trigger delivery_orderings_catch_up_at_commit;
