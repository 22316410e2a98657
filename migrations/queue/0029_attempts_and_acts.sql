-- The answer to the attempt that succeeded, and a mark on the acts of operators. An older release writes neither. No row is
-- rewritten.

-- Building the index blocks writes to events.
set local lock_timeout = '5s';

-- Events first, because recording locks the two tables in this order.
alter table postrider.events add column is_act boolean not null default false;
comment on column postrider.events.is_act is 'An operator or a token did this. The payload names the author in "by".';

-- An older release writes the kinds of this list without the mark. New kinds have the mark, so the list never grows.
drop index postrider.events_of_operators;
create index events_of_operators on postrider.events (recorded_at, id)
    where is_act
       or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                   'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released');

-- Most deliveries succeed at once. Two numbers cost them far less than an entry in history.
alter table postrider.deliveries add column success_millis integer, add column success_code smallint;
comment on column postrider.deliveries.success_millis is 'How long the attempt that succeeded took.';
comment on column postrider.deliveries.success_code is 'The HTTP status or SMTP code of the attempt that succeeded.';
comment on column postrider.deliveries.history is
    'The latest attempts: number, end in milliseconds since 1970, milliseconds it took, outcome, replica, error, code of the answer. Null: the first one succeeded, or none ended.';
