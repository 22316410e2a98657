-- A trigger that tells everyone who must know when a session ends. The service itself stays as it is:
--
--     psql "$DATABASE_URL" -c 'create table sessions (id text primary key, account text, email text, company text)'
--     psql "$DATABASE_URL" -f examples/login.sql
--     psql "$DATABASE_URL" -c "delete from sessions where id = 's1'"
--
-- `postrider serve` sends the messages: see docs/sql.md.
create function tell_session_ended() returns trigger language plpgsql as $$
begin
    perform postrider.log_out(old.account, session => old.id);
    -- A missing address or company would be an error, and the session would stay.
    if postrider.mail_address(old.email) is not null then
        perform postrider.send_email(old.email, 'alert', jsonb_build_object(
            'handle', old.account, 'title', 'You are signed out', 'text', 'Your session was ended.', 'page', 'https://id.example'));
    end if;
    if old.company is not null then
        perform postrider.send_webhook(old.company, 'session.ended', jsonb_build_object('account', old.account));
    end if;
    return null;
end
$$;
create trigger tell_session_ended after delete on sessions for each row execute function tell_session_ended();
