-- These events are no actions of operators, so that a large off-boarding does not bury those in the history.

create index events_of_ended_access on postrider.events ((payload ->> 'account_id')) where kind = 'access_ended';
