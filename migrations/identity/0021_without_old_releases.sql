-- See queue migrations 64 and 65. No row is read.

alter table postrider_identity.scim_destinations drop column status;
alter table postrider.delivery_holds drop column is_soft;

drop index if exists
    postrider.deliveries_of_announcements,
    postrider.deliveries_of_scim,
    postrider.deliveries_to_fetch_of_streams;

-- It needs nothing else, so it can stay if a host's view or default uses it.
do $$
begin
    drop function if exists postrider_identity.uuid_v7;
exception when dependent_objects_still_exist or insufficient_privilege then
    null;
end
$$;
