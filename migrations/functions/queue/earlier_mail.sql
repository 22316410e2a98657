-- The delivery that one which was `recorded` then must wait for, in a channel whose owners are people. It waits for an earlier one
-- of its owner that is due, or whose attempt began in the last two seconds. If a relay's limit has deferred both, it also waits for
-- one that is under way, or due in about a minute.
--
-- Order must not keep a reset waiting, so a delivery passes one that is slow, replaced, waits for a retry, or has a body of over
-- `large` bytes. A claim also passes one that has been due for two seconds and that a host or an operator has locked. An owner
-- with over eight due deliveries is a mailbox for alerts or a whole tenant, and gets many at once. Without a `lease`, no
-- attempt counts as new.
create or replace function postrider.earlier_mail(
    of_channel text, of_owner text, recorded timestamptz, lease interval, large integer, is_claim boolean
) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    other      record;
    seen       integer := 0;
    earlier    uuid;
    limited    uuid;
    is_limited boolean := false;
    -- Claims lock deliveries too, and share this lock meanwhile. So a claim that gets it alone knows that no other one runs.
    claims     bigint := hashtextextended('postrider order ' || of_channel, 0);
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.earlier_mail(of_channel collate "default", of_owner, recorded, lease, large, is_claim);
    end if;
    for other in
        select d.id, d.event_id, d.created_at, d.claim_token, d.due_at - statement_timestamp() as due_in,
               (d.due_at <= statement_timestamp() + interval '90 seconds'
                and d.last_error in ('relay_busy', 'sending_limit', 'too_many_logins')) is true as is_limited
          from postrider.deliveries d
         where (d.status = 'pending' and (d.claimable or d.parked)) is true
           and d.channel = of_channel and d.owner collate "C" = of_owner
           and d.ready_at <= statement_timestamp() + interval '90 seconds'
         order by d.ready_at
         limit 9
    loop
        seen := seen + 1;
        -- If the lock is taken, the other claim is passing locked deliveries, so this one waits.
        if (case when seen = 2 and lease is not null then not pg_try_advisory_xact_lock_shared(claims) end) then
            return other.id;
        end if;
        is_limited := is_limited or (other.created_at = recorded and other.is_limited);
        continue when earlier is not null or other.created_at >= recorded;
        continue when exists (select from postrider.postponed_cancels c where c.delivery = other.id)
                   or exists (select from postrider.bodies b where b.id = other.event_id and octet_length(b.content) > large);
        if is_claim and other.claim_token is null and other.due_in < interval '-2 seconds' then
            -- The other claim may have ended after the first try.
            continue when case when not pg_try_advisory_xact_lock_shared(claims) then false
                               when exists (select from postrider.deliveries d where d.id = other.id for update skip locked) then false
                               when not pg_try_advisory_xact_lock(claims) then false
                               else not exists (select from postrider.deliveries d where d.id = other.id for update skip locked) end;
        end if;
        limited := coalesce(limited, case when other.is_limited then other.id end);
        -- Another replica's claim may have begun a moment after this one.
        if (case when other.claim_token is null then other.due_in <= interval '0'
                 else other.due_in - lease between interval '-2 seconds' and interval '1 second' end) then
            earlier := other.id;
        end if;
    end loop;
    return case when seen < 9 then coalesce(earlier, case when is_limited then limited end) end;
end
$$;
