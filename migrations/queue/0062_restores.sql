-- Lets a sender recognise a restored dump, and the mail that came with it. No row is rewritten.

alter table postrider.channels
    add column served_in   bigint[],
    add column marked_by   xid8,
    add column restored_at timestamptz;
comment on column postrider.channels.served_in is
    'The OIDs of the database and of its table of deliveries, as a sender saw them. A restore has other OIDs.';
comment on column postrider.channels.marked_by is
    'The transaction that last wrote served_in. A server that has not reached it yet got the row from a dump.';
comment on column postrider.channels.restored_at is
    'When a restore was noticed, until an operator releases it. A hold that began at this time is that of the restore.';

-- A restore looks the name up again, and copies the numbers in the rows as they are.
alter table postrider.deliveries add column recorded_in oid default 'postrider.deliveries'::regclass;
comment on column postrider.deliveries.recorded_in is
    'The OID of this table at recording. If the table has another OID now, the delivery came with a dump.';
