//! The options in a relay's URL that belong neither to one provider nor to a file with the login.

use url::Url;

use crate::model::query_options::{OptionError, QueryOptions};
use crate::outbound::oauth::ClientOptions;

pub(super) struct RelayOptions {
    pub(super) client: Option<ClientOptions>,
}

impl RelayOptions {
    /// Removes these options from the URL, and leaves the others.
    pub(super) fn take_from_url(url: &mut Url) -> Result<Self, OptionError> {
        let mut options = QueryOptions::new(url.query());
        let client = ClientOptions::take_from(&mut options)?;
        url.set_query(options.into_rest().as_deref());
        Ok(Self { client })
    }
}

/// Names the option for which a URL is refused. `RelayError` is released, and has no place for that.
#[cfg(feature = "embed")]
pub(crate) fn find_option_error(url: &str) -> Option<OptionError> {
    RelayOptions::take_from_url(&mut Url::parse(url).ok()?).err()
}
