//! Takes the place of pages.rs without the feature `service`, and names the settings that need it.

use std::sync::Arc;

use super::routes::Routers;
use crate::customer::ActionConfig;
use crate::host::subsystem::Subsystem;
use crate::keys::signing::SigningKeys;
use crate::primary::Primary;
use crate::queue::Operator;
use crate::service::failure::Failure;
use crate::service::settings::Settings;

const ADD_FEATURE_HINT: &str = "add the feature `service` to postrider in your Cargo.toml";

pub(crate) struct PagesPlan;

impl PagesPlan {
    /// Only warns, because a host may share its variables with a `postrider serve` that has the pages.
    pub(crate) fn new(settings: &Settings, _: Option<&Operator>, _: Option<&SigningKeys>) -> Result<Self, Failure> {
        let missing = [
            (settings.admin_page && settings.admin_credentials.is_some(), "--admin-credentials", "the admin page"),
            (
                settings.admin_page && settings.admin_accounts.is_some(),
                settings.admin_accounts_name(),
                "the admin page",
            ),
            (settings.ssf, "--ssf", "the route at which receivers poll for security events"),
            (settings.ssf_management.is_some(), "--ssf-management", "the routes at which receivers manage streams"),
        ];
        for (_, flag, routes) in missing.into_iter().filter(|(is_set, ..)| *is_set) {
            let flag = settings.naming.rewrite_flags(flag);
            tracing::warn!(next = ADD_FEATURE_HINT, "{flag} is set, but this program was built without {routes}");
        }
        Ok(Self)
    }

    pub(crate) fn open(
        self,
        _: &Settings,
        _: &Primary,
        _: &Arc<ActionConfig>,
    ) -> Result<impl FnOnce(&Subsystem) -> Routers + use<>, Failure> {
        Ok(|_: &Subsystem| Routers::default())
    }
}
