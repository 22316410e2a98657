//! Mail through the HTTP APIs of providers.

/// Makes a test for each provider from a function that takes one.
macro_rules! for_each_provider {
    ($(#[$attribute:meta])* $test:ident) => {
        mod $test {
            for_each_provider!(@ $test, resend, Resend, $(#[$attribute])*);
            for_each_provider!(@ $test, postmark, Postmark, $(#[$attribute])*);
            for_each_provider!(@ $test, ses, Ses, $(#[$attribute])*);
            for_each_provider!(@ $test, mailgun, Mailgun, $(#[$attribute])*);
        }
    };
    (@ $test:ident, $name:ident, $provider:ident, $(#[$attribute:meta])*) => {
        #[tokio::test]
        $(#[$attribute])*
        async fn $name() {
            super::$test(super::Provider::$provider).await;
        }
    };
}

mod connection;
mod delivery;
pub mod mock;
mod operators;
mod permissions;
mod receipts;
mod sdks;
pub mod service;
mod shapes;
