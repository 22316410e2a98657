//! The options in a relay's URL that belong neither to one provider nor to a file with the login.

use url::Url;

use super::configured_rate::ConfiguredRate;
use crate::model::query_options::{OptionError, QueryOptions};
use crate::outbound::oauth::ClientOptions;

/// All options beside a file, including those of providers.
const OPTION_NAMES: [&str; 8] =
    ["bulk", "per-second", "per-minute", "token-url", "client-id", "scope", "region", "bulk-stream"];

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
        let mut options = QueryOptions::new(url.query().map(separate_appended_options).as_deref());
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

/// Reads `password-file=PATH?bulk=only` as two options. The path would otherwise swallow the second.
///
/// Any other `?` or `;` stays in the path, because a file's name may have one.
fn separate_appended_options(query: &str) -> String {
    let separate = |pair: &str| {
        let mut pair = pair.to_owned();
        if pair.starts_with("password-file=") || pair.starts_with("token-file=") {
            for name in OPTION_NAMES {
                for separator in ['?', ';'] {
                    pair = pair.replace(&format!("{separator}{name}="), &format!("&{name}="));
                }
            }
        }
        pair
    };
    query.split('&').map(separate).collect::<Vec<_>>().join("&")
}

/// Names the option for which a URL is refused. `RelayError` is released, and has no place for that.
#[cfg(feature = "embed")]
pub(crate) fn find_option_error(url: &str) -> Option<OptionError> {
    RelayOptions::take_from_url(&mut Url::parse(url).ok()?).err()
}
