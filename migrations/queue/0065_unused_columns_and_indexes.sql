-- Drops what only releases before 0.11.0 used. No row is read.
--
-- delivery_holds.is_soft stays, because identity migration 14 names it and can run at any later time. Identity migration 21
-- drops it.

alter table postrider.delivery_lanes drop column held, drop column next_retry_at, drop column dead_destination;
drop index postrider.delivery_releases_guards;

-- The migrate of 0.4.0 to 0.11.0 has dropped these, unless a replica of 0.3.0 was running.
drop index if exists
    postrider.deliveries_about_streams,
    postrider.deliveries_by_message_id,
    postrider.deliveries_by_recipient,
    postrider.deliveries_by_reference,
    postrider.deliveries_in_stream_order,
    postrider.deliveries_log,
    postrider.deliveries_pending_by_recipient,
    postrider.deliveries_pending_by_reference,
    postrider.deliveries_succeeded_by_owner;
