//! A mailbox that notes when each mail arrives.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use postrider::local::mailbox::Mailbox;
use tokio::task::JoinSet;

#[derive(Clone)]
pub struct Arrival {
    /// The recipient's local part. A server's aliases change the domain.
    pub name: String,
    pub at: Instant,
}

pub struct Inbox {
    pub address: SocketAddr,
    arrivals: Arc<Mutex<Vec<Arrival>>>,
    _task: JoinSet<()>,
}

impl Inbox {
    pub async fn start() -> Self {
        let mailbox = Mailbox::start(None).await.unwrap();
        let (address, arrivals) = (mailbox.address(), Arc::new(Mutex::new(Vec::new())));
        let (mut task, noted) = (JoinSet::new(), Arc::clone(&arrivals));
        task.spawn(async move {
            loop {
                mailbox.changed().await;
                for mail in mailbox.take() {
                    noted.lock().unwrap().push(Arrival { name: local_part(&mail.to).to_owned(), at: Instant::now() });
                }
            }
        });
        Self { address, arrivals, _task: task }
    }

    pub fn arrivals(&self) -> Vec<Arrival> {
        self.arrivals.lock().unwrap().clone()
    }
}

pub fn local_part(address: &str) -> &str {
    address.split('@').next().unwrap()
}
