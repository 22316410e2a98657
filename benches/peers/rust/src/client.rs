//! Signs webhooks, and posts them on kept HTTPS connections.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::{Request, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::TokioExecutor;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use uuid::Uuid;

use crate::Result;

pub struct Client {
    https: hyper_util::client::legacy::Client<HttpsConnector<HttpConnector<Resolver>>, Full<Bytes>>,
    key: hmac::Key,
}

impl Client {
    /// `roots` is a PEM file with the certificate to trust.
    pub fn new(name_server: SocketAddr, roots: &Path) -> Result<Self> {
        let mut tcp = HttpConnector::new_with_resolver(Resolver::new(name_server)?);
        tcp.enforce_http(false);
        tcp.set_nodelay(true);

        let mut trusted = RootCertStore::empty();
        trusted.add(CertificateDer::from_pem_file(roots)?)?;
        // sqlx brings ring too, whose handshakes with the receiver's P-384 certificate take far longer.
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let tls = ClientConfig::builder_with_provider(Arc::new(provider));
        let tls = tls.with_safe_default_protocol_versions()?.with_root_certificates(trusted).with_no_client_auth();
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1();

        let https = hyper_util::client::legacy::Client::builder(TokioExecutor::new());
        Ok(Self { https: https.build(connector.wrap_connector(tcp)), key: hmac::Key::new(hmac::HMAC_SHA256, b"key") })
    }

    pub async fn post(&self, url: Uri, id: Uuid, body: Vec<u8>) -> Result<()> {
        let id = id.to_string();
        let mut signature = hmac::Context::with_key(&self.key);
        signature.update(id.as_bytes());
        signature.update(&body);
        let request = Request::post(url)
            .header("webhook-id", id)
            .header("webhook-signature", BASE64_STANDARD.encode(signature.sign()))
            .body(Full::from(body))?;

        let response = self.https.request(request).await?;
        let status = response.status();
        // The connection returns to the pool only after the whole body.
        response.into_body().collect().await?;
        if status.is_success() { Ok(()) } else { Err(format!("the endpoint answered {status}").into()) }
    }
}

/// hyper's own resolver can use only the machine's name server. This one also runs only for a new connection.
#[derive(Clone)]
struct Resolver(Arc<TokioResolver>);

impl Resolver {
    fn new(name_server: SocketAddr) -> Result<Self> {
        let mut udp = ConnectionConfig::udp();
        udp.port = name_server.port();
        let server = NameServerConfig::new(name_server.ip(), true, vec![udp]);
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
        Ok(Self(Arc::new(TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build()?)))
    }
}

impl tower_service::Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = crate::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let Self(resolver) = self.clone();
        Box::pin(async move {
            let found = resolver.lookup_ip(name.as_str()).await?;
            // hyper replaces port 0 with that of the URL.
            let addresses: Vec<SocketAddr> = found.iter().map(|address| SocketAddr::new(address, 0)).collect();
            Ok(addresses.into_iter())
        })
    }
}
