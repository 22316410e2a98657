//! A TLS front for a SCIM server, or for a script that plays one. It records the requests and loses those that a test
//! names.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use sqlx::PgPool;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use support::outbound::Ca;

/// A request as it arrived.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    /// Path and query.
    pub target: String,
    pub head: String,
    pub body: Value,
}

impl Request {
    /// The value of a header, whose name is given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub fn line(&self) -> String {
        format!("{} {}", self.method, self.target)
    }
}

/// A fault in the handling of one request.
#[derive(Clone)]
pub enum Lost {
    /// The request never arrives.
    Request,
    /// The request is carried out, but its answer never arrives.
    Answer,
    /// The request is carried out, but another claim takes the delivery before the answer arrives.
    Lease(PgPool),
}

/// The source of the answers.
#[derive(Clone)]
pub enum Behind {
    /// An HTTP server on this port.
    Server(u16),
    /// A function that returns a status line with header lines, and a body, for each request.
    Script(Arc<Script>),
}

type Script = dyn Fn(&Request) -> (String, String) + Send + Sync;

#[derive(Default)]
struct Log {
    connections: usize,
    requests: Vec<Request>,
    faults: HashMap<usize, Lost>,
    takes: Duration,
    refuses_next_write: bool,
    refused_text: Option<&'static str>,
    /// Requests with their answers, if a test has asked for them.
    transcript: Option<String>,
}

/// Stops when dropped.
pub struct Front {
    port: u16,
    log: Arc<Mutex<Log>>,
    task: JoinHandle<()>,
}

impl Front {
    pub async fn start(ca: &Ca, behind: Behind) -> Self {
        let acceptor = TlsAcceptor::from(Arc::new(ca.certify(&["127.0.0.1"]).server_config()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let log = Arc::new(Mutex::new(Log::default()));
        let shared = Arc::clone(&log);
        let task = tokio::spawn(async move {
            let mut serving = JoinSet::new(); // aborted with this task
            loop {
                let (tcp, _) = listener.accept().await.unwrap();
                let _ = tcp.set_nodelay(true); // otherwise a second write waits 40 ms for an acknowledgement
                shared.lock().unwrap().connections += 1;
                let (acceptor, behind, log) = (acceptor.clone(), behind.clone(), Arc::clone(&shared));
                serving.spawn(async move {
                    let Ok(mut stream) = acceptor.accept(tcp).await else { return };
                    while serve(&mut stream, &behind, &log).await.is_some() {}
                    let _ = stream.shutdown().await;
                });
            }
        });
        Self { port, log, task }
    }

    pub fn url(&self) -> String {
        format!("https://127.0.0.1:{}/v2", self.port)
    }

    pub fn connections(&self) -> usize {
        self.log.lock().unwrap().connections
    }

    /// The requests since the last call.
    pub fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.log.lock().unwrap().requests)
    }

    /// The first lines of the requests since the last call, without queries.
    pub fn lines(&self) -> Vec<String> {
        let line = |request: Request| request.line().split('?').next().unwrap().to_owned();
        self.requests().into_iter().map(line).collect()
    }

    /// Injects a fault into the `nth` request from now on, counted from 0.
    pub fn fault(&self, nth: usize, fault: Lost) {
        let mut log = self.log.lock().unwrap();
        let nth = log.requests.len() + nth;
        log.faults.insert(nth, fault);
    }

    /// Answers the next request that is not a GET with 503, and does not pass it on.
    pub fn refuse_next_write(&self) {
        self.log.lock().unwrap().refuses_next_write = true;
    }

    /// Answers each request that has this text in its body with 400, and does not pass it on.
    pub fn refuse_bodies_with(&self, text: &'static str) {
        self.log.lock().unwrap().refused_text = Some(text);
    }

    /// The requests with their answers since the last call. The first call starts the transcript.
    pub fn transcript(&self) -> String {
        self.log.lock().unwrap().transcript.replace(String::new()).unwrap_or_default()
    }

