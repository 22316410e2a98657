//! An HTTP client that sends each request as it is written, on a connection of its own.

use std::fmt::Display;
use std::io;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::program::TIMEOUT;

pub const FORM: &str = "application/x-www-form-urlencoded";

/// Sends a [`Request`] in one call. Each of `headers` ends with CRLF.
pub async fn request(address: &str, line: &str, headers: &str, body: &str) -> Response {
    Request::new(address, line).raw_headers(headers).body(body).send().await
}

/// A request. It gets the headers `Host`, `Connection` and `Content-Length` unless the test sets them.
#[must_use]
pub struct Request {
    address: String,
    line: String,
    version: &'static str,
    headers: String,
    body: String,
}

impl Request {
    /// `line` is a method and a path, such as `GET /metrics`.
    pub fn new(address: impl Display, line: &str) -> Self {
        Self {
            address: address.to_string(),
            line: line.to_owned(),
            version: "HTTP/1.0",
            headers: String::new(),
            body: String::new(),
        }
    }

    /// The default is HTTP/1.0, because this client does not decode a chunked response.
    pub fn http_1_1(self) -> Self {
        Self { version: "HTTP/1.1", ..self }
    }

    pub fn header(self, name: &str, value: &str) -> Self {
        self.raw_headers(&format!("{name}: {value}\r\n"))
    }

    pub fn bearer_auth(self, token: &str) -> Self {
        self.header("Authorization", &format!("Bearer {token}"))
    }

    /// Each of `lines` ends with CRLF.
    pub fn raw_headers(mut self, lines: &str) -> Self {
        self.headers.push_str(lines);
        self
    }

    pub fn body(self, body: &str) -> Self {
        Self { body: body.to_owned(), ..self }
    }

    pub async fn send(self) -> Response {
        self.try_send().await.expect("a response")
    }

    /// Returns an error if the connection fails or ends without a response. Panics if the server stays silent.
    pub async fn try_send(self) -> io::Result<Response> {
        Response::read(self.start().await?).await
    }

    /// Sends the request, and leaves the response for [`Response::read`].
    pub async fn start(self) -> io::Result<TcpStream> {
        let Self { address, line, version, mut headers, body } = self;
        let length = body.len().to_string();
        for (name, value) in [("Host:", address.as_str()), ("Connection:", "close"), ("Content-Length:", &length)] {
            if !headers.lines().any(|header| header.starts_with(name)) {
                headers += &format!("{name} {value}\r\n");
            }
        }
        let write = async {
            let mut stream = TcpStream::connect(&address).await?;
            stream.write_all(format!("{line} {version}\r\n{headers}\r\n{body}").as_bytes()).await?;
            Ok(stream)
        };
        timeout(TIMEOUT, write).await.expect("the server reads the request in time")
    }
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    /// The status line and the headers, in lower case.
    pub head: String,
    /// The head as the server wrote it.
    pub raw_head: String,
    pub body: String,
}

impl Response {
    /// Reads until the server closes the connection.
    pub async fn read(mut stream: TcpStream) -> io::Result<Self> {
        let mut text = String::new();
        timeout(TIMEOUT, stream.read_to_string(&mut text)).await.expect("a response in time")?;
        Self::parse(&text).ok_or_else(|| io::Error::other(format!("not an HTTP response: {text:?}")))
    }

    fn parse(text: &str) -> Option<Self> {
        let (head, body) = text.split_once("\r\n\r\n")?;
        let status = head.strip_prefix("HTTP/1.")?.split(' ').nth(1)?.parse().ok()?;
        Some(Self { status, head: head.to_lowercase(), raw_head: head.to_owned(), body: body.to_owned() })
    }

    /// The body as JSON, or null if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Asserts the status, and returns the [JSON](Self::json).
    #[track_caller]
    pub fn is(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        self.json()
    }

    /// The status, the head in lower case, and the body.
    pub fn into_parts(self) -> (u16, String, String) {
        (self.status, self.head, self.body)
    }
}
