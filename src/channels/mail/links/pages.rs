//! Builds the links in e-mails to the host's pages.

use std::fmt;

use url::{Host, Url};

use crate::identity::directory::ids::{NotificationId, RecoveryId};
use crate::identity::link_keys::LinkToken;

/// The longest link with its token or id, in octets. It fits in a header line of 998 octets (RFC 5322 2.1.1).
const MAX_URL_BYTES: usize = 900;

/// Samples with the length of every token and every id.
const TOKEN_SAMPLE: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
const ID_SAMPLE: &str = "00000000-0000-7000-8000-000000000000";

const VERIFICATION_PATH: &str = "/email/verify/{token}";
const RECOVERY_PATH: &str = "/recover/{token}";
const NOTIFICATION_PATH: &str = "/notifications/{id}";
const UNDO_PATH: &str = "/recoveries/{id}/undo";
const UNSUBSCRIBE_PATH: &str = "/unsubscribe/{token}";

/// A page whose path a host can set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Page {
    /// Verifies an address. The path contains `{token}`.
    Verification,
    /// Recovers an account. The path contains `{token}`.
    Recovery,
    /// Shows a notification. The path contains `{id}`.
    Notification,
    /// Undoes a recovery. The path contains `{id}`.
    Undo,
    /// Lists alerts. The path has no placeholder. Without a path, e-mails do not link to this page.
    Alerts,
    /// Ends a subscription with one click. The path contains `{token}`.
    Unsubscribe,
}

impl Page {
    const fn placeholder(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Verification | Self::Recovery | Self::Unsubscribe => Some(("{token}", TOKEN_SAMPLE)),
            Self::Notification | Self::Undo => Some(("{id}", ID_SAMPLE)),
            Self::Alerts => None,
        }
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Verification => "verification",
            Self::Recovery => "recovery",
            Self::Notification => "notification",
            Self::Undo => "undo",
            Self::Alerts => "alerts",
            Self::Unsubscribe => "unsubscribe",
        })
    }
}

/// The reason that a base or a path cannot be used for links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PagesError {
    /// The base is not an absolute URL.
    #[error("the base URL of the pages is not absolute")]
    NotAbsolute,
    /// The base is neither https, nor http to the local machine.
    #[error("the base URL of the pages must begin with https:// (http:// is allowed only for localhost)")]
    Scheme,
    /// The base has a user, a query or a fragment.
    #[error("the base URL of the pages must not have a user, a query or a fragment")]
    MoreThanAPath,
    /// The base has a comma or another character that would end a link in a header (RFC 2369 2).
    #[error("the base URL of the pages contains a character that is not allowed in a link")]
    BaseCharacter,
    /// The path does not begin with a slash.
    #[error("the path of the {0} page must begin with /")]
    NoSlash(
        /// The page that the path is for.
        Page,
    ),
    /// The path lacks its placeholder, has it twice or has another one.
    #[error("the path of the {page} page must contain {}", describe_required_placeholder(*placeholder))]
    Placeholder {
        /// The page that the path is for.
        page: Page,
        /// The placeholder that the path needs.
        placeholder: Option<&'static str>,
    },
    /// The path has a comma, a step such as `..`, or a character that a URL must encode.
    #[error("the path of the {0} page contains a character that is not allowed in a link")]
    PathCharacter(
        /// The page that the path is for.
        Page,
    ),
    /// The placeholder is in the fragment. A browser never sends the fragment, so a mail system's POST would lack the
    /// token.
    #[error("the path of the unsubscribe page must not have a fragment, because a one-click POST does not send it")]
    Fragment,
    /// The link with its token or id is over 900 octets.
    #[error("links to the {0} page would be longer than 900 bytes")]
    TooLong(
        /// The page that the path is for.
        Page,
    ),
}

fn describe_required_placeholder(placeholder: Option<&str>) -> String {
    placeholder.map_or_else(|| "no braces".to_owned(), |name| format!("{name} once, and no other braces"))
}

/// The addresses of the host's pages. A host can set each path. The defaults are:
///
/// | page | path |
/// | --- | --- |
/// | verification | `/email/verify/{token}` |
/// | recovery | `/recover/{token}` |
/// | notification | `/notifications/{id}` |
/// | undo | `/recoveries/{id}/undo` |
/// | alerts | none |
/// | unsubscribe | `/unsubscribe/{token}` |
///
/// The token is in the path, so pages work without JavaScript, and mail systems that add to a link's query do not
/// damage it. The token therefore also appears in the host's access log and in the `Referer` header. Answer these pages
/// with `Referrer-Policy: no-referrer` and keep their paths out of logs. Change data only on POST, because mail
/// scanners follow every link. If your pages use JavaScript, you may prefer `/email/verify#token={token}`.
///
/// ```
/// use postrider::channels::mail::links::{Page, Pages};
///
/// let pages = Pages::new("https://id.example/account")?.with_path(Page::Alerts, "/inbox?tab=alerts")?;
/// assert_eq!(pages.home(), "https://id.example/account");
/// assert_eq!(pages.alerts().as_deref(), Some("https://id.example/account/inbox?tab=alerts"));
/// # Ok::<(), postrider::channels::mail::links::PagesError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pages {
    home: String,
    verification: String,
    recovery: String,
    notification: String,
    undo: String,
    alerts: Option<String>,
    unsubscribe: String,
}

