//! The routes that the feature `service` adds: the admin page, the API and those of security events.

use std::sync::Arc;

use axum::Router;
use axum::response::Redirect;
use axum::routing::get;

use super::admin::AdminAuthentication;
use super::api;
use super::routes::Routers;
use super::ssf::SsfRoutes;
use crate::customer::ActionConfig;
use crate::host::subsystem::Subsystem;
use crate::keys::signing::SigningKeys;
use crate::primary::Primary;
use crate::queue::Operator;
use crate::service::failure::Failure;
use crate::service::settings::Settings;
use crate::web;

/// The checked settings of the pages.
pub(crate) struct PagesPlan {
    /// `None` if the page is off.
    admin: Option<AdminAuthentication>,
    /// Present with `--ssf`.
    ssf: Option<SsfRoutes>,
}

impl PagesPlan {
    pub(crate) fn new(
        settings: &Settings,
        local_operator: Option<&Operator>,
        keys: Option<&SigningKeys>,
    ) -> Result<Self, Failure> {
        let admin = settings.admin_authentication(local_operator)?;
        Ok(Self { admin, ssf: keys.map(|keys| SsfRoutes::new(settings, keys)).transpose()?.flatten() })
    }

    /// Does everything that can fail. The result makes the routes, once the actors run.
    pub(crate) fn open(
        self,
        settings: &Settings,
        primary: &Primary,
        actions: &Arc<ActionConfig>,
    ) -> Result<impl FnOnce(&Subsystem) -> Routers + use<>, Failure> {
        let mut router = Router::new().nest_service("/api/v1", api::router(settings, actions)?);
        if let Some(ssf) = self.ssf {
            router = router.merge(ssf.router(super::routes::build_pool(settings, primary))?);
        }
        let routers = Routers::default().with_shared(router);
        let has_accounts = matches!(self.admin, Some(AdminAuthentication::Credentials(_)));
        let admin = self.admin.map(|access| access.build_page(settings, primary)).transpose()?;
        Ok(move |subsystem: &Subsystem| match admin {
            Some(admin) if has_accounts => routers.with_shared(admin_router(admin, subsystem)),
            Some(admin) => routers.with_private(admin_router(admin, subsystem)),
            None => routers,
        })
    }
}

pub(super) fn admin_router(admin: web::admin::Admin, subsystem: &Subsystem) -> Router {
    Router::new()
        .nest("/admin", web::admin::router(admin.with_subsystem(subsystem.clone())))
        .route("/admin/", get(async || Redirect::to("../admin")))
}
