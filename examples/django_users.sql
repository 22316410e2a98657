-- Triggers that copy Django's users, groups and members to Postrider, for SCIM and announcements. Run this file once, in one
-- transaction, for example with migrations.RunSQL:
--
--     psql "$DATABASE_URL" --single-transaction -f examples/django_users.sql
--
-- Postrider takes the address as verified, and links accounts at a SCIM destination by it. If your users can set
-- auth_user.email without a verification, pass the verified address from your own table instead. See docs/scim.md.
--
-- If auth_user is outside the schema `public`, ids and names begin with its schema's name, as in north:42, because tenants
-- must not share one. Pass that id to calls such as erase, too. If you have only one schema and want plain ids, let
-- postrider_name return its argument.
--
-- With a schema for each tenant, run this file in each. Before you drop one, run `truncate auth_user, auth_group cascade`
-- in it, because `drop schema` fires no trigger and would leave its users their access.
--
-- A transaction may call user.save() and user.groups.add() in either order. Before user.groups.remove() or set(), save the user or
-- lock the row with select_for_update(). Otherwise two transactions that change the same user's groups can deadlock.
create function postrider_name(name text) returns text language sql stable
return (select concat(nullif(n.nspname, 'public') || ':', name)
          from pg_class c join pg_namespace n on n.oid = c.relnamespace
         where c.oid = 'auth_user'::regclass);

create function postrider_put_user(u auth_user) returns boolean language sql set search_path from current as $$
    select postrider.put_account(postrider_name(u.id::text), postrider_name(u.username), postrider.mail_address(u.email),
                                 u.first_name, u.last_name, u.is_active)
$$;

-- Django empties its tables with `truncate`, between tests and in `manage.py flush`.
create function postrider_copy_user() returns trigger language plpgsql set search_path from current as $$
begin
    if tg_op = 'TRUNCATE' then
        perform postrider.remove_account(postrider_name(u.id::text)) from auth_user u;
    elsif tg_op = 'DELETE' then
        perform postrider.remove_account(postrider_name(old.id::text));
    else
        perform postrider_put_user(new);
    end if;
    return null;
end
$$;
create trigger postrider_copy after insert or delete or update of username, email, first_name, last_name, is_active
    on auth_user for each row execute function postrider_copy_user();
create trigger postrider_empty before truncate on auth_user execute function postrider_copy_user();

create function postrider_copy_group() returns trigger language plpgsql set search_path from current as $$
begin
    if tg_op = 'TRUNCATE' then
        perform postrider.remove_group(postrider_name(g.id::text)) from auth_group g;
    elsif tg_op = 'DELETE' then
        perform postrider.remove_group(postrider_name(old.id::text));
    else
        perform postrider.put_group(postrider_name(new.id::text), postrider_name(new.name));
    end if;
    return null;
end
$$;
create trigger postrider_copy after insert or delete or update of name
    on auth_group for each row execute function postrider_copy_group();
create trigger postrider_empty before truncate on auth_group execute function postrider_copy_group();

-- user.save() locks the user's row and then Postrider's account. user.groups.add() must take both locks in the same order.
-- A login writes last_login, so it waits for this lock too. A job that adds many users to groups should commit after each user.
create function postrider_lock_user() returns trigger language plpgsql set search_path from current as $$
begin
    perform from auth_user u where u.id = new.user_id for no key update;
    return new;
end
$$;
create trigger postrider_lock before insert
    on auth_user_groups for each row execute function postrider_lock_user();

create function postrider_copy_member() returns trigger language plpgsql set search_path from current as $$
begin
    if tg_op = 'TRUNCATE' then
        perform postrider.remove_member(postrider_name(m.group_id::text), postrider_name(m.user_id::text)) from auth_user_groups m;
    elsif tg_op = 'DELETE' then
        perform postrider.remove_member(postrider_name(old.group_id::text), postrider_name(old.user_id::text));
    else
        perform postrider.put_member(postrider_name(new.group_id::text), postrider_name(new.user_id::text));
    end if;
    return null;
end
$$;
create trigger postrider_copy after insert or delete
    on auth_user_groups for each row execute function postrider_copy_member();
create trigger postrider_empty before truncate on auth_user_groups execute function postrider_copy_member();

-- The rows that exist already. Of users who share an address, the oldest gets it.
select count(postrider_put_user(u)) from (select u from auth_user u order by u.id) oldest_first;
select count(postrider.put_group(postrider_name(g.id::text), postrider_name(g.name))) from auth_group g;
select count(postrider.put_member(postrider_name(m.group_id::text), postrider_name(m.user_id::text))) from auth_user_groups m;
