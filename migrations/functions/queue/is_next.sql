-- For replicas of 0.4.0. Later ones call earlier_mail.
create or replace function postrider.is_next(of_channel text, of_owner text, recorded timestamptz, lease interval, large integer)
    returns boolean
    language plpgsql stable set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.earlier_mail(of_channel, of_owner, recorded, lease, large, false) is null;
end
$$;
