//! Notices owners whose URLs have the same host and port, such as the endpoints of one customer.
//!
//! They probably share their workers. An [extension](super::extension) for one would make the others wait, and its
//! baseline would already contain their queue. So none of them gets one. Two names for one server go unnoticed.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use super::window::OVERLOAD_RETENTION;

#[derive(Debug, Default)]
pub(super) struct ServerUsers {
    /// By host and port.
    last_requests: HashMap<String, ServerRequest>,
}

#[derive(Debug)]
struct ServerRequest {
    owner: Arc<str>,
    at: Instant,
}

impl ServerUsers {
    /// Notes a request. Returns the owner of the server's previous request, if that is another one.
    pub(super) fn observe_request(&mut self, owner: &Arc<str>, url: &str, now: Instant) -> Option<Arc<str>> {
        let after_scheme = url.split_once(':')?.1.strip_prefix("//")?;
        let server = &after_scheme[..after_scheme.bytes().take_while(|byte| !matches!(byte, b'/' | b'?')).count()];
        let request = ServerRequest { owner: Arc::clone(owner), at: now };

        let previous = match self.last_requests.get_mut(server) {
            Some(last) => std::mem::replace(last, request),
            None => self.last_requests.insert(server.to_owned(), request)?,
        };
        (previous.owner != *owner).then_some(previous.owner)
    }

    pub(super) fn forget_old_requests(&mut self, now: Instant) {
        self.last_requests.retain(|_, last| last.at + OVERLOAD_RETENTION > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_share_a_server_for_ten_minutes_after_a_request_to_the_same_host_and_port() {
        let now = Instant::now();
        for (owner, url, seconds, other) in [
            ("bob", "https://a.example/bob", 599, Some("ann")),
            ("bob", "https://a.example?bob", 0, Some("ann")),
            ("bob", "https://a.example/bob", 600, None),
            ("bob", "https://a.example:8443/ann", 0, None),
            ("bob", "https://b.example/ann", 0, None),
            ("ann", "https://a.example/new", 0, None),
        ] {
            let mut servers = ServerUsers::default();
            servers.observe_request(&"ann".into(), "https://a.example/ann", now);

            let later = now + std::time::Duration::from_secs(seconds);
            servers.forget_old_requests(later);
            assert_eq!(servers.observe_request(&owner.into(), url, later).as_deref(), other, "{owner} at {url}");
        }
    }
}
