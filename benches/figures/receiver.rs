//! The receiver's process: an HTTPS server that keeps connections open, and a name server for its names.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http_body_util::{BodyExt, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use postrider::local::ca::Ca;
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};
use tokio_rustls::TlsAcceptor;
use uuid::Uuid;

use crate::name_server::{self, DOMAIN};
use crate::process::{Moments, Part, Process, now, tell};

/// Each endpoint has a port of its own, or a sender could share its connections among all of them.
pub const ENDPOINTS: i64 = 200;

/// The behaviour of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// 200 at once.
    Fast,
    /// 200 after 100 ms.
    Slow,
    /// 200 after 8 s.
    Holding,
    /// No answer.
    Silent,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Fast, Self::Slow, Self::Holding, Self::Silent];

    fn of(path: &str) -> Self {
        Self::ALL.into_iter().find(|kind| path.starts_with(&format!("/{kind:?}/"))).unwrap()
    }
}

/// The addresses of the receiver, and the certificates to trust.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Listening {
    ports: Vec<u16>,
    pub name_server: SocketAddr,
    /// The path of a PEM file with the root certificate.
    pub roots: String,
}

impl Listening {
    /// The URL of one endpoint, which has a host name of its own.
    pub fn endpoint(&self, kind: Kind, number: i64) -> String {
        let port = self.ports[(number % ENDPOINTS) as usize];
        format!("https://endpoint-{number}.{DOMAIN}:{port}/{kind:?}/{number}")
    }

    /// A client that can reach the endpoints.
    pub fn client(&self) -> HttpsClient {
        let networks = vec!["127.0.0.0/8".parse().unwrap()];
        let config = HttpsConfig {
            policy: AddressPolicy::allowing_networks_for_tests_and_demos(networks),
            extra_roots: Some(self.roots.clone().into()),
            name_server: Some(self.name_server),
            ..HttpsConfig::default()
        };
        HttpsClient::new(config).unwrap()
    }
}

/// An order to the receiver's process.
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// The answer is the number of requests read and not answered yet.
    CountUnderWay,
    /// The answer is the number of deliveries that got a 200.
    CountAccepted,
    /// Forgets all requests so far.
    Forget,
    /// The answer is the time of each delivery's first 200, by kind.
    TellAccepted,
    /// The answer is the delivery and the time of each request to a [`Kind::Slow`] receiver, in their order.
    TellSlowRequests,
}

pub type Accepted = HashMap<Kind, Moments>;

#[derive(Default)]
struct State {
    under_way: AtomicUsize,
    accepted: Mutex<Accepted>,
    slow_requests: Mutex<Vec<(Uuid, i64)>>,
}

pub async fn start() -> (Process, Listening) {
    let mut process = Part::Receiver.start();
    let listening = process.hear().await;
    (process, listening)
}

/// The time of each 200 from the receivers that answer at once.
pub async fn accepted_at_once(receiver: &mut Process) -> Moments {
    receiver.ask::<Accepted>(&Order::TellAccepted).await.remove(&Kind::Fast).unwrap_or_default()
}

pub async fn count_accepted(receiver: &mut Process) -> i64 {
    receiver.ask(&Order::CountAccepted).await
}

pub async fn run() {
    let ca = Ca::new();
    let mut tls = ca.certify(&[&format!("*.{DOMAIN}")]).server_config();
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    // As nginx, Go and Node.js do. By default, rustls would keep 256 sessions for all endpoints together.
    tls.ticketer = rustls::crypto::aws_lc_rs::Ticketer::new().unwrap();
    let (tls, state) = (TlsAcceptor::from(Arc::new(tls)), Arc::new(State::default()));
    let open = |_| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        // A single endpoint may get hundreds of connections at once.
        tokio::spawn(listen(socket.listen(4096).unwrap(), tls.clone(), Arc::clone(&state)));
        port
    };
    let ports = (0..ENDPOINTS).map(open).collect();
    tell(&Listening { ports, name_server: name_server::start(), roots: ca.path().to_str().unwrap().to_owned() });
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await.unwrap() {
        match serde_json::from_str(&line).unwrap() {
            Order::CountUnderWay => tell(&state.under_way.load(Ordering::Relaxed)),
            Order::CountAccepted => tell(&state.accepted.lock().unwrap().values().map(Moments::len).sum::<usize>()),
            Order::Forget => {
                state.accepted.lock().unwrap().clear();
                state.slow_requests.lock().unwrap().clear();
                tell(&());
            }
            Order::TellSlowRequests => tell(&*state.slow_requests.lock().unwrap()),
            Order::TellAccepted => tell(&*state.accepted.lock().unwrap()),
        }
    }
}

async fn listen(listener: TcpListener, tls: TlsAcceptor, state: Arc<State>) {
    loop {
        let (tcp, _) = listener.accept().await.unwrap();
        tcp.set_nodelay(true).unwrap();
        let (tls, state) = (tls.clone(), Arc::clone(&state));
        tokio::spawn(async move {
            let Ok(stream) = tls.accept(tcp).await else { return };
            let service = service_fn(move |request| answer(request, Arc::clone(&state)));
            // The client may close the connection at any time.
            let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

async fn answer(request: Request<Incoming>, state: Arc<State>) -> Result<Response<Empty<Bytes>>, Infallible> {
    let kind = Kind::of(request.uri().path());
    let event = webhook_id(&request);
    let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let delivery = event.unwrap_or_else(|| delivery(&body));
    state.under_way.fetch_add(1, Ordering::Relaxed);
    match kind {
        Kind::Slow => {
            state.slow_requests.lock().unwrap().push((delivery, now()));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Kind::Holding => tokio::time::sleep(Duration::from_secs(8)).await,
        Kind::Silent => std::future::pending().await,
        Kind::Fast => {}
    }
    state.accepted.lock().unwrap().entry(kind).or_default().entry(delivery).or_insert_with(now);
    state.under_way.fetch_sub(1, Ordering::Relaxed);
    Ok(Response::new(Empty::new()))
}

/// The message's id, if the request is a webhook.
fn webhook_id(request: &Request<Incoming>) -> Option<Uuid> {
    let id = request.headers().get("webhook-id")?;
    Some(Uuid::try_parse_ascii(id.as_bytes()).unwrap())
}

/// The delivery's id: `jti` of the token in the form field `logout_token`.
fn delivery(body: &[u8]) -> Uuid {
    #[derive(Deserialize)]
    struct Claims {
        jti: Uuid,
    }
    let claims = body.split(|byte| *byte == b'.').nth(1).expect("a token in three parts");
    let claims: Claims = serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap();
    claims.jti
}
