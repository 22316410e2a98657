//! `postrider serve` with its default flags, at mail servers with the settings of their Debian packages. A mail counts
//! when it has reached the mailbox behind the server. The servers need root, or sudo without a password.
//! Only the tests with a spare relay change a default: their attempts have more time.

mod fixture;
mod inbox;
mod server;
mod situations;
mod table;
mod transcript;

/// Makes a test of each situation at each server.
macro_rules! tests {
    ($($situation:ident),* $(,)?) => {
        tests!(@ postfix, Postfix, $($situation),*);
        tests!(@ exim, Exim, $($situation),*);
        tests!(@ opensmtpd, OpenSmtpd, $($situation),*);
    };
    (@ $module:ident, $kind:ident, $($situation:ident),*) => {
        mod $module {
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
                #[ignore = "needs third-party programs: make test-peers"]
                async fn $situation() {
                    super::situations::$situation(super::server::Kind::$kind).await;
                }
            )*
        }
    };
}

tests!(
    a_trickle_of_thirty_resets_reaches_the_mailbox,
    a_newsletter_and_the_resets_after_it_reach_the_mailbox,
    dead_addresses_fail_and_hold_up_no_reset,
    resets_go_to_the_spare_if_relaying_is_denied,
    a_limit_costs_the_server_few_tries_and_all_mail_arrives,
    a_restart_neither_loses_nor_repeats_a_reset,
);

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs third-party programs: make test-peers"]
async fn resets_get_the_next_share_of_postfix_before_a_newsletter() {
    situations::resets_get_the_next_share_before_a_newsletter(server::Kind::Postfix).await;
}
