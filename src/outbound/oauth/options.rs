//! The settings of an OAuth client, apart from its secret.

use url::Url;

use crate::model::query_options::{OptionError, QueryOptions};

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClientOptions {
    pub(crate) token_url: Url,
    pub(super) client_id: String,
    pub(super) scope: Option<String>,
}

impl ClientOptions {
    /// `None` if there is none of `token-url`, `client-id` and `scope`.
    pub(crate) fn take_from(options: &mut QueryOptions) -> Result<Option<Self>, OptionError> {
        for name in ["token-url", "client-id", "scope"] {
            options.refuse_separators_in(name)?;
        }
        let token_url = options.take_with("token-url", "an https:// URL without a user or a #", parse_token_url)?;
        let client_id = options.take("client-id")?;
        let scope = options.take("scope")?;
        if token_url.is_none() && client_id.is_none() && scope.is_none() {
            return Ok(None);
        }
        Ok(Some(Self {
            token_url: token_url.ok_or(OptionError::Missing("token-url"))?,
            client_id: client_id.ok_or(OptionError::Missing("client-id"))?,
            scope,
        }))
    }
}

/// RFC 6749 3.2 requires TLS, and allows a query but no fragment.
fn parse_token_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    let has_user = !url.username().is_empty() || url.password().is_some();
    (url.scheme() == "https" && !has_user && url.fragment().is_none()).then_some(url)
}
