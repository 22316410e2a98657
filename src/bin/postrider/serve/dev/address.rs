//! Decides where `postrider dev` may listen, and under which names its inbox answers. The inbox has no login.

use std::net::SocketAddr;

use axum::http::HeaderMap;
use axum::http::header::HOST;
use postrider::internal::is_local_request;

use crate::failure::{Exit, Failure};

/// Accepts this machine, and in a container also all addresses, because a published port does not reach its loopback.
pub(super) fn check_listen_address(listen: SocketAddr, in_container: bool) -> Result<(), Failure> {
    if listen.ip().is_loopback() || in_container && listen.ip().is_unspecified() {
        return Ok(());
    }
    let port = listen.port();
    let what = format!("--listen (POSTRIDER_LISTEN) {listen} would show caught e-mail to other machines");
    Err(Failure::new(Exit::Usage, what).advise(format!("use 127.0.0.1:{port}")).advise(format!(
        "in a container, pass --in-container --listen 0.0.0.0:{port}, and publish the port as 127.0.0.1:{port}:{port}"
    )))
}

/// Other containers call this one by a name without a dot. A foreign page that rebinds its own name has a dot in it.
pub(super) fn can_read_inbox(headers: &HeaderMap, in_container: bool) -> bool {
    let is_plain = |host: &str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_:".contains(&byte));
    let is_proxied = headers.keys().any(|name| name.as_str().contains("forwarded"));
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    is_local_request(headers) || in_container && !is_proxied && host.is_some_and(is_plain)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::serve_client::connectable_address;

    #[test]
    fn only_a_container_may_listen_on_all_addresses() {
        for (listen, outside, inside, in_urls) in [
            ("127.0.0.2:1", true, true, "127.0.0.2:1"),
            ("0.0.0.0:1", false, true, "127.0.0.1:1"),
            ("[::]:1", false, true, "[::1]:1"),
            ("192.0.2.1:1", false, false, "192.0.2.1:1"),
        ] {
            let listen = listen.parse().unwrap();
            assert_eq!(
                (check_listen_address(listen, false).is_ok(), check_listen_address(listen, true).is_ok()),
                (outside, inside),
                "{listen}"
            );
            assert_eq!(connectable_address(listen).to_string(), in_urls);
        }
    }
}
