-- Trigger after a delete from delivery_orderings. Claims reach a guard only through its key, so it must not outlive the key.
create or replace function postrider.forget_guards() returns trigger language plpgsql as $$
begin
    delete from postrider.delivery_releases r
     using forgotten f
     where r.channel = f.channel and r.ordering_key = f.ordering_key and r.due_at > '-infinity';
    return null;
end
$$;
