//! Reads a database URL as libpq does. The URL may hold a password, so a message repeats nothing of it but the name of
//! a parameter.
//!
//! These are the differences from libpq:
//!
//! - Without a host, it uses the port's socket, or TCP to `localhost` if there is none.
//! - It refuses a parameter about security that it cannot honour, such as `channel_binding=require`, and `service`. It
//!   ignores other unsupported parameters and `PGSERVICE`, with a warning. `application_name` is always `postrider`.
//! - `PGPORT` applies to every host without a port. `PGHOST` does not apply beside a `hostaddr` in the URL, nor
//!   `PGHOSTADDR` beside a socket's folder in the URL.
//! - `+` means a space in every parameter except `password`. An `@` in a database's name must be written as `%40`.
//! - It trusts the public certificate authorities in addition to `sslrootcert`. So `verify-ca` checks the server's name
//!   too, like `verify-full`.
//! - It verifies a server's certificate only if that is of X.509 version 3 and does not have `CA:TRUE`.
//! - `target_session_attrs=any` takes no standby, because nothing can be sent from one. Values that ask for a standby
//!   are refused.

mod defaults;
mod error;
mod password_file;
mod security;
mod syntax;
mod tls_files;

use std::fmt;
use std::str::FromStr;

use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use url::form_urlencoded::Serializer;

pub use self::error::UrlError;
use self::error::url_error;
use self::security::TlsSettings;
pub(crate) use self::tls_files::TlsFiles;

/// The query parameters that are passed on to sqlx as they are.
const PASSTHROUGH_PARAMETERS: [&str; 10] = [
    "sslcert",
    "ssl-cert",
    "sslkey",
    "ssl-key",
    "statement-cache-capacity",
    "dbname",
    "user",
    "password",
    "application_name",
    "options",
];

type Parameters = Vec<(String, String)>;

/// A `postgresql://` URL with one host or several. Parsing it also reads libpq's `PG…` variables.
#[derive(Clone)]
pub struct DatabaseUrl {
    /// Never empty.
    hosts: Vec<PgConnectOptions>,
    needs_writable: bool,
    pub(crate) tls_files: TlsFiles,
}

impl DatabaseUrl {
    /// Like [`str::parse`], but `variable` stands in for the environment.
    ///
    /// # Errors
    /// The URL is malformed, or it or a variable demands something that Postrider cannot do.
    #[doc(hidden)]
    pub fn parse_with(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, UrlError> {
        parse(text, variable)
    }

    /// The options of each host, in the order of the URL.
    pub fn hosts(&self) -> &[PgConnectOptions] {
        &self.hosts
    }

    /// Whether `target_session_attrs` is `read-write`, which also rules out a primary that is read-only by default.
    pub(super) const fn needs_writable(&self) -> bool {
        self.needs_writable
    }

    pub(super) fn needs_primary_check(&self) -> bool {
        self.hosts.len() > 1 || self.needs_writable
    }
}

impl FromStr for DatabaseUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        parse(text, |name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }
}

impl From<PgConnectOptions> for DatabaseUrl {
    fn from(options: PgConnectOptions) -> Self {
        Self { hosts: vec![options], needs_writable: false, tls_files: TlsFiles::default() }
    }
}

/// The options have the password, so this shows only the addresses.
impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.hosts.iter().map(format_address)).finish()
    }
}

pub(super) fn format_address(options: &PgConnectOptions) -> String {
    format!("{}:{}", dialled_host(options), options.get_port())
}

/// Where a connection goes: the socket's folder, the `hostaddr`, or else the host.
pub(crate) fn dialled_host(options: &PgConnectOptions) -> String {
    if let Some(socket) = options.get_socket() {
        return socket.display().to_string();
    }

    // sqlx shows the `hostaddr` only in a URL, and panics if the user or the host does not fit into one.
    let url = options.clone().username("user").host("host").to_url_lossy();
    let address = url.query_pairs().find(|(key, _)| key == "hostaddr");
    address.map_or_else(|| options.get_host().to_owned(), |(_, address)| address.into_owned())
}

fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<DatabaseUrl, UrlError> {
    let mut parameters = syntax::parse_parameters(text)?;
    let session_attrs = last_value(&parameters, "target_session_attrs").map(str::to_owned);
    let session_attrs = session_attrs.or_else(|| variable("PGTARGETSESSIONATTRS"));
    let needs_writable = session_attrs.is_some_and(|value| value.eq_ignore_ascii_case("read-write"));
    let security = TlsSettings::take_from(&mut parameters, &variable)?;
    if security.verifies_only_ca() {
        tracing::warn!(
            "the database's name is not checked, so any public certificate passes; use sslmode=verify-full if the \
             server's certificate has the host's name, or else your provider's proxy"
        );
    }
    if variable("PGSERVICE").is_some() {
        tracing::warn!("ignoring PGSERVICE; write the service's host, user and database into the database URL");
    }

    let from_url = |name: &str| last_value(&parameters, name).filter(|list| !list.is_empty()).map(str::to_owned);
    let (names, addresses) = match (from_url("host"), from_url("hostaddr")) {
        (None, None) => (variable("PGHOST"), variable("PGHOSTADDR")),
        both => both,
    };
    let ports = from_url("port").or_else(|| variable("PGPORT"));
    let lists = [names, addresses, ports].map(Option::unwrap_or_default);

    parameters.retain(|(key, _)| {
        let is_passed_on = PASSTHROUGH_PARAMETERS.contains(&key.as_str()) || key.starts_with("options[");
        if !is_passed_on && !matches!(key.as_str(), "host" | "hostaddr" | "port") {
            tracing::warn!(parameter = %key, "ignoring an unknown parameter of the database URL");
        }
        is_passed_on
    });
    defaults::add_user_and_database(&mut parameters);

    let [names, addresses, ports] = lists.each_ref().map(|list| list.split(',').collect::<Vec<_>>());
    let host_count = names.len().max(addresses.len()).max(ports.len());
    let host_options = |index: usize| {
        let [Some(&name), Some(&address), Some(&port)] =
            [&names, &addresses, &ports].map(|list| entry_for_host(list, index, host_count))
        else {
            return Err(malformed_url_error("has lists of hosts and ports that differ in length"));
        };
        let has_no_host = name.is_empty() && address.is_empty();
        let name = if has_no_host { defaults::LOCALHOST } else { name };
        // sqlx connects to the address, and checks the certificate for the host. But it would prefer a socket.
        let is_named = !name.is_empty() && !name.starts_with('/');
        let host = if is_named || address.is_empty() { name } else { address };
        let host_and_port = [("host", host), ("hostaddr", address), ("port", port)];

        // sqlx reads the password file only when it parses a URL.
        let mut query = Serializer::new(String::new());
        query.extend_pairs(&parameters).extend_pairs(host_and_port.into_iter().filter(|(_, value)| !value.is_empty()));
        let options = format!("postgresql:///?{}", query.finish()).parse::<PgConnectOptions>();
        let mut options = options.map_err(|error| malformed_url_error("cannot be used").with_source(error))?;
        let name_or_address = if name.is_empty() { address } else { name };
        options = password_file::add_password(options, name_or_address, &parameters);

        if has_no_host && let Some(folder) = defaults::find_socket_folder(&options) {
            options = options.socket(folder);
        }
        security.apply(options)
    };

    let hosts = (0..host_count).map(host_options).collect::<Result<Vec<_>, UrlError>>()?;
    let tls_files = TlsFiles::new(&hosts, security.roots_file(), &parameters, variable);
    Ok(DatabaseUrl { hosts, needs_writable, tls_files })
}

fn malformed_url_error(why: &str) -> UrlError {
    url_error(why)
        .with_advice("write it as postgresql://user:password@host:5432/database, special characters percent-encoded")
}

/// The entry for one of `count` hosts. A single entry is for all of them.
fn entry_for_host<T>(list: &[T], index: usize, count: usize) -> Option<&T> {
    if list.len() == 1 { list.first() } else { list.get(index).filter(|_| list.len() == count) }
}

