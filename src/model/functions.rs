//! The SQL functions of this release. The text of each stands in `migrations/functions`.

/// Raise this with every change of a function. `migrate` replaces only functions of a lower revision.
pub(crate) const REVISION: i32 = 1;

/// A function's name without its schema, and the statement that creates or replaces it.
pub(crate) type Function = (&'static str, &'static str);

macro_rules! functions {
    ($folder:literal: $($name:literal),+ $(,)?) => {
        &[$(($name, include_str!(concat!("../../migrations/functions/", $folder, "/", $name, ".sql")))),+]
    };
}

/// The functions that need only the schema `postrider`.
pub(crate) const QUEUE: &[Function] = functions! {
    "queue":
    "built_in_max_age",
    "catch_up_key",
    "check_size",
    "draw_ordinals",
    "end_run",
    "enqueue",
    "find_duplicate",
    "forget_guards",
    "join_order_of_subject",
    "key_of_subject",
    "last_unfinished_ordinal",
    "mail_address",
    "new_id",
    "read_traceparent",
    "record_delivery",
    "schedule",
    "send_webhook",
    "update_lagging_key",
};

/// The functions that come with the identity schema.
pub(crate) const IDENTITY: &[Function] = functions! {
    "identity":
    "log_out",
    "note_session_client",
    "order_by_scim_subject",
    "refuse_change_of_sent",
    "refuse_unrevoked_end",
    "send_email",
    "tell_streams",
    "uuid_v7",
};

/// The names of all functions.
pub(crate) fn names() -> Vec<&'static str> {
    QUEUE.iter().chain(IDENTITY).map(|(name, _)| *name).collect()
}
