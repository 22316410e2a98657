//! Explains the mistakes in a relay's URL. Any part of a mistyped URL may be a secret, so no message repeats one.
//!
//! `Relay::parse` alone decides whether a URL is refused. Its kinds of error are released, and too coarse for advice.

use percent_encoding::percent_decode_str;
use url::Url;

use crate::channels::mail::relays::{MAX_CREDENTIAL_BYTES, RelayError, example_url, find_option_error};
use crate::service::failure::{Exit, Failure};

const SMTP_EXAMPLE: &str = "smtps://USER:PASSWORD@HOST, or smtp://USER:PASSWORD@HOST for STARTTLS";
const OAUTH_HINT: &str = "for OAuth, write \
    smtp://ADDRESS:CLIENT_SECRET@HOST?token-url=https://ISSUER/PATH&client-id=ID&scope=SCOPE, in quotes in a shell";
const COMMON_OPTIONS_HINT: &str =
    "any relay takes bulk=only, bulk=also, per-second=N and per-minute=N, as in ?bulk=only&per-second=10";
const FILES_HINT: &str = "for a login in a file, write ?password-file=PATH or ?token-file=PATH";
/// A comma is in the list because it separates URLs.
const PASSWORD_ENCODING_HINT: &str = "if the URL has a password, percent-encode it: / is %2F, ? is %3F, # is %23, \
    @ is %40, a comma is %2C; or put it in a file: smtps://user@host?password-file=PATH";
const KEY_ENCODING_HINT: &str = "in the key, write / as %2F; or leave it out, and add ?password-file=PATH";
const PROVIDERS_HINT: &str = "for a provider's HTTP API, begin with resend://, postmark://, ses:// or mailgun://";
const UNEXPANDED_VARIABLE: &str = "it seems to name a variable that was not expanded";
const DEFAULT_HOST: &str = "its host is `default`, which only Symfony replaces with the provider's host";
const QUOTES: [char; 8] = ['"', '\'', '`', '“', '”', '„', '‘', '’'];

/// A probable mistake in a URL that is accepted.
pub(crate) struct UrlWarning {
    pub(crate) found: String,
    pub(crate) fix: String,
}

/// Names a relay by its position, because its URL may hold a password.
pub(super) fn setting_name(index: usize) -> String {
    format!("--smtp-url (POSTRIDER_SMTP_URLS) number {}", index + 1)
}

pub(super) fn invalid_url_failure(index: usize, url: &str, error: RelayError) -> Failure {
    let cause = describe_stray_text(url).map_or_else(|| describe_wrong_part(url, error), str::to_owned);
    let failure = Failure::new(Exit::Usage, format!("cannot use {}: {cause}", setting_name(index)));
    let has_wrong_option = error == RelayError::Trailing && url.contains('?');
    let failure = if has_wrong_option { failure.advise(COMMON_OPTIONS_HINT) } else { failure };
    if let Some(example) = example_url(url.trim_start_matches(|c: char| !c.is_ascii_alphabetic())) {
        return failure.advise(format!("write {example}")).advise(KEY_ENCODING_HINT);
    }
    if url.starts_with("smtp") && (has_wrong_option || url.contains("token-url=")) {
        let failure = failure.advise(OAUTH_HINT).advise(FILES_HINT);
        return if has_wrong_option { failure } else { failure.advise(PASSWORD_ENCODING_HINT) };
    }
    let failure = failure.advise(format!("write {SMTP_EXAMPLE}")).advise(PASSWORD_ENCODING_HINT);
    if url.starts_with("smtp") { failure } else { failure.advise(PROVIDERS_HINT) }
}

/// These URLs are valid, and may even be meant so. Otherwise they would fail only at the first contact.
pub(crate) fn find_warnings(index: usize, url: &str) -> Vec<UrlWarning> {
    let mut warnings = Vec::new();
    let mut warn = |cause: &str, fix: String| {
        warnings.push(UrlWarning { found: format!("{} may be wrong: {cause}", setting_name(index)), fix });
    };
    if has_default_host(url) {
        warn(DEFAULT_HOST, format!("write {}", example_url(url).unwrap_or(SMTP_EXAMPLE)));
    }
    if names_variable(url) {
        let fix = "write the value itself, or let your shell expand it in double quotes; if the password really \
                   begins like a variable, percent-encode its first character: $ is %24";
        warn(UNEXPANDED_VARIABLE, fix.to_owned());
    }
    warnings
}

fn has_default_host(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.host_str().is_some_and(|host| host.eq_ignore_ascii_case("default")))
}

/// Only a whole part counts, because many passwords contain a `$`.
fn names_variable(url: &str) -> bool {
    let is_variable_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            && (name.contains('_') || !name.contains(|c: char| c.is_ascii_lowercase()))
    };
    url.split([':', '/', '@', '?', '=', '&']).any(|part| {
        ["${", "$(", "{{", "%env("].iter().any(|start| part.starts_with(start))
            || part.strip_prefix('$').is_some_and(is_variable_name)
    })
}

