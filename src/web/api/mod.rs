//! The HTTP API: receivers of all kinds, their secrets and deliveries, customers' tokens, and the recording of events
//! and mail. It calls the same functions as the command line and the admin page. The reference is the OpenAPI document
//! at `/openapi.json`.
//!
//! Most hosts do not need this module. They start with [`Postrider::builder`], and mount `Postrider::api_routes`.
//!
//! Needs the feature `http`.
//!
//! Every request needs one of the [`tokens`], and the API answers 404 until one exists.
//!
//! ```no_run
//! use postrider::channels::webhook::WebhookKey;
//! use postrider::web::api::{Api, router};
//!
//! # fn host(database: sqlx::postgres::PgConnectOptions, key: WebhookKey) -> axum::Router {
//! let api = Api::new(database).with_webhook_key(key);
//! axum::Router::new().nest_service("/api/v1", router(api))
//! # }
//! ```
//!
#![doc = embed_link!("Postrider::builder")]

mod context;
mod customer_tokens;
mod deliveries;
mod enums;
mod guard;
mod holds;
mod idempotency;
mod inputs;
mod kinds;
mod limits;
mod openapi;
mod paging;
mod plans;
mod problem;
mod receivers;
mod record;
mod summary;
pub mod tokens;
mod webhooks;

use std::num::NonZeroU32;
use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::from_fn_with_state;
use sqlx::postgres::PgConnectOptions;
use utoipa_axum::router::OpenApiRouter;

use self::limits::RequestLimiter;
use super::shared_reports::SharedReports;
use crate::channels::logout::Clients;
use crate::channels::scim::Destinations;
use crate::channels::ssf::Streams;
use crate::channels::webhook::{Endpoints, WebhookKey};
use crate::customer::ActionConfig;
use crate::keys::seal_key::SealKey;
use crate::model::limits::of_api;
use crate::outbound::AddressPolicy;
use crate::primary::Primary;
use crate::status::StatusReport;

/// The only path that needs no token.
const OPENAPI_PATH: &str = "/openapi.json";

/// The settings of the API.
///
/// Most hosts never build one. They start with [`Postrider::builder`], and mount `Postrider::api_routes`.
///
#[doc = embed_link!("Postrider::builder")]
#[derive(Debug)]
pub struct Api {
    config: Arc<ActionConfig>,
    seal_key: Option<SealKey>,
    limits: RequestLimiter,
    status: SharedReports<(), StatusReport>,
}

impl Api {
    /// The default of [`with_rate`](Self::with_rate).
    pub const PER_SECOND: NonZeroU32 = of_api::DEFAULT_REQUESTS_PER_SECOND;
    /// The default of [`with_endpoints_per_customer`](Self::with_endpoints_per_customer).
    pub const ENDPOINTS_PER_CUSTOMER: NonZeroU32 = of_api::DEFAULT_MAX_ENDPOINTS_PER_CUSTOMER;

    /// Creates the API over the database of `options`. It has a pool of four connections, so requests never take one
    /// from the actors. The pool connects at the first request. Call this within a Tokio runtime.
    pub fn new(options: PgConnectOptions) -> Self {
        Self::following(&options.into())
    }

    /// Like [`Api::new`], with a pool that follows `primary`.
    pub fn following(primary: &Primary) -> Self {
        Self::with_config(Arc::new(ActionConfig::new(primary)))
    }

    pub(crate) fn with_config(config: Arc<ActionConfig>) -> Self {
        Self { config, seal_key: None, limits: RequestLimiter::new(Self::PER_SECOND), status: SharedReports::default() }
    }

    /// Judges the addresses in URLs with the policy of your channels. Private networks stay closed to customers'
    /// tokens.
    pub fn with_address_policy(mut self, policy: AddressPolicy) -> Self {
        Arc::make_mut(&mut self.config).address_policy = policy;
        self
    }

    /// Sets the key of the webhook channel. Without it, the API refuses requests that show or store an endpoint's
    /// secrets.
    pub fn with_webhook_key(mut self, key: WebhookKey) -> Self {
        Arc::make_mut(&mut self.config).webhook_key = Some(key);
        self
    }

    /// Seals the mail that requests record. Every process that sends mail needs this key.
    pub fn with_seal_key(self, key: SealKey) -> Self {
        Self { seal_key: Some(key), ..self }
    }

    /// Sets how many requests this process takes from one token in a second. A customer may record as many test
    /// messages and copies in a minute.
    pub fn with_rate(self, per_second: NonZeroU32) -> Self {
        Self { limits: RequestLimiter::new(per_second), ..self }
    }

    /// Sets the number of endpoints at which a customer's token can add no more. Each endpoint multiplies the
    /// deliveries that your transactions record.
    pub fn with_endpoints_per_customer(mut self, endpoints_per_customer: NonZeroU32) -> Self {
        Arc::make_mut(&mut self.config).endpoints_per_customer = endpoints_per_customer;
        self
    }

    /// Names the webhook channel's [`owner_per_second`](crate::Limits::owner_per_second), so that the API refuses a
    /// customer's higher rate. Without this, the API stores such a rate, and the channel keeps its limit anyway.
    pub fn with_owner_per_second(mut self, per_second: NonZeroU32) -> Self {
        Arc::make_mut(&mut self.config).owner_per_second = Some(per_second);
        self
    }
}

/// Returns the API's router for the host to nest.
pub fn router(api: Api) -> Router {
    let routes = [
        receivers::routes::<Endpoints>(),
        webhooks::routes(),
        receivers::routes::<Clients>(),
        receivers::routes::<Streams>(),
        receivers::routes::<Destinations>(),
        deliveries::routes(),
        plans::routes(),
        summary::routes(),
        holds::routes(),
        record::routes(),
        customer_tokens::routes(),
    ];
    let routes =
        routes.into_iter().flatten().fold(OpenApiRouter::with_openapi(openapi::base_document()), OpenApiRouter::routes);
    let (router, document) = routes.split_for_parts();
    router
        .route(OPENAPI_PATH, openapi::serve(document))
        .fallback(problem::no_such_path)
        // The guard has the limit for each route.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state(Arc::new(api), guard::guard))
}
