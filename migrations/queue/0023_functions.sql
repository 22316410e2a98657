-- From here on, migrations hold no text of functions. `migrate` installs migrations/functions after the last migration.
set local lock_timeout = '5s';

alter table postrider.compatibility
    add column queue_functions    integer not null default 0,
    add column identity_functions integer not null default 0;
comment on column postrider.compatibility.queue_functions is
    'The revision of the queue''s functions. No release replaces those of a higher revision than its own.';
comment on column postrider.compatibility.identity_functions is 'The same for the functions that need the identity schema.';
