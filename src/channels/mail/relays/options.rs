//! The options in a relay's URL that belong neither to one provider nor to a file with the login.

use url::Url;

use super::configured_rate::ConfiguredRate;
use crate::model::query_options::{OptionError, QueryOptions};
use crate::outbound::oauth::ClientOptions;

pub(super) struct RelayOptions {
    pub(super) client: Option<ClientOptions>,
    pub(super) rate: ConfiguredRate,
    pub(super) bulk: Option<BulkOption>,
}

/// The value of `bulk=`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BulkOption {
    Only,
    Also,
}

impl RelayOptions {
    /// Removes these options from the URL, and leaves the others.
    pub(super) fn take_from_url(url: &mut Url) -> Result<Self, OptionError> {
        let mut options = QueryOptions::new(url.query());
        let client = ClientOptions::take_from(&mut options)?;
        let mut take_rate = |name| options.take_with(name, "a whole number above 0", |value| value.parse().ok());
        let rate = ConfiguredRate { per_second: take_rate("per-second")?, per_minute: take_rate("per-minute")? };
        let bulk = options.take_with("bulk", "`only` or `also`", |value| match value {
            "only" => Some(BulkOption::Only),
            "also" => Some(BulkOption::Also),
            _ => None,
        })?;
        url.set_query(options.into_rest().as_deref());
        Ok(Self { client, rate, bulk })
    }
}

/// Names the option for which a URL is refused. `RelayError` is released, and has no place for that.
#[cfg(feature = "embed")]
pub(crate) fn find_option_error(url: &str) -> Option<OptionError> {
    RelayOptions::take_from_url(&mut Url::parse(url).ok()?).err()
}
