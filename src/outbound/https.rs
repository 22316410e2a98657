//! The HTTPS client: one attempt, one request, one deadline.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, EXPECT, HOST, HeaderName, HeaderValue, TE, TRAILER,
    TRANSFER_ENCODING, UPGRADE, USER_AGENT,
};
use hyper::{HeaderMap, Method, Request, Uri};
use postrider_actors::{Reason, ReplyCode};
use tokio::time::{Instant, timeout_at};
use url::Host;

use super::address::{AddressPolicy, PublicAddr};
use super::busy_servers::wait_for_worker;
use super::connect::{connect, handshake};
use super::destination::Destination;
use super::dns::{DnsResolver, LookupError, NameFiles};
use super::exchange::{ExchangeError, Http1Connection, StreamingResponse};
use super::idle_connections::{DestinationPool, IdleConnections};
use super::last_request::report_addresses;
use super::refusal_log;
use super::reply::Reply;
use super::resolver::{DnsAnswerGuard, admits_all, resolve};
use super::resumption::ResumingConnector;
use super::tls::{self, TlsSetupError};
use crate::model::boxed::BoxFuture;

/// The client's settings. The defaults suit production.
#[derive(Debug, Clone)]
pub struct HttpsConfig {
    /// Which addresses may be dialled.
    pub policy: AddressPolicy,
    /// A PEM file of certificates to trust in addition to the platform's: roots, or the certificates of single servers.
    pub extra_roots: Option<PathBuf>,
    /// The name server to ask. `None` means those of /etc/resolv.conf, which is read again when it changes.
    pub name_server: Option<SocketAddr>,
    /// The limit for the look-up and all connects together, before TLS. 5 s by default.
    pub connect_timeout: Duration,
    /// The limit for everything, from the start of the call to the body's last byte. 10 s by default.
    pub total_timeout: Duration,
    /// How long a connection is kept for the next request to the same URL after a complete response. Zero keeps none.
    /// 4 s by default, because common receivers keep theirs longer. The time is shorter for a receiver that announces
    /// less in `Keep-Alive`, or while a new connection waits for the same server to accept it.
    pub keep_for: Duration,
}

impl Default for HttpsConfig {
    fn default() -> Self {
        Self {
            policy: AddressPolicy::default(),
            extra_roots: None,
            name_server: None,
            connect_timeout: Duration::from_secs(5),
            total_timeout: Duration::from_secs(10),
            keep_for: Duration::from_secs(4),
        }
    }
}

/// The client could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum HttpsSetupError {
    /// The root certificates or the TLS configuration.
    #[error(transparent)]
    Tls(#[from] TlsSetupError),
    /// Never returned: without a usable name server, 127.0.0.1 is asked, as the C library does. It stays for programs
    /// that match it.
    #[error("cannot set up name resolution")]
    Resolver {
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// Sends requests to third parties' destinations. Make one client and share it. Create and use it within one tokio
/// runtime.
///
/// It speaks HTTP/1.1 over TLS 1.2 or newer, straight to the addresses that the policy admitted. It uses no proxy,
/// whatever the environment says, follows no redirect, sends nothing twice and accepts no content coding. A connection
/// serves only one URL, or the resources [below](Destination::below) one, and only while the latest look-up has its
/// address. A request on it does not wait for a new look-up. It is kept for [`HttpsConfig::keep_for`] between requests,
/// and for a minute at most in all.
///
/// [`judge`](super::judge()) turns the response into the outcome of an attempt:
///
/// ```
/// use postrider::actors::{Outcome, Reason};
/// use postrider::outbound::header::{CONTENT_TYPE, HeaderValue};
/// use postrider::outbound::{Destination, HeaderMap, HttpsClient, judge};
///
/// async fn post_json(client: &HttpsClient, url: &str, json: String) -> Outcome {
///     let Ok(destination) = Destination::parse_with(url, client.policy()) else {
///         return Outcome::failed(Reason::RefusedDestination);
///     };
///     let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
///     let answer = client.post(&destination, headers, json.into()).await;
///     judge(&answer)
/// }
/// ```
pub struct HttpsClient {
    policy: AddressPolicy,
    resolver: Arc<DnsResolver>,
    connector: ResumingConnector,
    connect_timeout: Duration,
    total_timeout: Duration,
    idle: IdleConnections,
    retry_statuses: Vec<u16>,
}

impl std::fmt::Debug for HttpsClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpsClient")
            .field("policy", &self.policy)
            .field("connect_timeout", &self.connect_timeout)
            .field("total_timeout", &self.total_timeout)
            .finish_non_exhaustive()
    }
}

