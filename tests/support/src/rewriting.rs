//! A relay that replaces a word in what passes, so that the tests' server looks older, managed or not on Linux.

use std::path::PathBuf;

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, UnixStream};
use tokio::task::JoinSet;

/// A word and its replacement, in both directions. They have the same length, because messages state theirs.
pub type Word<'a> = (&'a str, &'a str);

/// Listens on loopback until it is dropped.
pub struct Rewriting {
    pub options: PgConnectOptions,
    _accepting: JoinSet<()>,
}

impl Rewriting {
    pub async fn start(options: &PgConnectOptions, word: Word<'_>) -> Self {
        assert_eq!(word.0.len(), word.1.len());
        let word = (word.0.to_owned(), word.1.to_owned());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let socket = options.get_socket().expect("the tests' server listens on a socket");
        let server = socket.join(format!(".s.PGSQL.{}", options.get_port()));
        let options = PgConnectOptions::new_without_pgpass()
            .host("127.0.0.1")
            .port(port)
            .username(options.get_username())
            .database(options.get_database().unwrap())
            .ssl_mode(PgSslMode::Disable);
        let mut accepting = JoinSet::new();
        accepting.spawn(accept(listener, server, word));
        Self { options, _accepting: accepting }
    }
}

async fn accept(listener: TcpListener, server: PathBuf, word: (String, String)) {
    let mut connections = JoinSet::new();
    loop {
        let (client, _) = listener.accept().await.unwrap();
        let server = UnixStream::connect(&server).await.unwrap();
        let word = word.clone();
        connections.spawn(async move {
            let ((from_client, to_client), (from_server, to_server)) =
                (tokio::io::split(client), tokio::io::split(server));
            tokio::join!(pass(from_client, to_server, &word), pass(from_server, to_client, &word));
        });
    }
}

/// Replaces the word if one read holds the whole of it. The messages of these tests are short enough.
async fn pass(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, (said, heard): &(String, String)) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(read @ 1..) = from.read(&mut buffer).await {
        let passing = &mut buffer[..read];
        for at in 0..(read + 1).saturating_sub(said.len()) {
            if passing[at..].starts_with(said.as_bytes()) {
                passing[at..at + said.len()].copy_from_slice(heard.as_bytes());
            }
        }
        if to.write_all(passing).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
}
