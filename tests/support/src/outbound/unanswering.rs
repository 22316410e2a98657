//! Ports that accept no connection.

use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;

/// A port without a listener. It stays bound until the process ends, so that no other test's server gets it.
pub async fn vacant() -> u16 {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    Box::leak(Box::new(socket)).local_addr().unwrap().port()
}

/// A port for a program that cannot choose its own. It stays bound until the process ends, so the system gives it to no other
/// test, also while the program is down. The program must set SO_REUSEADDR, as servers do.
pub fn reserved() -> u16 {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    Box::leak(Box::new(socket)).local_addr().unwrap().port()
}

/// A listener whose queue is full. The kernel drops further SYNs, as if the host were silent.
pub struct Unanswering {
    full: TcpListener,
    _queued: Vec<TcpStream>,
}

impl Unanswering {
    pub async fn start() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = socket.listen(1).unwrap();
        let address = full.local_addr().unwrap();
        let mut queued = Vec::new();
        while let Ok(Ok(stream)) = timeout(Duration::from_millis(100), TcpStream::connect(address)).await {
            queued.push(stream);
        }
        Self { full, _queued: queued }
    }

    pub fn port(&self) -> u16 {
        self.full.local_addr().unwrap().port()
    }
}
