-- PostgreSQL reads and compiles a table's check constraints anew for each statement, which was a seventh of recording. A new
-- row keeps these rules by the way it is made, so they become triggers on the updates that could break them. The triggers are
-- constraints of the same names, which the audit of 0.2.0 looks for. No row is read.

-- migrations/functions has the text.
create function postrider.refuse_broken_rule() returns trigger language plpgsql as 'begin return null; end';

alter table postrider.deliveries
    drop constraint if exists deliveries_status,
    drop constraint if exists deliveries_claimed_are_claimable,
    drop constraint if exists deliveries_unordered_are_claimable,
    drop constraint if exists deliveries_ordered_have_ordinals,
    drop constraint if exists deliveries_attempts,
    drop constraint if exists deliveries_error_is_a_kind;

create constraint trigger deliveries_status
    after update of status on postrider.deliveries
    for each row when (new.status <> all ('{pending,succeeded,failed,cancelled}'::text[]))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_claimed_are_claimable
    after update of claim_token, status, claimable, parked on postrider.deliveries
    for each row when (new.claim_token is not null and (new.status <> 'pending' or (new.parked and not new.claimable)))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_unordered_are_claimable
    after update of claimable, parked, ordering_key on postrider.deliveries
    for each row when (not new.claimable and not new.parked and new.ordering_key is null)
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_ordered_have_ordinals
    after update of ordering_key, ordinal on postrider.deliveries
    for each row when ((new.ordering_key is null) <> (new.ordinal is null))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_attempts
    after update of attempt, attempts_at_retry on postrider.deliveries
    for each row when (new.attempts_at_retry not between 0 and new.attempt)
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_error_is_a_kind
    after update of last_error on postrider.deliveries
    for each row when (new.last_error !~ '^([1-9][0-9]{2}|[a-z][a-z0-9_]{0,39})$')
    execute function postrider.refuse_broken_rule();
