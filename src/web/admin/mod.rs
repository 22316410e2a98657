//! The admin page. It shows the state of each channel and the reasons for the state of each delivery, and operators
//! retry, cancel and hold deliveries and change receivers there. The server renders complete pages that work without
//! JavaScript and load nothing from other servers.
//!
//! Most hosts need only [`Visitor`] and [`Role`] from here. They start with [`Postrider::builder`], and mount
//! `Postrider::admin_routes_for`, which follows a reload.
//!
//! Needs the feature `http`.
//!
//! A host without a `Postrider` builds it, and identifies each visitor:
//!
//! ```no_run
//! use axum::http::request::Parts;
//! use postrider::web::admin::{Admin, Role, Visitor, router};
//! use postrider::queue::Operator;
//!
//! /// What the host's login has left in the request.
//! #[derive(Clone)]
//! struct Colleague { name: String, on_call: bool }
//!
//! # fn host(database: sqlx::postgres::PgConnectOptions, subsystem: postrider::Subsystem)
//! # -> Result<axum::Router, postrider::web::admin::BrokenTemplate> {
//! let who = |request: &Parts| {
//!     let colleague = request.extensions.get::<Colleague>()?;
//!     let role = if colleague.on_call { Role::Operator } else { Role::Viewer };
//!     Some(Visitor { operator: Operator::new(&colleague.name)?, role })
//! };
//! let admin = Admin::new(database, who)?.with_subsystem(subsystem);
//! let site = axum::Router::new().nest("/deliveries-admin", router(admin)); // .layer(the host's login)
//! # Ok(site) }
//! ```
//!
#![doc = embed_link!("Postrider::builder")]

mod announcements;
mod bulk_action;
mod channel;
mod chart;
mod context;
mod criteria;
mod delivery;
mod edit;
mod fields;
mod flash;
mod history;
mod holds;
mod incidents;
mod json;
pub(crate) mod link;
mod list;
mod login;
mod login_throttle;
mod mask;
mod middleware;
mod names;
mod once;
mod operations;
mod overview;
mod problem;
mod receiver;
mod receivers;
mod replicas;
mod rows;
mod test_message;
mod view;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::request::Parts;
use axum::middleware::{from_fn, from_fn_with_state, map_response_with_state};
use axum::routing::{get, post};
use handlebars::Handlebars;
use postrider_actors::ChannelPolicy;
use sqlx::PgPool;
use sqlx::postgres::PgConnectOptions;

use self::channel::ChannelReport;
use self::login::{Login, LoginMethod, PasswordHashLookup};
use self::login_throttle::LoginThrottle;
use self::operations::BulkOperationRunner;
pub(crate) use self::overview::Notice;
use self::overview::OverviewReport;
use super::shared_reports::SharedReports;
use crate::channels::body_limit::add_limit_message;
use crate::channels::webhook::WebhookKey;
use crate::host::subsystem::Subsystem;
use crate::outbound::AddressPolicy;
use crate::primary::Primary;
use crate::queue::{Operator, pool_with_short_idle_transactions};

/// The time limit for one statement of the page, so that the page cannot burden the queue.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of the page's own pool.
const MAX_CONNECTIONS: u32 = 4;
/// Leaves room for the largest selection.
const MAX_BODY_BYTES: usize = 64 * 1024;

/// The privileges of a visitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Can look but not change anything. Addresses stay masked.
    Viewer,
    /// Can also retry, cancel and hold, add, change and remove receivers, and see addresses.
    Operator,
}

/// The person who makes a request, as the host's login identifies them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Visitor {
    /// The name that is recorded with each of the visitor's actions.
    pub operator: Operator,
    /// The visitor's privileges.
    pub role: Role,
}

