//! The SQL functions of this release. The text of each stands in `migrations/functions`.

/// Raise this with every change of a function. `migrate` replaces only functions of a lower revision.
pub(crate) const REVISION: i32 = 30;

/// A function's name without its schema, and the statement that creates or replaces it.
pub(crate) type SqlFunction = (&'static str, &'static str);

macro_rules! sql_functions {
    ($($folder:literal: [$($name:literal,)+])+) => {
        &[$($(($name, include_str!(concat!("../../migrations/functions/", $folder, "/", $name, ".sql"))),)+)+]
    };
}

/// The functions that need only the schema `postrider`: the queue's own, and those of the channels. The `expressions`
/// come last, because PostgreSQL resolves their names when it creates them.
pub(crate) const QUEUE_FUNCTIONS: &[SqlFunction] = sql_functions! {
    "queue": [
        "call_this_database",
        "cancel_deliveries",
        "cancel_replaced",
        "catch_up_key",
        "check_expansion",
        "check_size",
        "checked_delivery",
        "deliveries_of",
        "detach_failure",
        "draw_ordinals",
        "earlier_mail",
        "end_hold",
        "enqueue",
        "enqueue_replacing",
        "enqueue_replacing_within",
        "erase_deliveries",
        "erase_overdue",
        "erase_secret",
        "find_duplicate",
        "forget_bodies",
        "hold_with_customer",
        "hold_without_customer",
        "is_next",
        "last_age_start",
        "last_delivery_ids",
        "last_unfinished_ordinal",
        "lower_forms",
        "read_traceparent",
        "record_deliveries",
        "record_delivery",
        "record_one",
        "refuse_broken_rule",
        "refuse_destination",
        "release_bodies",
        "release_owners",
        "results",
        "schedule",
        "set_subject",
        "try_call",
        "update_lagging_key",
        "with_attempt",
    ]
    "channels": [
        "apply_customer_hold",
        "built_in_fields",
        "call_with_json",
        "call_with_texts",
        "channel_of_bulk_mail",
        "check_customer_hold",
        "check_mail_attachments",
        "check_mail_content",
        "check_mail_headers",
        "check_mail_offered",
        "checked_notice",
        "computed_md5",
        "erase",
        "erase_from_history",
        "erase_sealed_body",
        "follow_endpoint_release",
        "key_of_subject",
        "log_out_client",
        "log_out_client_in_full",
        "mail_address",
        "metadata_of_reference",
        "name_digest",
        "new_destination",
        "note_former_url",
        "receiver_name",
        "record_webhooks",
        "send_mail",
        "send_mail_in_full",
        "send_webhook",
        "sender_of_mime",
        "unfit_field",
        "without_secret",
    ]
    "expressions": [
        "account_id",
        "address_keys",
        "age_start",
        "built_in_channels",
        "built_in_max_age",
        "has_content",
        "index_key",
        "is_urgent_mail",
        "key_of_mail",
        "lane_state",
        "mail_owner",
        "mail_recipient",
        "make_delivery",
        "new_id",
        "periods",
        "sends_current_state",
        "this_database",
        "wake_channel",
        "wake_words",
        "without_content",
    ]
};

/// The functions that come with the identity schema.
pub(crate) const IDENTITY_FUNCTIONS: &[SqlFunction] = sql_functions! {
    "identity": [
        "erase_accounts",
        "group_id",
        "log_out",
        "note_session_client",
        "pass_on_address",
        "provision",
        "purge_account",
        "put_account",
        "put_group",
        "put_member",
        "refuse_change_of_sent",
        "refuse_unrevoked_end",
        "remove_account",
        "remove_group",
        "remove_member",
        "scim_destinations_of",
        "send_email",
        "set_announcements",
        "tell_streams",
        "wants_announcements",
    ]
};

const DELIVERY_TABLES: &[&str] = &["postrider.deliveries"];
const DELIVERY_AND_ACCOUNT_TABLES: &[&str] = &["postrider.deliveries", "postrider_identity.accounts"];

/// Functions for hosts that do more than record to registered receivers. `migrate` grants each only to roles that have
/// this privilege on these tables. Only the command `postrider erase` calls one of them.
pub(crate) const REQUIRED_PRIVILEGES: &[(&str, &str, &[&str])] = &[
    ("erase", "delete", DELIVERY_AND_ACCOUNT_TABLES),
    ("log_out_client", "insert", DELIVERY_TABLES),
    ("put_account", "insert", DELIVERY_AND_ACCOUNT_TABLES),
    ("put_group", "insert", DELIVERY_AND_ACCOUNT_TABLES),
    ("put_member", "insert", DELIVERY_AND_ACCOUNT_TABLES),
    ("remove_account", "delete", DELIVERY_AND_ACCOUNT_TABLES),
    ("remove_group", "delete", DELIVERY_AND_ACCOUNT_TABLES),
    ("remove_member", "delete", DELIVERY_AND_ACCOUNT_TABLES),
    ("results", "select", DELIVERY_TABLES),
    ("set_announcements", "insert", DELIVERY_AND_ACCOUNT_TABLES),
    ("wants_announcements", "select", DELIVERY_AND_ACCOUNT_TABLES),
];

pub(crate) fn sql_function_names() -> Vec<&'static str> {
    QUEUE_FUNCTIONS.iter().chain(IDENTITY_FUNCTIONS).map(|(name, _)| *name).collect()
}