fn last_value<'a>(parameters: &'a Parameters, name: &str) -> Option<&'a str> {
    parameters.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<PgConnectOptions>, UrlError> {
        super::parse(text, |_| None).map(|url| url.hosts)
    }

    /// The mode that a query and a variable lead to, or the refusal.
    fn ssl_mode_or_error(query: &str, (name, value): (&str, &str)) -> String {
        let variable = |asked: &str| (asked == name && !value.is_empty()).then(|| value.to_owned());
        match super::parse(&format!("postgresql://db.example/app?{query}"), variable) {
            Ok(url) => format!("{:?}", url.hosts[0].get_ssl_mode()),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_parameter_about_security_is_obeyed_or_refused_by_its_name() {
        for (query, expected) in [
            ("", "Prefer"),
            ("ssl=true", "Require"),
            ("requiressl=1", "Require"),
            ("sslmode=verify-full&ssl=true", "VerifyFull"),
            ("sslmode=require&sslrootcert=ca.pem", "VerifyCa"),
            ("sslmode=require&sslrootcert=", "Require"),
            ("sslmode=verify-ca&sslrootcert=ca.pem", "VerifyFull"),
            ("sslrootcert=system", "VerifyFull"),
            ("channel_binding=prefer&gssencmode=disable&ssl_min_protocol_version=TLSv1.2&sslcrl=", "Prefer"),
            ("sslrootcert=system&sslmode=require", "weak sslmode"),
            ("sslmode=verify-full&hostaddr=127.0.0.1", "VerifyFull"),
            ("sslmode=no-verify", "sslmode=require&uselibpqcompat=true"),
            ("sslmode=require&uselibpqcompat=true", "Require"),
            ("sslmode=hunter2", "unknown sslmode"),
            ("ssl=hunter2", "parameter ssl,"),
            ("sslMode=require", "parameter sslMode,"),
            ("channel_binding=require", "sets channel_binding"),
            ("gssencmode=require", "sets gssencmode"),
            ("require_auth=scram-sha-256", "sets require_auth"),
            ("requirepeer=postgres", "sets requirepeer"),
            ("sslcrl=revoked.pem", "sets sslcrl"),
            ("sslpassword=hunter2", "sets sslpassword"),
            ("ssl_min_protocol_version=TLSv1.3", "sets ssl_min_protocol_version"),
            ("target_session_attrs=standby", "sets target_session_attrs"),
        ] {
            let found = ssl_mode_or_error(query, ("", ""));
            assert!(found.contains(expected) && !found.contains("hunter2"), "{query}: {found}");
        }
        let without_host =
            parse("postgresql:/app?application_name=https://a,b&sslmode=require").ok().unwrap_or_default();
        assert_eq!(Vec::from_iter(without_host.iter().map(|host| format!("{:?}", host.get_ssl_mode()))), ["Require"]);
        assert_eq!(ssl_mode_or_error("", ("PGREQUIRESSL", "1")), "Require");
        assert_eq!(ssl_mode_or_error("sslmode=disable", ("PGSSLMODE", "require")), "Disable");
        assert!(ssl_mode_or_error("", ("PGSSLMODE", "verify_full")).contains("unknown sslmode"));
        assert!(ssl_mode_or_error("", ("PGCHANNELBINDING", "require")).contains("PGCHANNELBINDING"));
    }

    #[test]
    fn hosts_are_listed_before_the_path_or_in_parameters() {
        let hosts = |url: &str| parse(url).ok().map(|hosts| Vec::from_iter(hosts.iter().map(format_address)).join(" "));
        for (url, expected) in [
            ("postgresql://app:a,b@one:1,two:2/app?target_session_attrs=read-write", Some("one:1 two:2")),
            ("postgresql:///app?host=one,two&port=1,2", Some("one:1 two:2")),
            ("postgresql://[::1]:1,two:2/app", Some("::1:1 two:2")),
            ("postgresql://one:1?user=a@b", Some("one:1")),
            ("postgresql://[::1/app", None),
            ("postgresql://one,two/app?port=7", Some("one:7 two:7")),
            ("postgresql:///app?hostaddr=127.0.0.1&host=one&port=1", Some("127.0.0.1:1")),
            ("postgresql:///app?hostaddr=127.0.0.1&host=/run/db&port=1", Some("127.0.0.1:1")),
            ("postgresql://one:1,two:2/app?hostaddr=::1,&user=a/b", Some("::1:1 two:2")),
            ("postgresql:///app?host=one,two,three&port=1,2", None),
        ] {
            assert_eq!(hosts(url).as_deref(), expected, "{url}");
        }
    }

    #[test]
    fn a_plus_between_options_is_still_a_space() {
        let hosts = parse("postgresql://one/app?options=-c+jit%3Doff").ok().unwrap_or_default();
        assert!(hosts[0].get_options().is_some_and(|options| options.ends_with("-c jit=off")));
    }

    #[test]
    fn a_plus_in_a_parameter_is_a_space_unless_it_is_encoded() {
        let hosts = parse("postgresql://one?user=a+b%2Bc&dbname=my+app").ok().unwrap_or_default();
        assert_eq!((hosts[0].get_username(), hosts[0].get_database()), ("a b+c", Some("my app")));
    }

    #[test]
    fn read_write_is_demanded_by_the_url_or_else_by_the_variable() {
        let demands = |query: &str, value: &str| {
            let variable = |name: &str| (name == "PGTARGETSESSIONATTRS").then(|| value.to_owned());
            super::parse(&format!("postgresql://one/app?{query}"), variable).is_ok_and(|url| url.needs_writable)
        };
        assert!(demands("target_session_attrs=read-write", "any") && demands("", "read-write"));
        assert!(!demands("target_session_attrs=primary", "read-write") && !demands("", "any"));
    }

    #[test]
    fn a_password_that_is_not_encoded_is_refused_before_any_look_up_and_never_shown() {
        for password in ["p@ss#word", "12/word", "12/a?b=c#word", "p%zz/word"] {
            let refused = parse(&format!("postgresql://app:{password}@localhost/x")).err();
            let text = refused.map(|error| format!("{error} {error:?}")).unwrap_or_default();
            assert!(text.contains("%23") || text.contains("percent-encoded"), "{text}");
            assert!(!text.contains("word") || text.contains("password") && !text.contains(password), "{text}");
        }
        for url in ["postgresql://app:p%40ss%23w@localhost/x", "postgres:///x?host=/run/db&user=a%40b"] {
            assert!(parse(url).is_ok(), "{url}");
        }
    }
}
