-- One receiver of each kind, three accounts, four groups and a code that waits.
insert into postrider.channels (name, max_age, errors, declared_at) values ('letters', '1 day', '{}', now()), ('email', '1 day', '{}', now());
insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
values (lpad('1', 32, '0')::uuid, 'acme', 'https://hooks.example/1', '{*}', false),
       (lpad('2', 32, '0')::uuid, 'globex', 'https://hooks.example/2', '{*}', true);
insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri) values ('shop', 'Shop', 'https://shop.example/out');
insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
values (lpad('3', 32, '0')::uuid, 'risk', 'risk', 'push', 'https://risk.example/', '{session-revoked}');
insert into postrider_identity.scim_destinations (id, name, base_url, secret)
values (lpad('4', 32, '0')::uuid, 'crm', 'https://crm.example/', 'file:crm'),
       (lpad('5', 32, '0')::uuid, 'wiki', 'https://wiki.example/', 'file:wiki');
select postrider.put_account(a.id, a.id, a.id || '@rcpt.example') from unnest('{ada,bob,cy}'::text[]) as a (id);
select postrider.put_group(g.id, g.id) from unnest('{bakers,cooks,millers,weavers}'::text[]) as g (id);
select postrider.put_member('bakers', 'ada'), postrider.put_member('bakers', 'cy');
select postrider.send_mail('{ada@rcpt.example}', 'Code', '1', dedup_key => 'code'), postrider.send_webhook('globex', 'a.b', '{}');