impl HttpsClient {
    /// Reads the root certificates and the name servers. Logs a warning if the policy is not strict.
    ///
    /// # Errors
    /// [`HttpsSetupError`] if the root certificates cannot be read.
    pub fn new(config: HttpsConfig) -> Result<Self, HttpsSetupError> {
        Self::with_name_files(config, NameFiles::default())
    }

    /// Finds name servers in `files` if `config` names none, for a machine that keeps them elsewhere than in /etc.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_name_files(config: HttpsConfig, files: NameFiles) -> Result<Self, HttpsSetupError> {
        let mut tls = tls::client_config(config.extra_roots.as_deref())?;
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        if !config.policy.extra_networks().is_empty() {
            tracing::warn!(
                networks = ?config.policy.extra_networks(),
                "OUTBOUND ADDRESS CHECKS ARE LOOSENED: whoever may name a destination can reach these networks; \
                 never in production"
            );
        }
        Ok(Self {
            policy: config.policy,
            resolver: Arc::new(DnsResolver::new(config.name_server, files)),
            connector: ResumingConnector::new(tls),
            connect_timeout: config.connect_timeout,
            total_timeout: config.total_timeout,
            idle: IdleConnections::new(config.keep_for, config.keep_for),
            retry_statuses: Vec::new(),
        })
    }

    #[cfg(feature = "embed")]
    pub(crate) fn with_retry_statuses(self, retry_statuses: Vec<u16>) -> Self {
        Self { retry_statuses, ..self }
    }

    /// Keeps connections beyond [`HttpsConfig::keep_for`], for up to `max_idle`, if their receiver announces that.
    #[cfg(feature = "embed")]
    pub(crate) fn with_max_idle(self, max_idle: Duration) -> Self {
        Self { idle: self.idle.extended_to(max_idle), ..self }
    }

    /// Whether the operator wants a retry of logouts, security events and SCIM changes that `status` would fail.
    pub(crate) fn is_retry_status(&self, status: ReplyCode) -> bool {
        self.retry_statuses.contains(&status.get())
    }

    /// Which addresses may be dialled.
    pub const fn policy(&self) -> &AddressPolicy {
        &self.policy
    }

    /// Looks `host` up as for a request, and says whether it has any address. To check at start that this machine can
    /// resolve names.
    ///
    /// # Errors
    /// No name server gave an answer; the error says why.
    pub async fn has_address(&self, host: &str) -> Result<bool, Box<dyn std::error::Error + Send + Sync>> {
        match timeout_at(Instant::now() + self.connect_timeout, self.resolver.resolve_absolute(host)).await? {
            Ok(_) => Ok(true),
            Err(LookupError::NoAddress) => Ok(false),
            Err(LookupError::NoAnswer(error)) => Err(error.into()),
        }
    }

    /// Asks every name server for `host`, and returns those that give no answer, each with the reason. Look-ups still
    /// work while another server answers, but take longer.
    pub async fn failing_name_servers(&self, host: &str) -> Vec<(SocketAddr, String)> {
        let failing = self.resolver.failing_servers(host).await;
        failing.into_iter().map(|(server, error)| (server, error.to_string())).collect()
    }

    /// The time limit of one request in all.
    pub const fn total_timeout(&self) -> Duration {
        self.total_timeout
    }

    /// Posts `body` once and returns the final head. See [`send`](Self::send).
    ///
    /// # Errors
    /// The reason that there was no response.
    pub async fn post(&self, destination: &Destination, headers: HeaderMap, body: Bytes) -> Result<Reply, Reason> {
        self.send(Method::POST, destination, headers, body).await
    }

    /// Sends one request once and returns the final head, whatever its status.
    ///
    /// The client sets Host, Accept-Encoding and the framing and connection headers itself and drops them from
    /// `headers`. Dropping the future ends the attempt and closes its connection.
    ///
    /// # Errors
    /// The reason that there was no response: [`Reason::RefusedDestination`] (final) if the policy refuses an address;
    /// [`Reason::Dns`], [`Reason::Connection`], [`Reason::Tls`], [`Reason::Protocol`]; [`Reason::Timeout`] if the
    /// connect or the total time ran out.
    pub async fn send(
        &self,
        method: Method,
        destination: &Destination,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Reply, Reason> {
        super::last_request::begin_request();
        let start = Instant::now();
        let deadline = start + self.total_timeout;
        let request = build_request(method.clone(), destination, headers, body)?;
        let attempt = self.attempt(start, deadline, destination, request);
        let mut response = timeout_at(deadline, attempt).await.unwrap_or(Err(Reason::Timeout));
        super::set_last_code(response.as_ref().ok().map(|reply| reply.status));
        if let Ok(reply) = &mut response
            && reply.status.get() >= 300
            && refusal_log::is_enabled()
        {
            let text = reply.preview(refusal_log::MAX_BYTES).await;
            refusal_log::write(method.as_str(), &text);
        }
        response
    }

    /// Sends a GET, and returns only the status. A refusal's text is not logged, because it may repeat a secret URL.
    #[cfg(feature = "embed")]
    pub(crate) async fn get_status(&self, destination: &Destination, limit: Duration) -> Result<ReplyCode, Reason> {
        let response = self.send_without_log(Method::GET, destination, HeaderMap::new(), Bytes::new(), limit).await;
        response.map(|reply| reply.status)
    }

    /// Like [`send`](Self::send), for a request with a secret that a refusal may repeat.
    pub(crate) async fn send_without_log(
        &self,
        method: Method,
        destination: &Destination,
        headers: HeaderMap,
        body: Bytes,
        limit: Duration,
    ) -> Result<Reply, Reason> {
        let start = Instant::now();
        let deadline = start + limit;
        let request = build_request(method, destination, headers, body)?;
        timeout_at(deadline, self.attempt(start, deadline, destination, request)).await.unwrap_or(Err(Reason::Timeout))
    }

    fn attempt<'a>(
        &'a self,
        start: Instant,
        deadline: Instant,
        destination: &'a Destination,
        request: Request<Full<Bytes>>,
    ) -> BoxFuture<'a, Result<Reply, Reason>> {
        Box::pin(async move {
            let mut answers = DnsAnswerGuard { resolver: &self.resolver, destination, has_response: false };
            let pool = self.idle.of(destination.pool_key());

            let result = match self.send_over_kept_connection(&pool, destination, request).await {
                // Boxed, because its state is large, and every attempt would otherwise copy it several times.
                Err(ExchangeError::Unsent(request)) => {
                    let connect_deadline = deadline.min(start + self.connect_timeout);
                    Box::pin(self.send_over_new_connection(&pool, destination, *request, connect_deadline)).await
                }
                result => result,
            };
            answers.has_response = result.is_ok();

            match result {
                Ok(response) => Reply::new(response, deadline, Some(pool)),
                Err(ExchangeError::Failed(reason)) => Err(reason),
                Err(ExchangeError::Unsent(_)) => Err(Reason::Connection),
            }
        })
    }

    /// Waits for no name server. If the addresses are old, a task looks the name up for the next request.
    async fn send_over_kept_connection(
        &self,
        pool: &Arc<DestinationPool>,
        destination: &Destination,
        request: Request<Full<Bytes>>,
    ) -> Result<StreamingResponse, ExchangeError> {
        let Some(addresses) = pool.addresses().filter(|known| admits_all(known, destination, &self.policy)) else {
            return Err(ExchangeError::Unsent(Box::new(request)));
        };
        report_addresses(&addresses);
        let response = pool.exchange(&addresses, request).await?;

        if matches!(destination.host(), Host::Domain(_)) && pool.take_due_lookup() {
            let lookup = self.look_up(pool, destination, Instant::now() + self.connect_timeout);
            tokio::spawn(lookup);
        }
        Ok(response)
    }

    async fn send_over_new_connection(
        &self,
        pool: &Arc<DestinationPool>,
        destination: &Destination,
        request: Request<Full<Bytes>>,
        connect_deadline: Instant,
    ) -> Result<StreamingResponse, ExchangeError> {
        let addresses = self.look_up(pool, destination, connect_deadline).await.map_err(ExchangeError::Failed)?;
        report_addresses(&socket_addresses(&addresses));

        let connection = self.open_connection(destination, &addresses, connect_deadline).await;
        let connection = connection.map_err(ExchangeError::Failed)?;
        if destination.is_plain_http() {
            // Without a handshake, only the response shows that the server has accepted the connection.
            wait_for_worker(connection.peer(), connection.exchange(request)).await
        } else {
            connection.exchange(request).await
        }
    }

    /// Finds the addresses to dial, and tells the destination's pool.
    fn look_up(
        &self,
        pool: &Arc<DestinationPool>,
        destination: &Destination,
        deadline: Instant,
    ) -> impl Future<Output = Result<Vec<PublicAddr>, Reason>> + use<> {
        let pool = Arc::clone(pool);
        let destination = destination.clone();
        let resolver = Arc::clone(&self.resolver);
        let policy = self.policy.clone();

        async move {
            let resolved = timeout_at(deadline, resolve(&resolver, &destination, &policy)).await;
            let resolved = resolved.unwrap_or(Err(Reason::Dns));
            match &resolved {
                Ok(addresses) => pool.set_addresses(Some(socket_addresses(addresses))),
                // Open connections still work, and end within a minute.
                Err(Reason::Dns) => pool.set_addresses(pool.addresses()),
                Err(_) => pool.set_addresses(None),
            }
            resolved
        }
    }

    async fn open_connection(
        &self,
        destination: &Destination,
        addresses: &[PublicAddr],
        deadline: Instant,
    ) -> Result<Http1Connection, Reason> {
        let name = destination.server_name();
        loop {
            let stream = connect(addresses, deadline).await?;
            let peer = stream.peer_addr().map_err(|_| Reason::Connection)?;
            if destination.is_plain_http() {
                return Http1Connection::new(stream, peer).await;
            }

            let (connector, may_resume) = self.connector.for_name(name);
            match wait_for_worker(peer, handshake(&connector, name, stream)).await {
                Ok(stream) => {
                    self.connector.note_success(name);
                    return Http1Connection::new(stream, peer).await;
                }
                // No request was sent, so another connection repeats nothing.
                Err(reason) if may_resume => {
                    self.connector.stop_resuming(name);
                    if Instant::now() >= deadline {
                        return Err(reason);
                    }
                    super::set_last_cause(None);
                }
                Err(reason) => return Err(reason),
            }
        }
    }
}

