-- Replicas and hosts of 0.2.0 no longer run beside this release. They refuse to start. One that still runs can begin no run of
-- a key, because its guard would soon be counted as a delivery that has ended.

alter table postrider.delivery_releases add constraint delivery_releases_no_guards check (due_at = '-infinity') not valid;
update postrider.compatibility set oldest_migration = 39;
