-- Drops the triggers that served only replicas of 0.2.0. Their columns and the index delivery_releases_guards stay, because
-- the statements and the audit of 0.3.0 name them.

drop trigger delivery_orderings_forget_guards on postrider.delivery_orderings;
drop trigger delivery_releases_end_run on postrider.delivery_releases;
drop trigger delivery_holds_infer_kind on postrider.delivery_holds;
drop function postrider.forget_guards, postrider.end_run, postrider.infer_hold_kind;

comment on column postrider.delivery_releases.due_at is 'Always -infinity. Statements name it to use the indexes.';
comment on index postrider.delivery_releases_guards is 'Empty. The audit of 0.3.0 expects it.';
comment on column postrider.delivery_holds.is_soft is 'Unused. Replicas of 0.3.0 still write it.';
