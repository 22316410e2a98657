-- Releases before 0.12.0 no longer run beside this one. They refuse to start. No table is locked.

update postrider.compatibility set oldest_migration = 67;