    /// Makes every request take at least this long.
    pub fn takes(&self, time: Duration) {
        self.log.lock().unwrap().takes = time;
    }

    /// The number of faults that are still to come.
    pub fn faults_left(&self) -> usize {
        let log = self.log.lock().unwrap();
        log.faults.len() + usize::from(log.refuses_next_write)
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Handles one request. Returns `None` when the connection is over.
async fn serve(stream: &mut TlsStream<TcpStream>, behind: &Behind, log: &Mutex<Log>) -> Option<()> {
    let bytes = read_request(stream).await?;
    let text = String::from_utf8(bytes).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let mut first = head.split(' ');
    let (method, target) = (first.next().unwrap().to_owned(), first.next().unwrap().to_owned());
    let body = if body.is_empty() { Value::Null } else { serde_json::from_str(body).unwrap() };
    let request = Request { method, target, head: head.to_owned(), body };
    let (fault, takes) = {
        let mut log = log.lock().unwrap();
        log.requests.push(request.clone());
        let number = log.requests.len() - 1;
        (log.faults.remove(&number), log.takes)
    };
    tokio::time::sleep(takes).await;
    if let Some(Lost::Request) = fault {
        return None;
    }
    let is_refused = request.method != "GET" && std::mem::take(&mut log.lock().unwrap().refuses_next_write);
    let has_refused_text = log.lock().unwrap().refused_text.is_some_and(|text| request.body.to_string().contains(text));
    let answer = match behind {
        _ if is_refused => b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n".to_vec(),
        _ if has_refused_text => b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n".to_vec(),
        Behind::Server(port) => forward(*port, &text).await?,
        Behind::Script(answer) => {
            let (head, body) = answer(&request);
            format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
        }
    };
    if let Some(transcript) = &mut log.lock().unwrap().transcript {
        let answer = String::from_utf8_lossy(&answer);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        *transcript += &format!("> {} {}\n< {} {body}\n", request.line(), request.body, head.lines().next().unwrap());
    }
    match fault {
        Some(Lost::Answer) => return None,
        // A lease outlasts its attempt, so the test ends this one when no attempt is under way.
        Some(Lost::Lease(pool)) if request.method != "GET" => {
            let lose =
                "update postrider.deliveries set claim_token = gen_random_uuid(), due_at = now() + interval '1 day'
                         where claim_token is not null";
            sqlx::query(lose).execute(&pool).await.unwrap();
        }
        _ => {}
    }
    stream.write_all(&answer).await.ok()?;
    stream.flush().await.ok()
}

/// Forwards a request as HTTP/1.0, so that the server sends no chunks and closes after its answer. The client's own
/// connection stays open. Returns `None` if the server is gone.
async fn forward(port: u16, request: &str) -> Option<Vec<u8>> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    server.write_all(request.replacen(" HTTP/1.1\r\n", " HTTP/1.0\r\n", 1).as_bytes()).await.ok()?;
    let mut answer = String::new();
    server.read_to_string(&mut answer).await.ok()?;

    let (head, body) = answer.split_once("\r\n\r\n")?;
    let is_framing = |line: &str| {
        let line = line.to_ascii_lowercase();
        line.starts_with("connection:") || line.starts_with("content-length:")
    };
    let (_version, head) = head.split_once(' ').unwrap();
    let head = head.lines().filter(|line| !is_framing(line)).collect::<Vec<_>>().join("\r\n");
    Some(format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes())
}

/// Reads a head, and a body of the length that its Content-Length gives.
async fn read_request(stream: &mut TlsStream<TcpStream>) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let mut part = [0; 4096];
        let read = stream.read(&mut part).await.ok().filter(|read| *read > 0)?;
        bytes.extend_from_slice(&part[..read]);
        let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") else { continue };
        let head = std::str::from_utf8(&bytes[..end]).unwrap();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        if bytes.len() >= end + 4 + length.map_or(0, |length| length.parse().unwrap()) {
            return Some(bytes);
        }
    }
}
