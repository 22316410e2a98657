//! The ceiling for HTTPS: a process that signs and posts logout tokens with hyper alone. It has no database, looks up no
//! name, judges no address and sets no deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

use chrono::Utc;
use http_body_util::Full;
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use postrider::signing::{
    FORM_CONTENT_TYPE, LogoutSubject, LogoutToken, SigningAlgorithm, SigningKey, SigningKeys, logout_token_form,
};
use postrider_actors::DeliveryId;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use url::Url;

use crate::process::tell;
use crate::receiver::{Kind, Listening};
use crate::rows::PAYLOAD;

#[derive(Debug, Serialize, Deserialize)]
pub struct Orders {
    pub receiver: Listening,
    pub count: i64,
    pub connections: usize,
}

/// Posts all tokens, and answers with requests a second.
pub async fn run(Orders { receiver, count, connections }: Orders) {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&receiver.roots).unwrap()).unwrap();
    let tls = TlsConnector::from(Arc::new(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth()));
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256).unwrap()]).unwrap();
    let (left, began) = (Arc::new(AtomicI64::new(count)), Instant::now());
    let mut tasks = JoinSet::new();
    for number in 0..connections {
        let url = receiver.url(Kind::Fast).replace('%', &(number % 10).to_string()).parse().unwrap();
        tasks.spawn(post(url, tls.clone(), keys.clone(), Arc::clone(&left)));
    }
    tasks.join_all().await;
    tell(&(count as f64 / began.elapsed().as_secs_f64()));
}

/// Posts over one connection until none is `left`.
async fn post(url: Url, tls: TlsConnector, keys: SigningKeys, left: Arc<AtomicI64>) {
    let tcp = TcpStream::connect(("127.0.0.1", url.port().unwrap())).await.unwrap();
    tcp.set_nodelay(true).unwrap();
    let stream = tls.connect(url.host_str().unwrap().to_owned().try_into().unwrap(), tcp).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let payload: serde_json::Value = serde_json::from_str(PAYLOAD).unwrap();
    while left.fetch_sub(1, Ordering::Relaxed) > 0 {
        let token = LogoutToken {
            issuer: "https://idp.example",
            client_id: payload["client_id"].as_str().unwrap(),
            subject: LogoutSubject::new(payload["sub"].as_str(), payload["sid"].as_str()).unwrap(),
            delivery: DeliveryId::generate(),
            issued_at: Utc::now(),
        };
        let body = Bytes::from(logout_token_form(&token.sign(&keys, SigningAlgorithm::Es256).unwrap()));
        let request =
            Request::post(url.path()).header("host", url.authority()).header("content-type", FORM_CONTENT_TYPE);
        sender.ready().await.unwrap();
        assert_eq!(sender.send_request(request.body(Full::new(body)).unwrap()).await.unwrap().status(), 200);
    }
}
