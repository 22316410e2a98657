//! The HTTP API of `serve`, and its flag.

use std::num::NonZeroU32;

use axum::Router;
use clap::Args;
use postrider::primary::Primary;
use postrider::web::api::{self, Api};

use super::arguments::ServeArguments;
use crate::commands::webhooks::key;
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "HTTP API")]
pub(super) struct ApiArguments {
    /// The most requests that this process takes from one token in a second. The API is at /api/v1, and off until
    /// `postrider tokens add NAME` has made a token.
    #[arg(long, env = "POSTRIDER_API_PER_SECOND", value_name = "N", default_value_t = Api::PER_SECOND)]
    api_per_second: NonZeroU32,
    /// The number of endpoints at which a customer's token can add no more.
    #[arg(long, env = "POSTRIDER_API_ENDPOINTS_PER_CUSTOMER", value_name = "N", default_value_t = Api::ENDPOINTS_PER_CUSTOMER)]
    api_endpoints_per_customer: NonZeroU32,
}

/// The routes below `/api/v1`.
pub(super) fn router(arguments: &ServeArguments, primary: &Primary) -> Result<Router, Failure> {
    let api = Api::following(primary)
        .with_address_policy(arguments.networks.policy())
        .with_rate(arguments.api.api_per_second);
    let api = api.with_endpoints_per_customer(arguments.api.api_endpoints_per_customer);
    let api =
        arguments.limits.limits(&arguments.engine).owner_per_second.into_iter().fold(api, Api::with_owner_per_second);
    let api = arguments.mail.custom.seal_keys()?.into_iter().take(1).fold(api, Api::with_seal_key);
    Ok(api::router(key(&arguments.webhooks.webhook_key)?.into_iter().fold(api, Api::with_webhook_key)))
}
