//! The queue on PostgreSQL: everything that Postrider does to deliveries in the database.
//!
//! A host needs this module to read and operate on deliveries: [`get`], [`search`], [`cancel`], [`retry`], [`hold`] and
//! [`release`], in the name of an [`Operator`]. A channel of its own may use [`Reads`] and [`Effect`].
//! [`Postrider::builder`] opens the connections and builds the [`PgQueue`].
//!
//! The actors call the queue through [`PgQueue`]. Each folder has one kind of operation, each file one operation with
//! its SQL. `README.md` here names the concepts.
//!
//! Locks are taken in one order everywhere: first the delivery's row, then its key's row in `delivery_orderings`. A
//! host that records holds the key's row for as long as its transaction is open. So only
//! [`Recorder::record`](crate::Recorder::record) simply waits for that row. [`relocate`], cleanup and the repair of
//! keys wait half a second at a time, and all other code locks the row with SKIP LOCKED.
//!
//! If a host records to a key and then operates on that key's deliveries in the same transaction, it takes the locks in
//! the opposite order. PostgreSQL may then end that transaction to resolve a deadlock, as with any rows.
//!
#![doc = embed_link!("Postrider::builder")]

mod bodies;
mod channel_state;
mod claim;
pub(crate) mod connection;
pub(crate) mod declared;
pub mod fetch;
pub(crate) mod inspect;
pub(crate) mod operate;
pub(crate) mod ordering;
mod outcome;
pub(crate) mod owners;
mod pg_queue;
pub mod pooler;
mod problem_watch;
mod reads;
pub(crate) mod record;
pub(crate) mod replicas;
mod restore;
mod rows;
mod scheduler;
pub(crate) mod sql;
mod upkeep;

pub use self::upkeep::audit;

