-- Deliveries that one statement records or makes due have the same ready_at, and PostgreSQL merges up to some hundred such
-- entries into one. It cannot mark a merged entry as dead while one of its rows is pending, so each claim read the rows
-- that earlier claims had finished.
--
-- No index is rebuilt and no write is blocked. Entries that are merged already disappear with their deliveries.
set local lock_timeout = '5s';

alter index postrider.deliveries_due set (deduplicate_items = off);
alter index postrider.deliveries_ready set (deduplicate_items = off);
alter index postrider.deliveries_in_lanes set (deduplicate_items = off);
