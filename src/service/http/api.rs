//! Builds the HTTP API.

use axum::Router;

use crate::primary::Primary;
use crate::service::failure::Failure;
use crate::service::plan::webhooks::read_key;
use crate::service::settings::Settings;
use crate::web::api::{self, Api};

/// The routes below `/api/v1`.
pub(crate) fn router(settings: &Settings, primary: &Primary) -> Result<Router, Failure> {
    let api =
        Api::following(primary).with_address_policy(settings.networks.policy()).with_rate(settings.api_per_second);
    let api = api.with_endpoints_per_customer(settings.api_endpoints_per_customer);
    let api = settings.endpoint_per_second().into_iter().fold(api, Api::with_owner_per_second);
    let api = settings.read_seal_keys()?.into_iter().take(1).fold(api, Api::with_seal_key);
    Ok(api::router(read_key(&settings.webhook_key)?.into_iter().fold(api, Api::with_webhook_key)))
}
