begin
{changes}
exception when dependent_objects_still_exist then
    -- The server names the objects only in a detail, which most drivers do not show. And its hint is to cascade.
    declare
        dependents text;
    begin
        get stacked diagnostics dependents = pg_exception_detail;
        raise exception 'postrider: the upgrade drops something that your own objects use: %. Change them, or drop them and create them again after the upgrade. Then migrate again',
            replace(dependents, E'\n', '; ') using errcode = 'dependent_objects_still_exist';
    end;
end;
