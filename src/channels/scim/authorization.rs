//! Provides the Authorization header of a destination: a secret as it is, or for `oauth:NAME` a fetched access token.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};

use postrider_actors::Reason;
use tokio::time::Instant;

use crate::keys::secrets::{SecretError, SecretRef, SecretText, Secrets};
use crate::model::mutex::IgnorePoison;
use crate::model::query_options::{OptionError, QueryOptions};
use crate::model::quotes::unquote;
use crate::outbound::header::HeaderValue;
use crate::outbound::oauth::{
    self, AccessToken, ClientAuthentication, ClientOptions, IssuedToken, TokenError, TokenSource,
};
use crate::outbound::{Destination, HttpsClient, MAX_BODY_BYTES, Method};

const EXAMPLE_LINE: &str = "token-url=https://ISSUER/PATH&client-id=ID&scope=SCOPE&client-secret=SECRET";

pub(crate) enum Authorization {
    Header(HeaderValue),
    OAuth(Arc<OAuthClient>),
}

pub(crate) struct OAuthClient {
    tokens: TokenSource,
    secret: String,
}

/// Keeps the token of each `oauth:NAME` between attempts, until its line changes.
#[derive(Default)]
pub(crate) struct OAuthClients(Mutex<HashMap<SecretRef, Arc<OAuthClient>>>);

impl OAuthClients {
    /// Reads the secret as it is now.
    pub(crate) fn resolve(&self, secrets: &dyn Secrets, reference: &SecretRef) -> Result<Authorization, SecretError> {
        // A host's own store may already give the kind `oauth` a meaning.
        let line = match (secrets.resolve(reference), reference.parts()) {
            (Err(SecretError::NotConfigured), ("oauth", name)) => read_client_line(secrets, name)?,
            (resolved, _) => return resolved?.authorization_header().map(Authorization::Header),
        };
        let read = Arc::new(OAuthClient::parse(&line).map_err(|error| {
            let message = format!("{error}; write one line such as {EXAMPLE_LINE}");
            SecretError::Unreadable(io::Error::new(io::ErrorKind::InvalidData, message))
        })?);
        let mut clients = self.0.locked();
        let kept = clients.entry(reference.clone()).or_insert_with(|| Arc::clone(&read));
        if kept.tokens.options != read.tokens.options || kept.secret != read.secret {
            *kept = read;
        }
        Ok(Authorization::OAuth(Arc::clone(kept)))
    }
}

/// Reads `file:NAME`, or `env:NAME` if there is no such file.
fn read_client_line(secrets: &dyn Secrets, name: &str) -> Result<SecretText, SecretError> {
    for kind in ["file", "env"] {
        let reference = format!("{kind}:{name}").parse().map_err(|_| SecretError::NotConfigured)?;
        match secrets.resolve(&reference) {
            Err(SecretError::NotConfigured) => {}
            Err(SecretError::Unreadable(error)) if error.kind() == io::ErrorKind::NotFound => {}
            found => return found,
        }
    }
    let message = format!("there is no file {name} in the folder of secrets, and no variable POSTRIDER_SECRET_{name}");
    Err(SecretError::Unreadable(io::Error::new(io::ErrorKind::NotFound, message)))
}

impl Authorization {
    /// The header for one request, and its token if it has a fetched one.
    pub(super) async fn header(&self, https: &HttpsClient) -> Result<(HeaderValue, Option<AccessToken>), TokenError> {
        let client = match self {
            Self::Header(header) => return Ok((header.clone(), None)),
            Self::OAuth(client) => client,
        };
        // This is half of an attempt's time. The destination gets the other half.
        let deadline = Instant::now() + https.total_timeout() * 4 / 10;
        let token = client.tokens.get(deadline, |authentication| Box::pin(client.fetch(https, authentication))).await?;
        let mut header =
            HeaderValue::try_from(format!("Bearer {}", token.text)).map_err(|_| TokenError::Unavailable)?;
        header.set_sensitive(true);
        Ok((header, Some(token)))
    }

    /// A token keeps the permissions that it was issued with, so a new one may end a 403 (RFC 6750 3.1). But a 403 may
    /// also be about one resource, so the old token is not discarded.
    pub(super) fn note_forbidden(&self) {
        if let Self::OAuth(client) = self {
            client.tokens.renew_early();
        }
    }

    /// Notes that the destination has refused this token.
    pub(super) fn forget(&self, refused: &AccessToken) {
        if let Self::OAuth(client) = self {
            client.tokens.forget(refused);
        }
    }
}

impl OAuthClient {
    fn parse(line: &SecretText) -> Result<Self, OptionError> {
        let mut options = QueryOptions::new(Some(unquote(&line.to_text())));
        let client = ClientOptions::take_from(&mut options)?.ok_or(OptionError::Missing("token-url"))?;
        let secret = options.take("client-secret")?.ok_or(OptionError::Missing("client-secret"))?;
        if options.into_rest().is_some() {
            return Err(OptionError::Unknown);
        }
        Ok(Self { tokens: TokenSource::new(client), secret })
    }

    /// The destination's owner names the issuer, so its address is checked as the destination's is.
    async fn fetch(&self, https: &HttpsClient, authentication: ClientAuthentication) -> Result<IssuedToken, Reason> {
        let issuer = Destination::parse_with(self.tokens.options.token_url.as_str(), https.policy())?;
        let (headers, form) = oauth::build_request(&self.tokens.options, &self.secret, authentication)?;
        let reply = https.send_without_log(Method::POST, &issuer, headers, form, https.total_timeout()).await?;
        let status = reply.status.get();
        oauth::read_response(status, reply.body(MAX_BODY_BYTES).await.bytes(), &self.tokens.options, &self.secret)
    }
}
