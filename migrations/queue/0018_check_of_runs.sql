-- The audit of every release expects this rule to be validated. That reads the whole table, so it has a transaction of its
-- own. Deliveries can be written meanwhile.
alter table postrider.deliveries validate constraint deliveries_claimed_are_claimable;