fn socket_addresses(addresses: &[PublicAddr]) -> Arc<[SocketAddr]> {
    addresses.iter().map(|address| address.socket_addr()).collect()
}

/// The headers that the client alone decides on.
static RESERVED_HEADERS: [HeaderName; 9] =
    [ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TE, TRAILER, TRANSFER_ENCODING, UPGRADE];

fn build_request(
    method: Method,
    destination: &Destination,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Request<Full<Bytes>>, Reason> {
    let mut request = Request::new(Full::new(body));
    *request.method_mut() = method;
    *request.uri_mut() = Uri::from(destination.target().clone());
    *request.headers_mut() = headers;
    let headers = request.headers_mut();
    while let Some(own) = headers.keys().find(|name| RESERVED_HEADERS.contains(name)).cloned() {
        headers.remove(own);
    }

    // Without it, a receiver may choose any coding (RFC 9110 12.5.3).
    headers.insert(ACCEPT_ENCODING, const { HeaderValue::from_static("identity") });
    headers.insert(HOST, destination.host_header().clone());
    // Web application firewalls count a request without these two as an attack (OWASP Core Rule Set 920300, 920320).
    headers.entry(ACCEPT).or_insert(const { HeaderValue::from_static("*/*") });
    headers
        .entry(USER_AGENT)
        .or_insert(const { HeaderValue::from_static(concat!("postrider/", env!("CARGO_PKG_VERSION"))) });
    Ok(request)
}
