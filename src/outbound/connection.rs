//! One HTTP/1.1 connection whose owner has dialled it, keeps it and sets its deadlines.
//!
//! It checks no address, so it is only for servers that the operator names, such as a mail provider's API.

use std::net::SocketAddr;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::{Request, Response, StatusCode};
use postrider_actors::Reason;
use postrider_actors::internal::with_own_report;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::exchange::{ExchangeError, Http1Connection, StreamingResponse, classify_http_error};
use super::reply::next_frame;

/// The longest wait for the body of an error whose status says enough.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct HttpConnection {
    /// `None` once the connection has ended, or a request was dropped halfway.
    inner: Option<Http1Connection>,
    is_used: bool,
}

pub(crate) enum RequestError {
    /// The connection had ended before any of the request was written.
    Unsent,
    /// The server may have the request.
    NoResponse(Reason),
}

impl HttpConnection {
    pub(crate) async fn new<S>(stream: S, peer: SocketAddr) -> Result<Self, Reason>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        Ok(Self { inner: Some(Http1Connection::new(stream, peer).await?), is_used: false })
    }

    /// Whether the connection can carry another request now. Does not wait.
    pub(crate) fn is_ready(&mut self) -> bool {
        self.inner.take_if(|connection| !connection.is_reusable());
        self.inner.is_some()
    }

    /// Sends a request once. A response whose body breaks off, or exceeds the read limit, counts as none. A 5xx or
    /// 429 counts anyway, because its status says enough, and a proxy's error page can be large or slow.
    pub(crate) async fn send(&mut self, request: Request<Full<Bytes>>) -> Result<Response<Vec<u8>>, RequestError> {
        // The server may have closed a kept connection meanwhile.
        if self.is_used && !self.is_ready() {
            return Err(RequestError::Unsent);
        }
        self.is_used = true;
        let connection = self.inner.take().ok_or(RequestError::Unsent)?;

        // The caller may try another server afterwards, so this request must not count as the attempt's last.
        let (exchanged, _) = with_own_report(connection.exchange(request)).await;
        let StreamingResponse { response, mut connection } = exchanged.map_err(|error| match error {
            ExchangeError::Unsent(_) => RequestError::Unsent,
            ExchangeError::Failed(reason) => RequestError::NoResponse(reason),
        })?;

        let (head, body) = response.into_parts();
        let mut bytes = Vec::new();
        let read = read_body(body, &mut connection, &mut bytes);
        if head.status.is_server_error() || head.status == StatusCode::TOO_MANY_REQUESTS {
            let is_whole = timeout(ERROR_BODY_TIMEOUT, read).await == Ok(Ok(()));
            self.inner = connection.filter(|_| is_whole);
        } else {
            read.await.map_err(RequestError::NoResponse)?;
            self.inner = connection;
        }
        Ok(Response::from_parts(head, bytes))
    }
}

async fn read_body(
    mut body: Incoming,
    connection: &mut Option<Http1Connection>,
    bytes: &mut Vec<u8>,
) -> Result<(), Reason> {
    while let Some(frame) = next_frame(&mut body, connection).await {
        if let Some(data) = frame.map_err(|error| classify_http_error(&error))?.data_ref() {
            bytes.extend_from_slice(data);
        }
    }
    Ok(())
}
