//! Builds the HTTP API.

use std::sync::Arc;

use axum::Router;

use crate::customer::ActionConfig;
use crate::service::failure::Failure;
use crate::service::settings::Settings;
use crate::web::api::{self, Api};

/// The routes below `/api/v1`.
pub(crate) fn router(settings: &Settings, config: &Arc<ActionConfig>) -> Result<Router, Failure> {
    let api = Api::with_config(Arc::clone(config)).with_rate(settings.api_per_second);
    Ok(api::router(settings.read_seal_keys()?.into_iter().take(1).fold(api, Api::with_seal_key)))
}