impl Pages {
    /// Builds links to pages below `base`, at the default paths.
    ///
    /// # Errors
    /// The base is not an https URL without user, query and fragment. `http` is accepted for localhost and loopback
    /// addresses.
    pub fn new(base: &str) -> Result<Self, PagesError> {
        let url = Url::parse(base).map_err(|_| PagesError::NotAbsolute)?;
        let is_loopback = match url.host() {
            Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            None => return Err(PagesError::NotAbsolute),
        };
        if url.scheme() != "https" && !(url.scheme() == "http" && is_loopback) {
            return Err(PagesError::Scheme);
        }

        let has_credentials = !url.username().is_empty() || url.password().is_some();
        if has_credentials || url.query().is_some() || url.fragment().is_some() {
            return Err(PagesError::MoreThanAPath);
        }
        let home = url.as_str();
        if !home.bytes().all(is_allowed_in_link) {
            return Err(PagesError::BaseCharacter);
        }

        let page_template = |page, path| build_url_template(home, page, path);
        Ok(Self {
            verification: page_template(Page::Verification, VERIFICATION_PATH)?,
            recovery: page_template(Page::Recovery, RECOVERY_PATH)?,
            notification: page_template(Page::Notification, NOTIFICATION_PATH)?,
            undo: page_template(Page::Undo, UNDO_PATH)?,
            alerts: None,
            unsubscribe: page_template(Page::Unsubscribe, UNSUBSCRIBE_PATH)?,
            home: home.to_owned(),
        })
    }

    /// Pages whose links are only paths, for a process that records notices and does not know the base URL.
    #[cfg(feature = "embed")]
    pub(crate) fn without_base() -> Self {
        Self {
            home: String::new(),
            verification: VERIFICATION_PATH.to_owned(),
            recovery: RECOVERY_PATH.to_owned(),
            notification: NOTIFICATION_PATH.to_owned(),
            undo: UNDO_PATH.to_owned(),
            alerts: None,
            unsubscribe: UNSUBSCRIBE_PATH.to_owned(),
        }
    }

    /// Sets the path of a page below the base. The path begins with `/` and contains the page's placeholder once.
    ///
    /// # Errors
    /// The path cannot be used for links.
    pub fn with_path(mut self, page: Page, path: &str) -> Result<Self, PagesError> {
        if !path.starts_with('/') {
            return Err(PagesError::NoSlash(page));
        }
        let template = build_url_template(&self.home, page, path)?;
        match page {
            Page::Verification => self.verification = template,
            Page::Recovery => self.recovery = template,
            Page::Notification => self.notification = template,
            Page::Undo => self.undo = template,
            Page::Alerts => self.alerts = Some(template),
            Page::Unsubscribe => self.unsubscribe = template,
        }
        Ok(self)
    }

    /// Returns the link to the host's home page.
    pub fn home(&self) -> String {
        self.home.clone()
    }

    /// Returns the link that verifies an address.
    pub fn verification(&self, token: &LinkToken) -> String {
        self.verification.replace("{token}", token.as_str())
    }

    /// Returns the link that recovers an account.
    pub fn recovery(&self, token: &LinkToken) -> String {
        self.recovery.replace("{token}", token.as_str())
    }

    /// Returns the link that shows a notification.
    pub fn notification(&self, notification: NotificationId) -> String {
        self.notification.replace("{id}", &notification.to_string())
    }

    /// Returns the link that undoes a recovery.
    pub fn undo(&self, recovery: RecoveryId) -> String {
        self.undo.replace("{id}", &recovery.to_string())
    }

    /// Returns the link to the list of alerts, or `None` if the host has no such page.
    pub fn alerts(&self) -> Option<String> {
        self.alerts.clone()
    }

    /// Returns the link that ends a subscription with one click (RFC 8058). `token` comes from
    /// [`LinkKeys::unsubscribe_token`](super::LinkKeys::unsubscribe_token).
    pub fn unsubscribe(&self, token: &str) -> String {
        self.unsubscribe.replace("{token}", token)
    }
}

/// Joins `home` and `path`. The template must give a valid URL with any token or id, without further encoding.
fn build_url_template(home: &str, page: Page, path: &str) -> Result<String, PagesError> {
    let template = format!("{}{path}", home.trim_end_matches('/'));
    let (link, placeholder) = match page.placeholder() {
        Some((placeholder, sample)) => (template.replacen(placeholder, sample, 1), Some(placeholder)),
        None => (template.clone(), None),
    };
    if link.contains(['{', '}']) || (placeholder.is_some() && link == template) {
        return Err(PagesError::Placeholder { page, placeholder });
    }
    if page == Page::Unsubscribe && link.contains('#') {
        return Err(PagesError::Fragment);
    }
    let is_canonical = Url::parse(&link).is_ok_and(|url| url.as_str() == link);
    if !is_canonical || !link.bytes().all(is_allowed_in_link) {
        return Err(PagesError::PathCharacter(page));
    }
    if link.len() > MAX_URL_BYTES { Err(PagesError::TooLong(page)) } else { Ok(template) }
}

/// Accepts the characters of a URI (RFC 3986 2) except the comma, which separates links in List-Unsubscribe (RFC 2369
/// 2).
fn is_allowed_in_link(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~:/?#[]@!$&'()*+;=%".contains(&byte)
}
