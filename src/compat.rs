//! The paths of release 0.1.0. They keep compiling, but the documentation shows only the current ones.
//!
//! Each has its own `doc(hidden)`, because rustdoc lists the re-exports behind a hidden glob.

#[cfg(feature = "http")]
#[doc(hidden)]
pub use crate::channels::mail::unsubscribe;
#[doc(hidden)]
pub use crate::channels::mail::{content, links};
#[doc(hidden)]
pub use crate::channels::{mail, scim, ssf, webhook as webhooks};
#[doc(hidden)]
pub use crate::host::{channel, recorder, subsystem, testing};
#[doc(hidden)]
pub use crate::identity::directory;
#[doc(hidden)]
pub use crate::keys::{secrets, text_file};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use crate::local::postgres as private_postgres;
#[doc(hidden)]
pub use crate::model::{delivery, event, limits};
#[doc(hidden)]
pub use crate::queue::pooler;
#[doc(hidden)]
pub use crate::telemetry::observers;
#[cfg(feature = "http")]
#[doc(hidden)]
pub use crate::web::admin;

/// Now [`keys::signing`](crate::keys::signing) and [`channels::logout`](crate::channels::logout).
#[doc(hidden)]
pub mod signing {
    pub use crate::channels::logout::{
        BACKCHANNEL_LOGOUT_EVENT, FORM_CONTENT_TYPE, InvalidSubject, LOGOUT_TOKEN_LIFETIME, LOGOUT_TOKEN_TYPE,
        LogoutSubject, LogoutToken, logout_token_form,
    };
    pub use crate::keys::signing::*;
}

/// Now in the folder of each channel, and in [`receivers`](crate::receivers).
#[doc(hidden)]
pub mod test_messages {
    pub use crate::channels::logout::send_test as logout;
    pub use crate::channels::mail::{TEST_PAGE as PAGE, send_test as email, send_test_announcement as announcement};
    pub use crate::receivers::refusal;
}
