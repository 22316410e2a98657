-- For the HTTP API: tokens, the requests that may be repeated, and the limits of customers' tokens. No row is rewritten.

-- Building the index blocks writes to deliveries.
set local lock_timeout = '5s';

-- Customers read their own log, among those of thousands. The successes of other channels do not pay for this index.
create index deliveries_log on postrider.deliveries (owner, status_since, id) where channel = 'webhook' and status = 'succeeded';

create table postrider.api_tokens (
    id           uuid primary key,
    name         text not null unique,
    digest       bytea not null unique,
    customer     text,
    is_read_only boolean not null,
    created_at   timestamptz not null default statement_timestamp(),
    created_by   text not null
);
comment on table postrider.api_tokens is 'The tokens of the HTTP API. Revoking one deletes its row. Without a row, the API is off.';
comment on column postrider.api_tokens.digest is 'SHA-256 of the token, which is 256 random bits.';
comment on column postrider.api_tokens.customer is 'If set, the token reaches only the webhook endpoints of this customer.';

create table postrider.api_requests (
    key_digest     bytea primary key,
    request_digest bytea not null,
    result         text not null default '',
    created_at     timestamptz not null default statement_timestamp()
);
comment on table postrider.api_requests is
    'Requests with an Idempotency-Key, for a day. The digests are keyed with the token, so they reveal nothing of a request.';
comment on column postrider.api_requests.result is 'The id or the number that the request came to.';
create index api_requests_by_age on postrider.api_requests (created_at);

alter table postrider.webhook_endpoints add column customer_url text;
comment on column postrider.webhook_endpoints.customer_url is
    'The last URL that a customer''s token set. From then on, only a current URL that differs from it may be in a private network.';

alter table postrider.delivery_holds add column is_soft boolean not null default false;
comment on column postrider.delivery_holds.is_soft is
    'held_by is a customer or Postrider itself. The customer may end the hold, and an operator''s hold replaces it.';

-- A service whose role was granted each table by name must still start after the upgrade.
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.api_tokens, postrider.api_requests to %s', held.privilege_type, held.role);
    end loop;
end
$$;
