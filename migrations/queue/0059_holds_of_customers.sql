-- The hold of a webhook customer covers its later endpoints, and a customer's pause outlives an operator's hold. No row
-- is rewritten.

-- migrations/functions has the text. Until it is installed, no process holds a customer.
create function postrider.check_customer_hold() returns trigger language plpgsql as 'begin return null; end';

alter table postrider.delivery_holds
    add column customer     text,
    add column paused_since timestamptz,
    add column paused_by    text;
comment on column postrider.delivery_holds.customer is
    'The webhook customer whose hold this one is part of. That hold is the row with the customer as its owner.';
comment on column postrider.delivery_holds.paused_since is
    'The start of a customer''s own hold, which applies again when this hold of an operator ends.';
comment on column postrider.delivery_holds.paused_by is 'The author of the hold that began at paused_since.';
create index delivery_holds_by_customer on postrider.delivery_holds (customer) where customer is not null;

create trigger webhook_endpoints_check_hold
    after insert or update of owner on postrider.webhook_endpoints
    for each row execute function postrider.check_customer_hold('at once');
create constraint trigger webhook_endpoints_check_hold_at_commit
    after insert or update of owner on postrider.webhook_endpoints deferrable initially deferred
    for each row execute function postrider.check_customer_hold('at commit');
create constraint trigger delivery_holds_cover_at_commit
    after insert on postrider.delivery_holds deferrable initially deferred
    for each row when (new.channel = 'webhook' and new.kind = 'operator' and new.customer is null)
    execute function postrider.check_customer_hold('at commit');
create constraint trigger delivery_holds_uncover_at_commit
    after delete on postrider.delivery_holds deferrable initially deferred
    for each row when (old.channel = 'webhook' and old.kind = 'operator' and old.customer is null)
    execute function postrider.check_customer_hold('at commit');
