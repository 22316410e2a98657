//! The compiler checks that these released futures stay `Sync`, which a box would end. `make api` cannot see that.
#![expect(dead_code)]

use std::time::Duration;

use postrider::local::ca::Identity;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use postrider::primary::{DatabaseUrl, Primary};
use postrider::{Postrider, Subsystem};

fn released_futures(post: &Postrider, subsystem: &Subsystem, url: DatabaseUrl, identity: Identity) {
    fn is_send_and_sync(_: impl Future + Send + Sync) {}

    is_send_and_sync(post.shut_down());
    is_send_and_sync(post.failed());
    is_send_and_sync(subsystem.shut_down());
    is_send_and_sync(subsystem.ended());
    is_send_and_sync(Primary::find(url, Duration::ZERO));
    is_send_and_sync(Mailbox::start(None));
    is_send_and_sync(Receiver::start(identity, |_, _| Answer::Silence));
}
