//! Helpers of the tests: vectors, receivers and a name server.

pub mod captured;
pub mod dns;
mod files;
pub mod receiver;
mod unanswering;
pub mod vectors;

use std::time::Duration;

use postrider::outbound::{AddressPolicy, Bytes, Destination, HeaderMap, HttpsClient, HttpsConfig, Reply};
use postrider_actors::Reason;

pub use captured::{Captured, capture_with, without_refusals};
pub use dns::{Dns, Found, without_names};
pub use files::Files;
pub use postrider::local::ca::Ca;
pub use receiver::{Receiver, Step, http};
pub use unanswering::{Unanswering, reserved, vacant};
pub use vectors::{Row, header_lines, now_of_vectors, rows, unescape};

/// A time limit that is longer than any test waits.
pub const NEVER: Duration = Duration::from_secs(600);

/// Admits the lower half of loopback, where the receivers are, and otherwise only public addresses. A test that needs a refused
/// address takes 127.200.0.1, so that not even a broken guard lets it leave this machine.
pub fn loopback() -> AddressPolicy {
    let networks = ["127.0.0.0/9", "::1/128"].map(|network| network.parse().unwrap());
    AddressPolicy::allowing_networks_for_tests_and_demos(networks.to_vec())
}

/// The settings of a client that trusts `ca`, with time limits that a slow machine does not reach. The name server knows no
/// name, because no test may ask the machine's own.
pub fn config(ca: &Ca) -> HttpsConfig {
    HttpsConfig {
        policy: loopback(),
        extra_roots: Some(ca.path().to_owned()),
        name_server: Some(without_names()),
        connect_timeout: NEVER,
        total_timeout: NEVER,
        keep_for: NEVER,
    }
}

pub fn client(ca: &Ca) -> HttpsClient {
    HttpsClient::new(config(ca)).unwrap()
}

/// A client that asks `dns`.
pub fn client_asking(ca: &Ca, dns: &Dns) -> HttpsClient {
    HttpsClient::new(HttpsConfig { name_server: Some(dns.address()), ..config(ca) }).unwrap()
}

/// A client with half a second for the whole attempt and a quarter for the connect. Use it with a simulated clock.
pub fn impatient(config: HttpsConfig) -> HttpsClient {
    let (connect_timeout, total_timeout) = (Duration::from_millis(250), Duration::from_millis(500));
    HttpsClient::new(HttpsConfig { connect_timeout, total_timeout, ..config }).unwrap()
}

pub fn destination(url: &str) -> Destination {
    Destination::parse_with(url, &loopback()).unwrap()
}

/// A URL on the receiver, by its address.
pub fn at(receiver: &Receiver, path: &str) -> Destination {
    destination(&format!("https://127.0.0.1:{}{path}", receiver.port()))
}

pub async fn post(client: &HttpsClient, destination: &Destination) -> Result<Reply, Reason> {
    client.post(destination, HeaderMap::new(), Bytes::from_static(b"hello=world")).await
}

/// The reason why a POST got no answer.
pub async fn post_fails(client: &HttpsClient, destination: &Destination) -> Reason {
    post(client, destination).await.map(|reply| reply.status).unwrap_err()
}

/// The status of the answer to a POST.
pub async fn post_status(client: &HttpsClient, destination: &Destination) -> u16 {
    post(client, destination).await.unwrap().status.get()
}
