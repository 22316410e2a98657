//! The paths of release 0.1.0. They keep compiling, but the documentation shows only the current ones.

#[cfg(feature = "http")]
pub use crate::channels::mail::unsubscribe;
pub use crate::channels::mail::{content, links};
pub use crate::channels::{mail, scim, ssf, webhook as webhooks};
pub use crate::host::{channel, recorder, subsystem, testing};
pub use crate::identity::directory;
pub use crate::keys::{secrets, text_file};
#[cfg(feature = "cli")]
pub use crate::local::postgres as private_postgres;
pub use crate::model::{delivery, event, limits};
pub use crate::queue::pooler;
pub use crate::telemetry::observers;
#[cfg(feature = "http")]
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
