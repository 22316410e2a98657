-- Indexes for the history of acts and for erase, and tokens that only send. No row is rewritten.

-- Replicas of 0.3.0 do not read this column. They refuse such a token by the length of its text.
alter table postrider.api_tokens add column is_send_only boolean not null default false;
comment on column postrider.api_tokens.is_send_only is 'It has only its permissions, and manages neither receivers nor deliveries.';

-- A portal adds a token at each sign-in, so those can outnumber all other acts. CASE keeps statements that repeat this condition
-- from choosing events_of_operators.
create index events_without_sign_ins on postrider.events (recorded_at, id)
    where case when kind in ('token_added', 'token_revoked') then not starts_with(payload ->> 'by', 'token ') and is_act
               else is_act
                    or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                'channel_released') end;

-- postrider.address_keys repeats the expression of these two. chr(92) is a backslash, whatever the session's settings. A list of
-- pending entries would make each erase read all recent ones.
create index events_by_address on postrider.events using gin (
    string_to_array(btrim(regexp_replace(lower(regexp_replace(payload::text, repeat(chr(92), 2) || '.', ' ', 'g')),
        '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
        chr(92) || '1' || chr(92) || '2 ', 'g')), ' '))
    with (fastupdate = off)
    where case when is_act
                    or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                'channel_released')
               then strpos(payload::text, '@') > 0 end;

create index api_tokens_by_address on postrider.api_tokens using gin (
    string_to_array(btrim(regexp_replace(lower(name || ' ' || created_by),
        '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
        chr(92) || '1' || chr(92) || '2 ', 'g')), ' '))
    with (fastupdate = off);
