-- Draws the next ordinals of a key. The caller inserts their deliveries before it draws again. The key's row stays locked
-- until the transaction ends, so the order of ordinals is commit order.
--
-- Each update leaves a version of the row that the next one has to walk past. So after 16 draws in one transaction the row
-- is left alone, and the ordinals follow from the deliveries.
--
-- If the channel sends the current state, the first draw of a transaction wakes the key's head: see src/queue/ordering/wake.rs.
create or replace function postrider.draw_ordinals(
    of_channel text, of_key text, added bigint, out last_ordinal bigint, out waits boolean, out held_until timestamptz
)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    is_first_draw boolean;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        select r.last_ordinal, r.waits, r.held_until into last_ordinal, waits, held_until from postrider.draw_ordinals(
            of_channel collate "default", of_key, added) r;
        return;
    end if;
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished, drawn_in, draws)
    values (of_channel, of_key, added, added, pg_catalog.now(), 1)
        on conflict on constraint delivery_orderings_pkey do update
       set last_ordinal = o.last_ordinal + added, unfinished = o.unfinished + added, drawn_in = excluded.drawn_in,
           draws = case when o.drawn_in = excluded.drawn_in then o.draws + 1 else 1 end
     where o.draws < 16
 returning o.last_ordinal, o.unfinished > added, nullif(o.held_until, '-infinity'), o.draws = 1
      into last_ordinal, waits, held_until, is_first_draw;
    if not found then
        last_ordinal := postrider.last_unfinished_ordinal(of_channel, of_key) + added;
        waits := true;
    elsif waits then
        if is_first_draw and postrider.sends_current_state(of_channel) then
            insert into postrider.delivery_wakes (channel, ordering_key, ordinal) values (of_channel, of_key, last_ordinal);
        end if;
    end if;
end
$$;
