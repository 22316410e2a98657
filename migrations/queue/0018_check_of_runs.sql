-- The audit of every release expects this rule to be validated. That reads the whole table, so it has a transaction of its
-- own, in which deliveries can still be written.
alter table postrider.deliveries validate constraint deliveries_claimed_are_claimable;
