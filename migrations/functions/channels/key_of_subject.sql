-- The ordering key of a security event, for Rust and SQL: the stream's id, a slash and the `sub` that the receiver knows.
--
-- Older releases ordered by the whole stream, and then by the account's id. While such a key has an unfinished delivery about
-- the account, new events follow it there. The order by subject chooses the index, as in last_unfinished_ordinal.
create or replace function postrider.key_of_subject(stream text, account text, sub text) returns text
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(stream) <> '"default"' then
        return postrider.key_of_subject(stream collate "default", account, sub);
    end if;
    if postrider.last_unfinished_ordinal('ssf_push', stream) is not null then
        if account = (select d.subject
                        from postrider.deliveries d
                       where d.channel = 'ssf_push' and d.status in ('pending', 'failed') and (d.ordering_key = d.owner) is true
                         and d.owner = stream and d.subject >= account and d.subject <= account
                       order by d.subject
                       limit 1)
           and postrider.last_unfinished_ordinal('ssf_push', stream || '/' || account) is null then
            return stream;
        end if;
    end if;
    if account <> sub then
        -- A key has at most 500 bytes.
        if pg_catalog.octet_length(stream || '/' || sub) > 500
           or postrider.last_unfinished_ordinal('ssf_push', stream || '/' || account) is not null then
            return stream || '/' || account;
        end if;
    end if;
    -- A subject may have 500 bytes itself, and must not fail the host's transaction once a stream exists.
    if pg_catalog.octet_length(stream || '/' || sub) > 500 then
        return stream || '/' || encode(sha256(convert_to(sub, 'UTF8')), 'hex');
    end if;
    return stream || '/' || sub;
end
$$;
