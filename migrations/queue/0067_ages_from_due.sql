-- The field commits before the functions that use it. After one commit of both, a login can for a moment read a new
-- function with its cached copy of the old type, and fail. Builds between 0.11.0 and 0.12.0 have added the field already.

do $$
begin
    alter type postrider.new_delivery add attribute ages_from_due boolean;
exception when duplicate_column then
    null;
end
$$;
