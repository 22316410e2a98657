//! A proxy that records what a client and a mail server say. The servers' logs differ, and leave out some commands.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// The commands from one MAIL to the next.
#[derive(Debug, Default)]
pub struct Transaction {
    pub recipients: Vec<String>,
    /// Every 4xx and 5xx, also for the commands that were pipelined behind a refused one.
    pub refusals: Vec<String>,
    pub is_accepted: bool,
}

pub struct Transcript {
    pub address: SocketAddr,
    connections: Arc<Mutex<Vec<Arc<Connection>>>>,
    _task: JoinSet<()>,
}

impl Transcript {
    /// Forwards each connection to `port` on 127.0.0.1. The server sees `source` as its client.
    pub async fn start(source: Ipv4Addr, port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, connections) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let (mut task, recorded) = (JoinSet::new(), Arc::clone(&connections));
        task.spawn(async move {
            let mut forwarding = JoinSet::new();
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let connection = Arc::<Connection>::default();
                recorded.lock().unwrap().push(Arc::clone(&connection));
                forwarding.spawn(async move { connection.forward(client, source, port).await });
            }
        });
        Self { address, connections, _task: task }
    }

    pub fn by_connection(&self) -> Vec<Vec<Transaction>> {
        self.connections.lock().unwrap().iter().map(|connection| connection.transactions()).collect()
    }

    pub fn transactions(&self) -> Vec<Transaction> {
        self.by_connection().into_iter().flatten().collect()
    }

    pub fn refused_tries(&self) -> usize {
        self.transactions().iter().filter(|tried| !tried.is_accepted && !tried.refusals.is_empty()).count()
    }

    pub fn times_named(&self, address: &str) -> usize {
        self.transactions().iter().flat_map(|tried| &tried.recipients).filter(|named| *named == address).count()
    }

    /// The most refusals that one connection got without an accepted mail between them.
    pub fn most_errors_in_a_row(&self) -> usize {
        let connections = self.by_connection();
        let runs = connections.iter().flat_map(|transactions| transactions.split(|tried| tried.is_accepted));
        runs.map(|run| run.iter().map(|tried| tried.refusals.len()).sum()).max().unwrap_or(0)
    }
}

#[derive(Default)]
struct Connection {
    from_client: Mutex<String>,
    from_server: Mutex<String>,
}

impl Connection {
    async fn forward(&self, mut client: TcpStream, source: Ipv4Addr, port: u16) -> io::Result<()> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        let mut server = socket.connect((Ipv4Addr::LOCALHOST, port).into()).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((commands, to_client), (replies, to_server)) = (client.split(), server.split());
        tokio::try_join!(copy(commands, to_server, &self.from_client), copy(replies, to_client, &self.from_server))?;
        Ok(())
    }

    /// Pairs each command with its reply. Leaves out the commands that have none yet.
    fn transactions(&self) -> Vec<Transaction> {
        let (from_client, from_server) = (self.from_client.lock().unwrap(), self.from_server.lock().unwrap());
        let is_last_line = |line: &&str| line.as_bytes().get(3) != Some(&b'-');
        let replies_after_greeting = from_server.lines().filter(is_last_line).skip(1);
        let (mut lines, mut transactions, mut is_in_message) = (from_client.lines(), Vec::new(), false);
        for reply in replies_after_greeting {
            let Some(command) = lines.find(|line| !is_in_message || *line == ".") else { break };
            is_in_message = reply.starts_with("354");
            if command.starts_with("MAIL ") {
                transactions.push(Transaction::default());
            }
            let Some(transaction) = transactions.last_mut() else { continue };
            if let Some((address, _)) = command.strip_prefix("RCPT TO:<").and_then(|rest| rest.split_once('>')) {
                transaction.recipients.push(address.to_owned());
            }
            if reply.starts_with(['4', '5']) {
                transaction.refusals.push(reply.to_owned());
            }
            transaction.is_accepted |= command == "." && reply.starts_with('2');
        }
        transactions
    }
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, record: &Mutex<String>) -> io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        record.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..length]));
        to.write_all(&buffer[..length]).await?;
    }
}