/// A template of the page cannot be parsed. This is a defect of the release.
#[derive(Debug, thiserror::Error)]
#[error("a template of the admin page is not valid")]
pub struct BrokenTemplate(#[source] Box<handlebars::TemplateError>);

type Authenticator = dyn Fn(&Parts) -> Option<Visitor> + Send + Sync;
/// Whether a session that began at this time still holds.
type SessionCheck = dyn Fn(&Visitor, Instant) -> bool + Send + Sync;

/// The state of the page. Cheap to clone. When the last clone is dropped, running bulk operations end after their
/// current batch.
///
/// Most hosts never build one. They start with [`Postrider::builder`], and mount `Postrider::admin_routes_for`.
///
#[doc = embed_link!("Postrider::builder")]
#[derive(Clone)]
pub struct Admin(Arc<AdminInner>);

struct AdminInner {
    pool: PgPool,
    /// The pool follows it only while it lives.
    _primary: Primary,
    authenticator: Box<Authenticator>,
    subsystem: Option<Subsystem>,
    policy: AddressPolicy,
    webhook_key: Option<WebhookKey>,
    remark: Option<String>,
    notice: Option<Notice>,
    has_logout: bool,
    login: Option<Arc<Login>>,
    password_hashes: Option<Box<PasswordHashLookup>>,
    session_check: Box<SessionCheck>,
    templates: Handlebars<'static>,
    operations: BulkOperationRunner,
    /// By the name of the chart's range.
    overviews: SharedReports<&'static str, OverviewReport>,
    /// By channel and the name of the chart's range.
    channel_reports: SharedReports<(String, &'static str), ChannelReport>,
}

impl std::fmt::Debug for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Admin")
    }
}

impl Admin {
    /// Creates the page over the database of `options`. The page has a small pool of its own, which connects at the
    /// first request. `who` identifies the visitor of a request; `None` refuses the request. Call this within a Tokio
    /// runtime.
    ///
    /// # Errors
    /// A template cannot be parsed.
    pub fn new(
        options: PgConnectOptions,
        who: impl Fn(&Parts) -> Option<Visitor> + Send + Sync + 'static,
    ) -> Result<Self, BrokenTemplate> {
        Self::following(&options.into(), who)
    }

    /// Like [`Admin::new`], with a pool that follows `primary`.
    ///
    /// # Errors
    /// A template cannot be parsed.
    pub fn following(
        primary: &Primary,
        who: impl Fn(&Parts) -> Option<Visitor> + Send + Sync + 'static,
    ) -> Result<Self, BrokenTemplate> {
        Ok(Self(Arc::new(AdminInner {
            pool: pool_with_short_idle_transactions(primary, STATEMENT_TIMEOUT, MAX_CONNECTIONS),
            _primary: primary.clone(),
            authenticator: Box::new(who),
            subsystem: None,
            policy: AddressPolicy::default(),
            webhook_key: None,
            remark: None,
            notice: None,
            has_logout: false,
            login: None,
            password_hashes: None,
            session_check: Box::new(|_, _| true),
            templates: view::register_templates().map_err(|error| BrokenTemplate(Box::new(error)))?,
            operations: BulkOperationRunner::default(),
            overviews: SharedReports::default(),
            channel_reports: SharedReports::default(),
        })))
    }

    fn configure(mut self, change: impl FnOnce(&mut AdminInner)) -> Self {
        // This succeeds during the set-up, before the page is cloned.
        if let Some(inner) = Arc::get_mut(&mut self.0) {
            change(inner);
        }
        self
    }

    /// Also shows this process's channels, and the details of its actors. Call this before you clone or mount the page.
    pub fn with_subsystem(self, subsystem: Subsystem) -> Self {
        self.configure(|inner| inner.subsystem = Some(subsystem))
    }

    /// Judges the addresses in receivers' URLs with the policy of your channels. By default, the page accepts only
    /// public ones. Call this before you clone or mount the page.
    pub fn with_address_policy(self, policy: AddressPolicy) -> Self {
        self.configure(|inner| inner.policy = policy)
    }

    /// Sets the key of the webhook channel. Without it, the page shows no new secret, rotates none, and stores no
    /// headers. Call this before you clone or mount the page.
    pub fn with_webhook_key(self, key: WebhookKey) -> Self {
        self.configure(|inner| inner.webhook_key = Some(key))
    }

    /// Shows `remark` at the foot of every page. Call this before you clone or mount the page.
    pub fn with_remark(self, remark: impl Into<String>) -> Self {
        self.configure(|inner| inner.remark = Some(remark.into()))
    }

    #[cfg(feature = "service")]
    pub(crate) fn with_notice(self, notice: Notice) -> Self {
        self.configure(|inner| inner.notice = Some(notice))
    }

    /// Adds a button to log out. It posts to `logout` below the path of the page, and the host must serve that path.
    /// Call this before you clone or mount the page.
    pub fn with_logout(self) -> Self {
        self.configure(|inner| inner.has_logout = true)
    }

