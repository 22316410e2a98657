-- The current URL of a delivery's receiver, which an operator's retry goes to. Null if the delivery keeps its own.
--
-- Only a delivery that has an earlier URL of its receiver follows. Any other URL was its caller's choice.
-- An event stays with its customer, so it does not follow an endpoint that another customer has now. A SCIM attempt reads the
-- URL itself. A role that may use only the queue cannot see the receivers, and changes no URL.
create or replace function postrider.new_destination(delivery uuid) returns text
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    one      record;
    owner_id uuid;
    new_url  text;
    former   bytea[];
    since    timestamptz;
begin
    select d.channel, d.owner, d.subject, d.destination, d.created_at, d.event_id into one
      from postrider.deliveries d where d.id = delivery;
    if one.owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then
        owner_id := one.owner::uuid;
    end if;
    if one.channel = 'webhook' then
        if has_table_privilege('postrider.webhook_endpoints', 'select') then
            select e.url, e.former_urls, e.former_urls_since into new_url, former, since
              from postrider.webhook_endpoints e where e.id = owner_id and e.owner = one.subject;
        end if;
    elsif one.channel in ('backchannel_logout', 'ssf_push')
          and has_schema_privilege(to_regnamespace('postrider_identity')::oid, 'usage') then
        if one.channel = 'ssf_push' and has_table_privilege('postrider_identity.event_streams', 'select') then
            select s.endpoint, s.former_urls, s.former_urls_since into new_url, former, since
              from postrider_identity.event_streams s where s.id = owner_id;
        elsif one.channel = 'backchannel_logout' and has_table_privilege('postrider_identity.oidc_clients', 'select') then
            select c.backchannel_logout_uri, c.former_urls, c.former_urls_since into new_url, former, since
              from postrider_identity.oidc_clients c where c.id = one.owner;
        end if;
    end if;
    if sha256(convert_to(one.destination, 'UTF8')) = any (former)
       -- An older delivery may have a URL that was not noted, so it follows too. The exception is a logout without an event of
       -- its own, as log_out_client and enqueue record it.
       or (one.created_at < since and not (one.channel = 'backchannel_logout' and one.event_id = delivery)) then
        return nullif(new_url, one.destination);
    end if;
    return null;
end
$$;
