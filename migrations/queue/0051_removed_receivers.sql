-- A search by customer or by a receiver's name also finds the deliveries of removed receivers. No row is rewritten.

-- An endpoint's name is its customer, and its description in brackets. src/channels/search/removed.rs repeats the key.
create index events_of_removed_receivers on postrider.events (lower(left(split_part(payload ->> 'name', ' (', 1), 200)))
    where kind = 'receiver_removed';
