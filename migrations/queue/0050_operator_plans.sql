-- One replica can carry out a plan that another has made. An older release ignores this table. No row is rewritten.

create table postrider.operator_plans (
    id         uuid primary key,
    action     text not null,
    planned_at timestamptz not null,
    deliveries bytea not null,
    planned    integer not null,
    state      text not null default 'planned',
    run_by     text,
    seen       integer not null default 0,
    done       integer not null default 0,
    under_way  integer not null default 0,
    touched_at timestamptz not null default pg_catalog.statement_timestamp()
);
-- Without compression, a batch reads only its own part of the ids.
alter table postrider.operator_plans alter column deliveries set storage external;
comment on table postrider.operator_plans is 'The bulk retries and cancels that the admin page and the API have offered, and their results.';
comment on column postrider.operator_plans.action is 'retry or cancel.';
comment on column postrider.operator_plans.planned_at is 'A delivery whose status has changed since then is skipped.';
comment on column postrider.operator_plans.deliveries is 'Their ids, 16 bytes each. Empty once the plan has ended.';
comment on column postrider.operator_plans.state is 'planned, running, stopped or done.';
comment on column postrider.operator_plans.run_by is 'The operator who confirmed it.';
comment on column postrider.operator_plans.seen is 'The deliveries that were changed or skipped. It commits with each batch.';
comment on column postrider.operator_plans.touched_at is 'The last change. An hour later the plan has expired, and the next new plan deletes it.';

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
        execute pg_catalog.format('grant %s on postrider.operator_plans to %s', held.privilege_type, held.role);
    end loop;
end
$$;
