//! An HTTPS server and a relay on the host's own TLS provider. Those of the other tests need the feature `cli`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tokio::sync::watch;

use crate::Any;

const END_OF_HEAD: &str = "\r\n\r\n";

type Stream = BufReader<StreamOwned<ServerConnection, TcpStream>>;
/// The head and the body of each request and mail.
type Received = watch::Sender<Vec<(String, String)>>;

pub struct Receivers {
    /// In PEM.
    pub certificate: String,
    pub smtp: SocketAddr,
    https: SocketAddr,
    received: Received,
}

impl Receivers {
    pub fn start() -> Any<Self> {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        #[expect(deprecated, reason = "it takes the host's default provider")]
        let tls = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key)?;
        let (tls, received) = (Arc::new(tls), Received::default());
        let smtp = listen(tls.clone(), received.clone(), answer_smtp)?;
        Ok(Self { certificate: own.cert.pem(), smtp, https: listen(tls, received.clone(), answer_http)?, received })
    }

    pub fn url(&self, path: &str) -> String {
        format!("https://{}/{path}", self.https)
    }

    /// The head and the body of each request or mail so far with `text` in its head.
    pub fn all_under(&self, text: &str) -> Vec<(String, String)> {
        self.received.borrow().iter().filter(|(head, _)| head.contains(text)).cloned().collect()
    }

    /// Waits for a request or mail with `text` in its head.
    pub async fn body_under(&self, text: &str) -> Any<String> {
        let mut received = self.received.subscribe();
        loop {
            if let Some((_, body)) = received.borrow_and_update().iter().find(|(head, _)| head.contains(text)) {
                return Ok(body.clone());
            }
            received.changed().await?;
        }
    }
}

fn listen(tls: Arc<ServerConfig>, received: Received, answer: fn(Stream, Received) -> Any<()>) -> Any<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for socket in listener.incoming() {
            let (tls, received) = (ServerConnection::new(tls.clone()), received.clone());
            thread::spawn(move || answer(BufReader::new(StreamOwned::new(tls?, socket?)), received));
        }
    });
    Ok(address)
}

fn answer_http(mut stream: Stream, received: Received) -> Any<()> {
    loop {
        let head = read_until(&mut stream, END_OF_HEAD)?.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).ok_or("no length")?.parse()?;
        let body = std::io::read_to_string(stream.by_ref().take(length))?;
        received.send_modify(|all| all.push((head, body)));
        say(&mut stream, "HTTP/1.1 204 No Content\r\n")?;
    }
}

fn answer_smtp(mut stream: Stream, received: Received) -> Any<()> {
    say(&mut stream, "220 ready")?;
    loop {
        match read_until(&mut stream, "\r\n")?.trim_end() {
            "QUIT" => return say(&mut stream, "221 bye"),
            "DATA" => {
                say(&mut stream, "354 go on")?;
                let mail = (read_until(&mut stream, END_OF_HEAD)?, read_until(&mut stream, "\r\n.\r\n")?);
                received.send_modify(|all| all.push(mail));
            }
            _ => {}
        }
        say(&mut stream, "250 ok")?;
    }
}

fn read_until(stream: &mut Stream, end: &str) -> Any<String> {
    let mut text = String::new();
    while !text.ends_with(end) {
        if stream.read_line(&mut text)? == 0 {
            return Err("the client has closed the connection".into());
        }
    }
    Ok(text)
}

fn say(stream: &mut Stream, line: &str) -> Any<()> {
    stream.get_mut().write_all(format!("{line}\r\n").as_bytes())?;
    Ok(stream.get_mut().flush()?)
}
