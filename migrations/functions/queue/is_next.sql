-- Nothing calls this. But for a role that only records, the Django migrations of 0.12.0 fail if it does not exist. Drop it when
-- that release no longer runs beside the current one.
create or replace function postrider.is_next(of_channel text, of_owner text, recorded timestamptz, lease interval, large integer)
    returns boolean
    language plpgsql stable set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.earlier_mail(of_channel, of_owner, recorded, lease, large, false) is null;
end
$$;
