//! The items that the program, the tests and the fuzz targets share with the library. **No release promises them.**

pub use crate::channels::about::{About, Topic, Withheld, about, topics};
pub use crate::channels::logout::form::{FORM_CONTENT_TYPE, logout_token_form};
pub use crate::channels::mail::announcement::reference_announcement;
pub use crate::channels::mail::dkim::{ED25519_ADVICE, ED25519_WARNING};
pub use crate::channels::mail::message::check_header_text;
pub use crate::channels::mail::needed_keys::{NeededKey, needed_keys};
pub use crate::channels::mail::receivers::TEST_PAGE;
pub use crate::channels::old_url::old_url_note;
pub use crate::channels::receivers::{
    name_receivers, owners_to_hold, receiver_names, receivers_named, receivers_of, release_owners, unambiguous_names,
};
pub use crate::channels::scim::destinations::{DestinationRefused, NewDestination, add_destination, set_change_method};
pub use crate::channels::scim::other_directory::has_host_directory;
pub use crate::model::cause::parse_cause_filter;
pub use crate::model::names::DEMO_NAME_PREFIX;
pub use crate::model::policy::with_exceedable_slots;
pub use crate::queue::connection::idle_transaction::{LONGEST_SILENCE, was_cut_off};
pub use crate::queue::connection::privileges::check_function_privileges;
pub use crate::queue::inspect::problems::TEST_SUBJECT;
pub use crate::queue::operate::make_due::make_due_by_cause;
pub use crate::queue::operate::purge::purge_owners;
pub use crate::queue::ordering::repair::repair_keys;
pub use crate::queue::other_senders::{has_other_sender, last_heartbeat_of_other_senders};
#[cfg(feature = "http")]
pub use crate::receivers::backlog::{prepare_removal, shorten_backlog};
pub use crate::receivers::lifecycle::at_old_url;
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
    pub use crate::service::checks::{activity, check, queue, receivers, server, settings, take_over, templates};
}

/// Connects and migrates, with failures that name the setting to change.
#[cfg(feature = "embed")]
pub mod database {
    pub use crate::service::database::*;
}

/// The policies and kinds of errors that the replicas have stored.
pub mod declared {
    pub use crate::queue::declared::*;
}

/// Why deliveries wait or have ended, in the words that all views share.
pub mod diagnosis {
    pub use crate::identity::sent_announcements::{SentAnnouncement, announcements_in_progress};
    pub use crate::model::diagnosis::{
        Diagnosis, Party, RELEASE_RESTORED_COMMAND, Remedy, Severity, StateLabel, UnservedChannel, describe_error,
        how_to_read_refusal, how_to_serve, max_backoff_before_stall, split_advice,
    };
    pub use crate::queue::inspect::explain::{Explanation, ExplanationLine, read_explanation};
    pub use crate::queue::inspect::problems::overlap::cause_filter;
    pub use crate::queue::inspect::problems::problem::{next_step, remedy_of};
    pub use crate::queue::inspect::problems::single::diagnose;
    pub use crate::queue::inspect::receipt::StoredReceipt;
    pub use crate::queue::inspect::snapshot::begin_snapshot;
    pub use crate::status::delivery::DeliveryDetails;
    pub use crate::status::{
        AccessReport, AccessWarning, Headline, Incident, IncidentReason, RemainingAccess, StatusReport,
        listed_event_type, read_status, total_deliveries,
    };
}

/// Finds and erases a person's data.
pub mod erase {
    pub use crate::channels::erase::*;
}

/// Failures and exit codes.
#[cfg(feature = "embed")]
pub mod failure {
    pub use crate::service::failure::*;
}

/// The words for an audit's findings.
pub mod findings {
    pub use crate::queue::audit::messages::{meaning, next_step};
}

/// Holds on all mail, and the notices about held channels.
pub mod holds {
    pub use crate::channels::holds::*;
}

/// Reads the queue for the views of operators.
pub mod inspect {
    pub use crate::queue::inspect::activity::{Activity, activity};
    pub use crate::queue::inspect::bounded_count::{Counted, count};
    pub use crate::queue::inspect::channels::channels_with_rows;
    pub use crate::queue::inspect::log::Log;
    pub use crate::queue::inspect::operator_actions::OperatorAct;
    pub use crate::queue::inspect::overview::{ChannelOverview, overview};
    pub use crate::queue::inspect::owner_backlog::{Backlog, activity_of_owner, backlogs};
    pub use crate::queue::inspect::search::{DeliverySearch, SearchPage};
    pub use crate::queue::inspect::short_id::{ShortId, find_by_ending};
    pub use crate::queue::owners::channel_holds::{HeldChannel, held_channels};
    pub use crate::queue::replicas::report::{ReplicaTrouble, replicas_in_trouble};
}

/// Times, durations and errors in words.
pub mod messages {
    pub use crate::queue::inspect::messages::*;
}

/// Plans of bulk retries and cancels.
pub mod plans {
    pub use crate::queue::operate::bulk_action::BulkAction;
    pub use crate::queue::operate::plan::{Plan, PlanPart, PlanResult, Remark, Rule};
}

/// Reads flags and variables.
#[cfg(feature = "embed")]
pub mod settings {
    pub use crate::service::settings::{
        addresses, admin_accounts, admin_notice, admin_page, clean, invalid_value, key_variables, networks,
        parse_channel_number, parse_max_age, redaction, secret_arguments, set_admin_notice, warnings,
    };
}

/// Reads text files as people save them.
pub mod text_file {
    pub use crate::keys::text_file::reading::{SMALL, decode, lines, only_line, read, read_from, read_line};
}

/// Reads the times and durations that people type.
pub mod time {
    pub use crate::model::time::*;
}
