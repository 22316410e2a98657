-- A customer's token can only lower a rate. An older release ignores these columns. No row is rewritten.

alter table postrider.owner_rates
    add column ceiling integer,
    add column only_lowers boolean not null default false,
    add column left_by text;
comment on column postrider.owner_rates.ceiling is
    'The highest rate that the customer may set. If null, that is per_second, unless only_lowers is set.';
comment on column postrider.owner_rates.only_lowers is
    'No operator gave this owner its rate, so the channel''s limit for each owner applies too.';
comment on column postrider.owner_rates.left_by is
    'The customer who removed this owner. The customer''s next endpoint inherits the rate.';