/// Describes text that was copied with the URL, or that stands in its place.
fn describe_stray_text(url: &str) -> Option<&'static str> {
    let is_invisible = |c: char| c.is_control() || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{feff}');
    // The login may contain anything, so most checks look only behind it.
    let after_login = url.rsplit('@').next().unwrap_or(url);
    // The options token-url and scope have URLs as their values.
    let begins_a_url = |(at, _): &(usize, &str)| {
        let before_scheme = url[..*at].trim_end_matches(|c: char| c.is_ascii_alphabetic());
        !before_scheme.ends_with('=') && !before_scheme.ends_with("%20")
    };

    Some(if url.trim().is_empty() {
        "it is empty"
    } else if url.split_once("://").is_some_and(|(scheme, _)| scheme.contains('=')) {
        "it begins with NAME=, which is no part of the value"
    } else if url.starts_with(QUOTES) || url.ends_with(QUOTES) {
        "it begins or ends with a quote, which is no part of a URL"
    } else if names_variable(after_login) {
        UNEXPANDED_VARIABLE
    } else if url.starts_with(['<', '[', '(']) || after_login.contains(['<', '>']) {
        "it has brackets around it, or around a placeholder"
    } else if url.match_indices("://").filter(begins_a_url).count() > 1 {
        "it has more than one ://; separate several URLs with commas only"
    } else if url.contains(" #") {
        "it ends with a comment; move that to a line of its own"
    } else if url.contains(char::is_whitespace) {
        "it contains white space; remove that, or write a space in the password as %20"
    } else if url.contains(is_invisible) {
        "it contains an invisible character; type it again"
    } else if url.contains('@') && after_login.contains([',', ';']) {
        "it has a comma or a semicolon after the host"
    } else {
        return None;
    })
}

fn describe_wrong_part(url: &str, error: RelayError) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return describe_missing_scheme(url).to_owned() };
    let scheme = scheme.to_ascii_lowercase();
    let is_api = example_url(url).is_some();
    if is_api && scheme.contains('+') {
        return "its scheme has a suffix such as +api, as in Symfony".to_owned();
    }
    if !is_api && !["smtps", "smtp", "smtp+plain"].contains(&scheme.as_str()) {
        return format!("its scheme is unknown; {}", RelayError::Scheme);
    }
    if let Some(error) = find_option_error(url) {
        return error.to_string();
    }

    let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
    let cause = match error {
        _ if address.is_empty() || address.starts_with([':', '/']) => "the host is missing",
        _ if is_api && login.is_empty() => "the key or the host is missing, or the @ between them",
        RelayError::Credentials => return describe_wrong_login(&scheme, login, address, is_api),
        RelayError::Port if address.contains("::") && !address.starts_with('[') => {
            "an IPv6 address needs square brackets"
        }
        RelayError::Port if login.is_empty() => {
            "the port is not a number from 1 to 65535, or a password has no @HOST after it; a comma ends the URL"
        }
        RelayError::Port => "the port is not a number from 1 to 65535",
        RelayError::Host if has_default_host(url) => DEFAULT_HOST,
        RelayError::Host if scheme == "ses" && address.starts_with("email-smtp.") => {
            "the host is that of SES's SMTP service, which needs smtps:// and SMTP credentials"
        }
        RelayError::Host if scheme == "ses" => "the host does not name a region of SES's API",
        RelayError::Host | RelayError::Syntax | RelayError::Scheme => {
            "the host is neither a name in ASCII nor an IP address"
        }
        RelayError::Trailing if address.contains('#') => "it has a # after the host",
        RelayError::Trailing if Url::parse(url).is_ok_and(|url| url.path().len() > 1) => "it has a path after the host",
        RelayError::Trailing if address.contains("secret=") => {
            "the secret is no option, but takes the password's place"
        }
        RelayError::Trailing if is_api => "it has an option that is unknown, repeated or invalid",
        RelayError::Trailing => {
            "it has an option that is unknown or repeated; TLS needs none, because the scheme chooses it"
        }
    };
    cause.to_owned()
}

fn describe_missing_scheme(text: &str) -> &'static str {
    let first_word = text.split([':', '/', ';']).next().unwrap_or_default();
    let is_scheme = ["smtps", "smtp", "smtp+plain"].contains(&first_word) || example_url(text).is_some();
    let is_host = text.contains('.') && !text.contains(|c: char| c.is_ascii_uppercase()) || text == "localhost";
    if is_scheme {
        "the scheme is not followed by ://"
    } else if text.starts_with(['/', '.', '~']) {
        "it looks like a file's path, and not like a URL"
    } else if text.contains('@') {
        "it has no scheme, or is the rest of a URL whose password contains a comma"
    } else if is_host || text.contains(':') {
        "it has no scheme"
    } else {
        "it looks like a bare key or name, without a scheme and a host"
    }
}

/// `address` is all that follows the login.
fn describe_wrong_login(scheme: &str, login: &str, address: &str, is_api: bool) -> String {
    let has_token_url = address.contains("token-url=");
    let secret = if is_api {
        "key"
    } else if has_token_url {
        "client secret"
    } else {
        "password"
    };

    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let names_file = address.contains("-file=");
    let decoded_bytes = percent_decode_str(user).count() + percent_decode_str(password).count();
    let is_domain = user.contains('.') && !user.contains(['@', '%']);

    if login.contains(['/', '?', '#']) {
        format!("the user name or the {secret} has a /, ? or # that is not percent-encoded")
    } else if user.is_empty() {
        "the user name is missing".to_owned()
    } else if password.is_empty() && !names_file {
        format!("the {secret} is missing, or the name and the colon before it")
    } else if scheme == "mailgun" && !is_domain {
        "the name before the key is not your sending domain".to_owned()
    } else if is_api && address.contains("token-file=") {
        "token-file is only for SMTP".to_owned()
    } else if is_api && has_token_url {
        "token-url is only for SMTP".to_owned()
    } else if has_token_url && address.contains("token-file=") {
        "it has both token-url and token-file; name a file with the client secret as password-file".to_owned()
    } else if names_file && !password.is_empty() {
        format!("it has both a {secret} and a file")
    } else if address.ends_with("-file=") {
        "the file's path is missing".to_owned()
    } else if decoded_bytes > MAX_CREDENTIAL_BYTES {
        format!("the user name and the {secret} have more than {MAX_CREDENTIAL_BYTES} bytes together")
    } else {
        "a % in the login encodes a control character or invalid UTF-8; write % itself as %25".to_owned()
    }
}
