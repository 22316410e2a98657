//! The items that the program, the tests and the fuzz targets share with the library. **No release promises them.**

pub use crate::channels::mail::announcement::reference_announcement;
pub use crate::channels::receivers::owners_to_hold;
pub use crate::channels::scim::other_directory::has_host_directory;
pub use crate::model::cause::parse_cause_filter;
pub use crate::model::names::DEMO_NAME_PREFIX;
pub use crate::model::policy::with_exceedable_slots;
pub use crate::queue::inspect::problems::TEST_SUBJECT;
pub use crate::queue::operate::make_due::make_due_by_cause;
pub use crate::queue::operate::purge::purge_owners;
pub use crate::queue::other_senders::{has_other_sender, last_heartbeat_of_other_senders};
#[cfg(feature = "service")]
pub use crate::service::http::admin::is_local_request;
#[cfg(feature = "service")]
pub use crate::service::http::credentials::{CredentialRole, hash_password};
#[cfg(feature = "embed")]
pub use crate::service::http::server::bind;
#[cfg(feature = "embed")]
pub use crate::service::plan::custom_mail::build_renderer;
#[cfg(feature = "embed")]
pub use crate::service::plan::webhooks::read_key as webhook_key;
#[cfg(feature = "embed")]
pub use crate::service::plan::{build_https_client, local_secrets};
pub use crate::status::search::selection::retry_warning;
pub use crate::status::{history, search};

/// One-time links to the admin page.
#[cfg(feature = "http")]
pub mod admin_link {
    pub use crate::web::admin::link::{LIFETIME, create};
}

/// The checks of `postrider doctor`.
#[cfg(feature = "embed")]
pub mod checks {
    #[cfg(feature = "cli")]
    pub use crate::service::checks::direct_mail;
    pub use crate::service::checks::{activity, check, queue, receivers, server, settings};
}

/// Connects and migrates, with failures that name the setting to change.
#[cfg(feature = "embed")]
pub mod database {
    pub use crate::service::database::*;
}

/// Why deliveries wait or have ended, in the words that all views share.
pub mod diagnosis {
    pub use crate::identity::sent_announcements::{SentAnnouncement, announcements_in_progress};
    pub use crate::model::diagnosis::{
        Diagnosis, Party, RELEASE_RESTORED_COMMAND, Remedy, Severity, StateLabel, UnservedChannel, describe_error,
        how_to_read_refusal, max_backoff_before_stall, split_advice,
    };
    pub use crate::queue::inspect::explain::{Explanation, ExplanationLine, read_explanation};
    pub use crate::queue::inspect::problems::overlap::cause_filter;
    pub use crate::queue::inspect::problems::problem::remedy_of;
    pub use crate::queue::inspect::problems::single::diagnose;
    pub use crate::queue::inspect::receipt::StoredReceipt;
    pub use crate::queue::inspect::snapshot::begin_snapshot;
    pub use crate::status::delivery::DeliveryDetails;
    pub use crate::status::{
        AccessReport, AccessWarning, Headline, Incident, IncidentReason, RemainingAccess, StatusReport,
        listed_event_type, read_status, total_deliveries,
    };
}

/// Failures and exit codes.
#[cfg(feature = "embed")]
pub mod failure {
    pub use crate::service::failure::*;
}

/// Reads flags and variables.
#[cfg(feature = "embed")]
pub mod settings {
    pub use crate::service::settings::{
        addresses, admin_accounts, admin_notice, admin_page, clean, invalid_value, key_variables, networks,
        parse_channel_number, parse_max_age, redaction, secret_arguments, set_admin_notice, warnings,
    };
}
