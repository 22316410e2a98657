//! The login at a relay: a password, or an access token (XOAUTH2). Either may be in a file, which is read for each
//! login. Postrider can also fetch the token.

use std::path::{Path, PathBuf};

use mail_send::Credentials;
use percent_encoding::percent_decode_str;
use url::Url;

use super::relay::{MAX_CREDENTIAL_BYTES, RelayError};
use crate::keys::secrets::{SecretError, read_line};
use crate::outbound::oauth::ClientOptions;

/// The parameters of a URL that name a file with the login.
const PASSWORD_FILE_PARAMETER: &str = "password-file";
const TOKEN_FILE_PARAMETER: &str = "token-file";

#[derive(Clone, PartialEq, Eq)]
pub(super) enum RelayLogin {
    /// User and password, as the URL has them.
    Password(Credentials<String>),
    /// A user, and the file with the password.
    PasswordFile(String, PathBuf),
    /// A user, and the file with an access token. Another program renews it.
    TokenFile(String, PathBuf),
    /// A user, and the OAuth client that gets access tokens for that user.
    OAuthClient { user: String, options: Box<ClientOptions>, secret: ClientSecret },
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum ClientSecret {
    Given(String),
    File(PathBuf),
}

impl RelayLogin {
    /// Reads the login of a relay's URL: user and password, or a user and `?password-file=PATH` or `?token-file=PATH`.
    pub(super) fn from_url(url: &Url) -> Result<Option<Self>, RelayError> {
        let file = url.query().map(parse_file_parameter).transpose()?;
        match (url.username(), url.password(), file) {
            ("", None, None) => Ok(None),
            (user, Some(password), None) => {
                let username = decode_url_part(user)?;
                let secret = decode_url_part(password)?;
                let fits = username.len() + secret.len() <= MAX_CREDENTIAL_BYTES;
                let login = Self::Password(Credentials::Plain { username, secret });
                if fits { Ok(Some(login)) } else { Err(RelayError::Credentials) }
            }
            (user, None, Some((TOKEN_FILE_PARAMETER, file))) => Ok(Some(Self::TokenFile(decode_url_part(user)?, file))),
            (user, None, Some((_, file))) => Ok(Some(Self::PasswordFile(decode_url_part(user)?, file))),
            _ => Err(RelayError::Credentials),
        }
    }

    /// Reads a login that has a client secret in the password's place.
    pub(super) fn from_url_with_client(url: &Url, options: ClientOptions) -> Result<Self, RelayError> {
        let (user, secret) = match Self::from_url(url)? {
            Some(Self::Password(Credentials::Plain { username, secret })) => (username, ClientSecret::Given(secret)),
            Some(Self::PasswordFile(user, file)) => (user, ClientSecret::File(file)),
            _ => return Err(RelayError::Credentials),
        };
        Ok(Self::OAuthClient { user, options: Box::new(options), secret })
    }

    /// The credentials as they are now.
    ///
    /// # Errors
    /// The file cannot be read, or does not hold one line that fits.
    pub(super) fn read_credentials(&self) -> Result<Credentials<String>, SecretError> {
        match self {
            Self::Password(credentials) => Ok(credentials.clone()),
            Self::PasswordFile(user, file) => {
                let username = user.clone();
                let secret = read_line(file)?;
                let fits = username.len() + secret.len() <= MAX_CREDENTIAL_BYTES;
                if fits { Ok(Credentials::Plain { username, secret }) } else { Err(SecretError::Unfit) }
            }
            Self::TokenFile(user, file) => {
                Ok(Credentials::XOauth2 { username: user.clone(), secret: read_line(file)? })
            }
            // A relay must never get the client secret.
            Self::OAuthClient { .. } => Err(SecretError::NotConfigured),
        }
    }

    /// The file that holds the password or the token.
    pub(super) fn secret_file(&self) -> Option<&Path> {
        match self {
            Self::Password(_) | Self::OAuthClient { .. } => None,
            Self::PasswordFile(_, file) | Self::TokenFile(_, file) => Some(file),
        }
    }
}

fn parse_file_parameter(query: &str) -> Result<(&'static str, PathBuf), RelayError> {
    let (name, path) = query.split_once('=').ok_or(RelayError::Trailing)?;
    let name = [PASSWORD_FILE_PARAMETER, TOKEN_FILE_PARAMETER]
        .into_iter()
        .find(|known| *known == name)
        .ok_or(RelayError::Trailing)?;
    if path.contains('&') { Err(RelayError::Trailing) } else { Ok((name, decode_url_part(path)?.into())) }
}

/// A part of the URL without its percent-encoding.
fn decode_url_part(part: &str) -> Result<String, RelayError> {
    let text = percent_decode_str(part).decode_utf8().map_err(|_| RelayError::Credentials)?;
    let usable = !text.is_empty() && !text.chars().any(char::is_control);
    if usable { Ok(text.into_owned()) } else { Err(RelayError::Credentials) }
}
