//! Takes a database URL apart into libpq's parameters.
//!
//! These URLs are not those of the web, so the crate `url` cannot read them: they have several hosts or none, no
//! fragment, and `+` stands for itself.

use percent_encoding::percent_decode_str;

use super::{Parameters, UrlError, malformed_url_error};

/// Returns the parameters in the order of the URL. If one occurs twice, the last counts.
pub(super) fn parse_parameters(text: &str) -> Result<Parameters, UrlError> {
    let (scheme, rest) = text.trim().split_once(':').ok_or_else(|| malformed_url_error("is not a URL"))?;
    if !["postgresql", "postgres"].iter().any(|accepted| scheme.eq_ignore_ascii_case(accepted)) {
        return Err(malformed_url_error("is not a postgresql:// URL"));
    }

    let (login, addresses, rest) = rest.strip_prefix("//").map_or(("", "", rest), split_authority);
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let query_pairs =
        query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")));

    // An `@` in the path, in a key or after a `#` means that a special character has cut the password off. The real
    // host follows that `@`, and a part of the password would be looked up as the host.
    let after_hash = query.split_once('#').map_or("", |(_, after)| after);
    let has_stray_at_sign =
        query_pairs.clone().map(|(key, _)| key).chain([path, after_hash]).any(|part| part.contains('@'));
    if has_stray_at_sign || path.starts_with('#') {
        return Err(malformed_url_error("has a special character in the password, which cuts the URL off")
            .with_advice("in the password, write # as %23, / as %2F, ? as %3F, @ as %40 and % as %25"));
    }

    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (hosts, ports): (Vec<&str>, Vec<&str>) = addresses.split(',').map(split_address).collect::<Result<_, _>>()?;
    let hosts = hosts.join(",");
    let ports = if ports.iter().all(|port| port.is_empty()) { String::new() } else { ports.join(",") };
    let database = path.trim_start_matches('/');
    let before_query = [
        ("user", user),
        ("password", password),
        ("host", hosts.as_str()),
        ("port", ports.as_str()),
        ("dbname", database),
    ];

    let mut parameters = Parameters::new();
    for (key, value) in before_query.into_iter().filter(|(_, value)| !value.is_empty()) {
        parameters.push((key.to_owned(), percent_decode(value)?));
    }
    for (key, value) in query_pairs {
        let key = percent_decode(key)?;
        let value = if has_plus_for_space(&key, value) {
            percent_decode(&value.replace('+', " "))?
        } else {
            percent_decode(value)?
        };
        parameters.push((key, value));
    }
    Ok(parameters)
}

/// Splits the text after `//` into the login, the addresses and the rest.
fn split_authority(text: &str) -> (&str, &str, &str) {
    // A password may have `?` and `#`. But in `host?user=a@b`, the `@` belongs to a parameter.
    let is_login =
        |start: &str| !start.contains('/') && !start.split_once('?').is_some_and(|(_, end)| end.contains('='));
    let from = text.find('@').filter(|at| is_login(&text[..*at])).unwrap_or(0);
    let (authority, rest) = text.split_at(text[from..].find(['/', '?', '#']).map_or(text.len(), |end| from + end));
    let (login, addresses) = authority.rsplit_once('@').unwrap_or(("", authority));
    (login, addresses, rest)
}

/// Splits `host:port` or `[::1]:port`. Each part may be missing.
fn split_address(address: &str) -> Result<(&str, &str), UrlError> {
    let split = match address.strip_prefix('[') {
        Some(rest) => rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, ""))),
        None => address.split_once(':').or(Some((address, ""))),
    };
    let is_valid =
        |(host, port): &(&str, &str)| !host.contains(' ') && (port.is_empty() || port.parse::<u16>().is_ok());
    split.filter(is_valid).ok_or_else(|| malformed_url_error("is not a URL, because a host or a port is not valid"))
}

/// URL builders write a space as `+`, so it counts as one, except in a password and in options that libpq can read.
fn has_plus_for_space(key: &str, value: &str) -> bool {
    match key {
        "password" => false,
        "options" => value.contains("-c+") || value.contains("+-"),
        _ => true,
    }
}

fn percent_decode(text: &str) -> Result<String, UrlError> {
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|decoded| !decoded.contains('\0'));
    Ok(decoded.ok_or_else(|| malformed_url_error("has %00, or a percent-encoded part that is not UTF-8"))?.into_owned())
}