pub(crate) use self::connection::admission::MIN_SHARED_PERMITS;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::connection::database_error::describe_sqlx_error;
use self::connection::database_error::queue_error;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::connection::idle_transaction::was_cut_off;
pub use self::connection::pool::Connections;
#[cfg(feature = "embed")]
pub(crate) use self::connection::privileges::check_function_privileges;
pub(crate) use self::connection::privileges::check_privileges;
pub use self::connection::privileges::{MissingRights, check_rights};
pub(crate) use self::connection::purpose::CallPriority;
pub(crate) use self::connection::row_security;
#[cfg(feature = "embed")]
pub(crate) use self::connection::session::set_up_command_session;
pub use self::connection::session::{connect, connect_options, pool, pool_options};
pub(crate) use self::connection::session::{database_now, pool_with_short_idle_transactions};
#[cfg(feature = "http")]
pub(crate) use self::inspect::activity::{Activity, activity};
pub(crate) use self::inspect::bounded_count::Counted;
#[cfg(feature = "http")]
pub(crate) use self::inspect::bounded_count::count;
pub(crate) use self::inspect::channels::channels_with_rows;
pub use self::inspect::explain::explain;
pub use self::inspect::filter::{Filter, Period};
pub(crate) use self::inspect::list::DELIVERY_ROW_COLUMNS_SQL;
pub use self::inspect::list::{Cursor, DeliveryRow, Found, Listing, get, list, page, search, search_in};
pub(crate) use self::inspect::operator_actions::OperatorAct;
pub(crate) use self::inspect::operator_actions::{IS_OPERATOR_ACTION_SQL, merge_action_batches};
#[cfg(feature = "http")]
pub(crate) use self::inspect::overview::{ChannelOverview, overview};
#[cfg(feature = "http")]
pub(crate) use self::inspect::owner_backlog::{Backlog, activity_of_owner, backlogs};
pub use self::inspect::problems::problem::{Problem, ProblemState};
pub use self::inspect::problems::problems;
pub(crate) use self::inspect::problems::{QueueSnapshot, TEST_SUBJECT, read_customer_holds};
pub(crate) use self::inspect::search::DeliverySearch;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::inspect::search::SearchPage;
pub(crate) use self::inspect::search::{SearchIndex, SearchTerm};
pub(crate) use self::inspect::short_id::{ShortId, find_by_ending};
pub use self::inspect::why::Why;
pub(crate) use self::operate::action_log::{BatchedAction, log_action};
pub(crate) use self::operate::bulk::retry_batch;
pub use self::operate::bulk::{Operated, cancel_all, retry_all};
pub(crate) use self::operate::bulk_action::BulkAction;
pub use self::operate::expire::expire;
pub use self::operate::make_due::{Waiting, make_all_due, send_now};
pub(crate) use self::operate::make_due::{make_deferred_due, make_redirected_due};
pub use self::operate::metadata::set_metadata;
pub(crate) use self::operate::metadata::{add_note, add_note_sql};
pub(crate) use self::operate::plan::BulkPlanner;
#[cfg(feature = "http")]
pub(crate) use self::operate::plan::PlanPart;
pub(crate) use self::operate::plan::{Plan, Remark, Rule};
pub(crate) use self::operate::redirect::{
    UsedDestination, count_with_other_destination, log_redirect, redirect, refresh_destinations, set_destination,
    store_used_destinations,
};
pub use self::operate::relocate::{Relocation, relocate};
pub use self::operate::select::{Selected, select, select_in};
pub use self::operate::single::{OperateError, Operator, cancel, retry};
#[cfg(feature = "http")]
pub(crate) use self::operate::stored_plan::{PlanState, StoredPlan};
pub(crate) use self::ordering::leave::attach_to_ordering_key;
pub use self::ordering::newer::newer_waits;
pub(crate) use self::ordering::owner_state::{InFlightPolicy, cancel_by_ids, unfinished_ids_of_owner};
pub use self::ordering::owner_state::{OwnerState, owner_state};
pub use self::ordering::supersede::supersede;
pub(crate) use self::ordering::supersede::supersede_by_ids;
pub use self::outcome::effect::{Effect, EffectFailed};
pub use self::outcome::history::{Attempt, AttemptOutcome, attempt_log, attempt_logs};
pub use self::outcome::prepare::Preparing;
pub(crate) use self::owners::channel_holds::HeldChannel;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::owners::channel_holds::held_channels;
pub(crate) use self::owners::channel_holds::hold_channels;
pub use self::owners::channel_holds::{hold_channel, is_held, release_channel};
pub use self::owners::counts::{OwnerCount, count_by_owner, owners};
pub use self::owners::holds::{HeldOwner, Hold, hold, holds, release};
pub(crate) use self::owners::holds::{
    delete_owner_state, exempt_test_from_hold, hold_owners, release_each, set_owner_rate,
};
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::owners::holds::{hold_with_kind, is_held_with_customer, lock_hold};
pub(crate) use self::owners::probes::make_next_probe;
pub use self::pg_queue::PgQueue;
pub(crate) use self::pg_queue::SlotCounts;
pub(crate) use self::reads::{MAX_READ_CONNECTIONS, READ_RETRY_DELAY, defer_after_read_error, read_timeout_error};
pub use self::reads::{Reading, Reads};
pub(crate) use self::replicas::heartbeat::{was_ever_served, was_ever_served_from};
pub(crate) use self::replicas::others as other_senders;
pub(crate) use self::replicas::report::ReplicaTrouble;
#[cfg(feature = "http")]
pub(crate) use self::replicas::report::{
    ActorReport, ChannelActorHealth, MAX_SILENT_REPLICAS, ReplicaReport, ReplicaState, replica_reports,
};
pub use self::replicas::{Replica, Replicas, replicas};
pub(crate) use self::restore::lift_restore_holds;
pub use self::restore::release_restored;
#[cfg(feature = "embed")]
pub(crate) use self::restore::{hold_if_restored, hold_if_snapshot, read_restore};
pub(crate) use self::rows::{interval, interval_text};
pub(crate) use self::scheduler::MEDIUM_BODY_BYTES;
pub(crate) use self::sql::has_one_of_causes;
pub use crate::model::hold::HoldKind;
pub use crate::schema::{MigrateError, SchemaError, has_identity_schema, migration_sql};
