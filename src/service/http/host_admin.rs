//! The admin page behind the host's own login. Postrider's listener never serves it, because that login does not guard
//! the listener.

use std::sync::OnceLock;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};

use super::pages::admin_router;
use super::reloadable::{call_router, strip_outer_routing};
use crate::channels::webhook::WebhookKey;
use crate::host::subsystem::Subsystem;
use crate::outbound::AddressPolicy;
use crate::primary::Primary;
use crate::service::failure::Failure;
use crate::service::plan::webhooks;
use crate::service::settings::Settings;
use crate::web::admin::{Admin, Visitor};

/// The page for one set of settings.
pub(crate) struct HostAdminPage {
    is_enabled: bool,
    primary: Primary,
    policy: AddressPolicy,
    webhook_key: Option<WebhookKey>,
    /// Made at the first request, so a host that never mounts the page does not parse its templates.
    router: OnceLock<Router>,
}

impl HostAdminPage {
    pub(crate) fn new(settings: &Settings, primary: &Primary) -> Result<Self, Failure> {
        Ok(Self {
            is_enabled: settings.admin_page,
            primary: primary.clone(),
            policy: settings.networks.policy(),
            webhook_key: webhooks::read_key(&settings.webhook_key)?,
            router: OnceLock::new(),
        })
    }

    pub(crate) async fn handle_request(
        &self,
        subsystem: &Subsystem,
        visitor: Option<Visitor>,
        request: Request,
    ) -> Response {
        if !self.is_enabled {
            return StatusCode::NOT_FOUND.into_response();
        }
        let mut request = strip_outer_routing(request);
        if let Some(visitor) = visitor {
            request.extensions_mut().insert(visitor);
        }
        let router = self.router.get_or_init(|| self.build_router(subsystem));
        call_router(router.clone(), request).await
    }

    fn build_router(&self, subsystem: &Subsystem) -> Router {
        let who = |request: &Parts| request.extensions.get::<Visitor>().cloned();
        let mut admin = match Admin::following(&self.primary, who) {
            Ok(admin) => admin.with_address_policy(self.policy.clone()),
            Err(error) => return Router::new().fallback((StatusCode::INTERNAL_SERVER_ERROR, error.to_string())),
        };
        if let Some(key) = &self.webhook_key {
            admin = admin.with_webhook_key(key.clone());
        }
        admin_router(admin, subsystem)
    }
}
