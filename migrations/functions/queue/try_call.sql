-- Runs a statement that returns one JSON value, with the caller's own privileges and with `parameters` as $1. Returns
-- {"value": ...}, or {"error": ...} after it has undone the statement, so the caller's transaction stays usable.
--
-- The packages for Python and Node.js make every call through this function. A savepoint of their own would take three
-- statements, and the host's statements on the same connection can come in between: a rollback to the savepoint would
-- undo them, and a call could run after the host's rollback.
create or replace function postrider.try_call(statement text, parameters text[]) returns jsonb
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    value   jsonb;
    message text;
    detail  text;
    hint    text;
begin
    if pg_collation_for(statement) <> '"default"' then
        return postrider.try_call(statement collate "default", parameters);
    end if;
    execute statement into value using parameters;
    return jsonb_build_object('value', value);
exception
    -- After a deadlock or a serialization failure, the host must repeat its whole transaction.
    when transaction_rollback then
        raise;
    when others then
        get stacked diagnostics message = message_text, detail = pg_exception_detail, hint = pg_exception_hint;
        return jsonb_build_object(
            'error', jsonb_build_object('code', sqlstate, 'message', message, 'detail', detail, 'hint', hint));
end
$$;