    /// Asks visitors whom the host does not know for a name and a password, instead of refusing them. For a host
    /// without a login for its operators. Before the page is cloned or mounted. Nest the page below a path.
    ///
    /// `verify` returns the visitor of a name and a password, or `None`. It may take long, as a good password hash
    /// does: it runs on a thread for blocking work, one call at a time. After five wrong passwords for a name, the page
    /// verifies one every two seconds. A browser that has signed in before does not wait behind strangers. Sessions
    /// last 12 hours and are kept in memory: they end with the process, and a load balancer has to send each visitor to
    /// the same process every time.
    pub fn with_login(self, verify: impl Fn(&str, &str) -> Option<Visitor> + Send + Sync + 'static) -> Self {
        self.with_login_method(LoginMethod::Password(Box::new(LoginThrottle::new(Arc::new(verify)))))
    }

    /// Like [`Admin::with_login`], but visitors sign in with a [one-time link](link).
    #[cfg_attr(not(feature = "service"), allow(dead_code))]
    pub(crate) fn with_login_by_link(self) -> Self {
        self.with_login_method(LoginMethod::Link)
    }

    fn with_login_method(self, method: LoginMethod) -> Self {
        self.configure(|inner| inner.login = Some(Arc::new(Login::new(method)))).with_logout()
    }

    /// Tells [`Admin::with_login`] which names exist. `hash_of` returns the stored, salted hash of a name's password,
    /// or `None`. It must be quick. Call this before you clone or mount the page.
    ///
    /// Wrong names then delay no login, and every process knows the browsers that have signed in before. Without this,
    /// a process knows only its own, and a flood of wrong names can keep other browsers out.
    pub fn with_password_hashes(self, hash_of: impl Fn(&str) -> Option<String> + Send + Sync + 'static) -> Self {
        self.configure(|inner| inner.password_hashes = Some(Box::new(hash_of)))
    }

    /// Ends a session of [`Admin::with_login`] early. `holds` gets its visitor and its beginning, and returns false if,
    /// for example, the visitor was removed or has a new password since. The page asks at each request, so it must be
    /// quick. Call this before you clone or mount the page.
    pub fn with_session_check(self, holds: impl Fn(&Visitor, Instant) -> bool + Send + Sync + 'static) -> Self {
        self.configure(|inner| inner.session_check = Box::new(holds))
    }
}

impl AdminInner {
    /// The visitor who makes the request, as the host or the page's own login knows them.
    fn authenticate(&self, request: &Parts) -> Option<Visitor> {
        let signed_in = || {
            let (visitor, began) = self.login.as_ref()?.session(&request.headers)?;
            (self.session_check)(&visitor, began).then_some(visitor)
        };
        (self.authenticator)(request).or_else(signed_in)
    }

    fn policies(&self) -> Vec<ChannelPolicy> {
        self.subsystem.as_ref().map_or_else(crate::channels::built_in, Subsystem::policies)
    }
}

/// Returns the page's router for the host to nest. Every change is a POST with a token from the page itself. A
/// form that a browser sends twice is carried out once.
pub fn router(admin: Admin) -> Router {
    let pages = page_routes(admin.clone());
    match admin.0.login.clone() {
        Some(login) => login::protect_routes(pages, admin, login),
        None => pages,
    }
}

fn page_routes(admin: Admin) -> Router {
    Router::new()
        .route("/", get(overview::show))
        .route("/deliveries", get(list::show))
        .route("/deliveries/{id}", get(delivery::show))
        .route("/deliveries/{id}/{act}", post(delivery::handle_action))
        .route("/confirm", get(bulk_action::show_confirmation))
        .route("/operations", post(bulk_action::handle_start))
        .route("/operations/{id}", get(bulk_action::show_progress).post(bulk_action::handle_stop))
        .route("/receivers", get(receivers::show))
        .merge(edit::routes())
        .route("/holds", get(holds::show).post(holds::handle_action))
        .route("/channels/{name}", get(channel::show).post(channel::handle_action))
        .route("/announcements/{id}", get(announcements::show))
        .route("/replicas", get(replicas::show))
        .route("/history", get(history::show))
        .route_layer(from_fn_with_state(admin.clone(), once::carry_out_once))
        .route("/assets/{name}", get(view::serve_asset))
        .fallback(problem::not_found_page)
        .layer(from_fn_with_state(admin.clone(), middleware::enforce_timeout))
        .layer(from_fn(middleware::add_security_headers))
        .layer((DefaultBodyLimit::max(MAX_BODY_BYTES), map_response_with_state(MAX_BODY_BYTES, add_limit_message)))
        .with_state(admin)
}
