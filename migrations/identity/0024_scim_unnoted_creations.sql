-- Only a noted POST now shows that a resource may be Postrider's own. Releases before 0.12.0 noted none, so this notes one
-- for each of their unfinished deliveries that has got no clear answer. No table is locked.
--
-- A crash or a failed connection does not count. No request may have left then, and a note allows a search for its subject.

update postrider_identity.scim_creations set first_sent_at = sent_at where first_sent_at > sent_at;

do $$
declare
    noted_since timestamptz := now();
begin
    -- Migration 20 came with the release that notes each POST. Only `migrate` keeps this list.
    if to_regclass('postrider.identity_migrations') is not null then
        noted_since := (select m.installed_on from postrider.identity_migrations m where abs(m.version) = 20);
    end if;

    insert into postrider_identity.scim_creations (destination_id, subject, sent_at, first_sent_at)
    select s.id, u.subject, now(), min(u.created_at)
      from (select d.owner, d.created_at,
                   case when d.subject ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then d.subject::uuid end as subject
              from postrider.deliveries d
             where d.channel = 'scim' and d.status in ('pending', 'failed')
               and d.created_at < noted_since
               and exists (select from unnest(d.history) as h (entry)
                            where split_part(h.entry, ' ', 6) ~ '^(timeout|protocol|5[0-9][0-9])$')) u
      join postrider_identity.scim_destinations s on s.id::text = u.owner
     where u.subject is not null
       and not exists (select from postrider_identity.scim_links l where l.destination_id = s.id and l.subject = u.subject)
     group by s.id, u.subject
        on conflict (destination_id, subject) do nothing;
end
$$;
