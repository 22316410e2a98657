//! An HTTP client for a running `postrider serve`. `postrider health` and `postrider top` use it, and
//! `postrider admin-link` takes its address.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use clap::Args;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::arguments::addresses;
use super::connection::ResponseTimeoutError;
use super::failure::{Exit, Failure};

/// `serve` answers these requests from memory, so a slow database does not delay them.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: usize = 8 * 1024 * 1024;

/// The `serve` process to ask.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ServeClient {
    /// The address of `postrider serve`.
    #[arg(long, env = "POSTRIDER_LISTEN", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::parse_listen_address)]
    listen: SocketAddr,
}

impl ServeClient {
    /// The address to connect to: loopback if `serve` listens on all addresses.
    pub(super) fn address(&self) -> SocketAddr {
        connectable_address(self.listen)
    }

    /// Sends a GET request, and returns the status and the body.
    pub(super) async fn get(&self, path: &str) -> Result<(u16, String), Failure> {
        let address = self.address();
        let failure = |error: &dyn Error| {
            Failure::new(Exit::Unreachable, format!("no `postrider serve` answers on {address}"))
                .because(error)
                .advise("start it, or pass its address with --listen (POSTRIDER_LISTEN)")
        };
        match tokio::time::timeout(RESPONSE_TIMEOUT, http_get(address, path)).await {
            Ok(response) => response.map_err(|error| failure(&*error)),
            Err(_) => Err(failure(&ResponseTimeoutError(RESPONSE_TIMEOUT))),
        }
    }
}

async fn http_get(address: SocketAddr, path: &str) -> Result<(u16, String), Box<dyn Error + Send + Sync>> {
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::get(path).header(HOST, address.to_string()).body(Empty::<Bytes>::new())?;
    let exchange = async move {
        let response = sender.send_request(request).await?;
        let status = response.status().as_u16();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await?.to_bytes();
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    };
    // `connection` does the I/O for `exchange`, and ends when `exchange` drops its sender.
    let (response, _) = tokio::join!(exchange, connection);
    response
}

/// The address for URLs: that of loopback, if `listen` stands for all.
pub(super) fn connectable_address(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen.port())
}
