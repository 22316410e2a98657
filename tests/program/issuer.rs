//! An issuer that publishes its metadata and its key set.

use std::sync::Arc;

use postrider::local::ca::Ca;
use serde_json::{Value, json};

use support::outbound::dns::{Dns, Found};
use support::outbound::receiver::{Receiver, Step, http};

pub struct Issuer {
    pub url: String,
    _receiver: Receiver,
    dns: Dns,
    ca: Ca,
}

impl Issuer {
    /// Publishes these keys. The metadata names `jwks_uri` only if asked to.
    pub async fn start(keys: Value, names_jwks_uri: bool) -> Self {
        let ca = Ca::new();
        let answer = Step::Answer(Arc::new(move |request: &str| {
            let line = |start: &str| request.lines().find_map(|line| line.strip_prefix(start)).unwrap();
            let url = format!("https://{}", line("host: "));
            let metadata = match names_jwks_uri {
                true => json!({ "issuer": url, "jwks_uri": format!("{url}/keys") }),
                false => json!({ "issuer": url }),
            };
            let (status, document) = match line("GET ") {
                "/.well-known/openid-configuration HTTP/1.1" => ("200 OK", metadata),
                "/keys HTTP/1.1" => ("200 OK", json!({ "keys": keys })),
                _ => ("404 Not Found", Value::Null),
            };
            let body = document.to_string();
            Some(http(status, &[&format!("content-length: {}", body.len())], &body))
        }));
        let receiver = Receiver::start(ca.certify(&["id.example"]), vec![answer]).await;
        let url = format!("https://id.example:{}", receiver.port());
        Self { url, _receiver: receiver, dns: Dns::saying(Found::at(&["127.0.0.1"])).await, ca }
    }

    /// The arguments with which the program finds it.
    pub fn arguments(&self) -> Vec<String> {
        let (name_server, roots) = (self.dns.address().to_string(), self.ca.path().to_str().unwrap());
        let arguments = [["--issuer", &self.url], ["--name-server", &name_server], ["--extra-roots", roots]];
        let arguments = arguments.concat().into_iter().map(str::to_owned);
        arguments.chain(["--allow-network-for-tests-and-demos", "127.0.0.1/32"].map(str::to_owned)).collect()
    }
}
