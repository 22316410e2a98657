//! The order of locks on whole tables.

/// The recording functions first use the tables in this order. Other tables come after these.
pub(crate) const LOCK_ORDER: [&str; 14] = [
    "accounts",
    "sessions",
    "email_addresses",
    "groups",
    "group_members",
    "oidc_clients",
    "event_streams",
    "scim_destinations",
    "webhook_endpoints",
    "replicas",
    "channels",
    "events",
    "delivery_orderings",
    "deliveries",
];
