-- Finds the owners of a channel's newest due deliveries.
--
-- $1: the channel   $2: the earliest position to read; null is the front   $3: the most deliveries to read
-- $4: the bytes above which a body is skipped, or null
--
-- The word in_full in braces becomes true or false. If it is false, the plan leaves out $4 and the owners' lanes. No owner is
-- then paced, so the caller must repeat the search in full if the channel has lanes.

-- The state of the channel, as claim.sql reads and explains it. Only the claim checks for a restore, because only it leases.
with channel as materialized (
    select exists (select from postrider.channels c where c.name = $1 and c.held_since is not null) as is_held,
           exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner > '')
               or exists (select from postrider.delivery_holds h where h.channel = $1)
               or exists (select from postrider.owner_rates r where r.channel = $1) as has_lanes,
           (select true from postrider.delivery_releases r
             where r.channel = $1 and r.due_at = '-infinity' order by r.ordering_key limit 1) is true
               or (select true from postrider.delivery_wakes w
                    where w.channel = $1 and w.due_at <= statement_timestamp() order by w.due_at limit 1) is true
               or exists (select from postrider.postponed_cancels) as has_postponed)

select o.owner, o.first, o.last, o.seen,
       {in_full} and channel.has_lanes
           and coalesce((select true from postrider.delivery_holds h where h.channel = $1 and h.owner = o.owner),
                        (select true from postrider.owner_rates r where r.channel = $1 and r.owner = o.owner),
                        (select postrider.lane_state(l) <> 'free'
                           from postrider.delivery_lanes l where l.channel = $1 and l.owner = o.owner),
                        false) as is_paced,
       statement_timestamp(), channel.has_lanes, channel.has_postponed,
       -- An idle channel reports a missing privilege too, before a delivery needs it.
       exists (select from postrider.deliveries where false for update)
  from channel
  left join (select due.owner, min(due.ready_at) as first, max(due.created_at) as last, count(*)::integer as seen
               from (select d.owner, d.ready_at, d.created_at
                       from postrider.deliveries d
                      where d.channel = $1 and d.status = 'pending' and d.claimable
                        and (select not channel.is_held from channel)
                        and d.ready_at >= coalesce($2, '-infinity'::timestamptz)
                        and d.ready_at <= statement_timestamp() and d.due_at <= statement_timestamp()
                        and (not {in_full} or $4::integer is null or (
                             select octet_length(b.content) > $4 from postrider.bodies b
                              where b.id = d.event_id) is not true)
                      order by d.ready_at desc
                      limit $3) due
              group by due.owner) o on true
