//! Checks that each number of the two lists in `tests/data` has a test, here or in another suite.

/// Turns each check into a test, and lists their numbers.
macro_rules! checks {
    ($list:ident: $($(#[$attribute:meta])* $number:literal $check:ident,)*) => {
        pub const $list: &[u8] = &[$($number),*];
        mod numbered {
            $(#[test] $(#[$attribute])* fn $check() { super::$check(); })*
        }
    };
}
pub(crate) use checks;

use std::path::PathBuf;

use crate::mail::message::body::BODY;
use crate::mail::message::header_checks::HEADER;
use crate::mail::message::header_text::TEXT;
use crate::mail::message::recipient_checks::RECIPIENT;
use crate::mail::message::unsubscribe::UNSUBSCRIBE;

/// A number, the test file that checks it, and the name of the test.
type Elsewhere = (u8, &'static str, &'static str);

/// Numbers of `smtp_message.md` that are checked in other files.
const SMTP_ELSEWHERE: &[Elsewhere] = &[
    (17, "channels/mail/content/escape.rs", "hostile_names_and_texts_are_shown_as_they_are"),
    (25, "channels/mail/relays/session.rs", "smtp_message_25_the_client_names_itself_and_again_under_tls"),
    (26, "channels/mail/relays/session.rs", "smtp_message_26_starttls_discards_earlier_capabilities"),
    (27, "channels/mail/relays/session.rs", "smtp_message_27_without_tls_there_is_no_login_and_no_mail"),
    (28, "channels/mail/relays/session.rs", "smtp_message_28_the_certificate_is_of_the_relays_name_which_is_the_sni"),
    (29, "channels/mail/relays/session.rs", "smtp_message_29_a_login_goes_by_an_offered_mechanism_only"),
    (30, "channels/mail/relays/session.rs", "smtp_message_30_31_commands_come_in_order_one_by_one_and_are_short"),
    (31, "channels/mail/relays/session.rs", "smtp_message_30_31_commands_come_in_order_one_by_one_and_are_short"),
    (33, "channels/mail/relays/session.rs", "smtp_message_33_the_body_waits_for_354"),
    (34, "channels/mail/relays/session.rs", "smtp_message_34_dots_are_doubled_and_the_end_comes_once"),
    (35, "channels/mail/relays/session.rs", "smtp_message_35_no_lone_cr_or_lf_is_ever_sent"),
    (36, "channels/mail/relays/judge.rs", "every_smtp_reply_vector_has_its_expected_outcome"),
    (37, "channels/mail/relays/judge.rs", "every_smtp_reply_vector_has_its_expected_outcome"),
    (38, "channels/mail/relays/session.rs", "smtp_message_38_a_connection_quits_at_its_message_limit"),
    (39, "channels/mail/relays/session.rs", "smtp_message_39_the_total_timeout_ends_a_stalled_send"),
    (40, "channels/mail/relays/session.rs", "smtp_message_40_a_parameter_is_used_only_where_it_is_offered"),
    (41, "channels/mail/relays/pool.rs", "smtp_message_41_a_connection_carries_one_transaction_at_a_time"),
    (42, "channels/mail/relays/secrecy.rs", "smtp_message_42_only_the_log_of_refusals_has_more_than_codes_and_kinds"),
];

/// Numbers of `unsubscribe.md` that are checked in other files.
const UNSUBSCRIBE_ELSEWHERE: &[Elsewhere] = &[
    (7, "database/identity/link_keys/unsubscribe.rs", "changing_any_character_invalidates_an_unsubscribe_token"),
    (8, "database/identity/link_keys/unsubscribe.rs", "an_unsubscribe_token_does_not_reveal_the_account_id"),
    (9, "channels/mail/dkim.rs", "unsubscribe_09_a_signature_covers_both_fields_and_lists_them"),
    (12, "channels/mail/unsubscribe.rs", "a_wrong_token_changes_nothing_and_is_answered_as_a_right_one"),
    (13, "channels/mail/unsubscribe.rs", "a_token_of_an_older_key_is_good_while_the_key_is_there"),
    (14, "channels/mail/unsubscribe.rs", "a_post_unsubscribes_one_recipient_and_is_idempotent"),
    (15, "channels/mail/unsubscribe.rs", "a_multipart_body_is_taken_too"),
    (16, "channels/mail/unsubscribe.rs", "c22_a_get_changes_nothing_and_shows_a_form_that_posts"),
    (17, "channels/mail/unsubscribe.rs", "c22_a_get_changes_nothing_and_shows_a_form_that_posts"),
    (18, "channels/mail/unsubscribe.rs", "a_post_unsubscribes_one_recipient_and_is_idempotent"),
    (19, "channels/mail/unsubscribe.rs", "a_wrong_token_changes_nothing_and_is_answered_as_a_right_one"),
    (20, "channels/mail/unsubscribe.rs", "a_post_unsubscribes_one_recipient_and_is_idempotent"),
    (21, "channels/mail/unsubscribe.rs", "a_post_that_does_not_say_one_click_changes_nothing_and_gets_400"),
    (
        22,
        "database/identity/announcements.rs",
        "an_announcement_has_a_mail_only_while_its_recipient_can_and_wants_to_have_it",
    ),
    (23, "channels/mail/unsubscribe.rs", "a_post_unsubscribes_one_recipient_and_is_idempotent"),
];

fn numbers(list: &str) -> Vec<u8> {
    list.lines().filter_map(|line| line.split_once(". ")?.0.parse().ok()).collect()
}

#[track_caller]
fn assert_all_are_checked(list: &str, here: &[u8], elsewhere: &[Elsewhere]) {
    let mut checked: Vec<u8> = here.iter().copied().chain(elsewhere.iter().map(|(number, ..)| *number)).collect();
    checked.sort_unstable();
    assert_eq!(checked, numbers(list), "each number is checked in one place");
    for (number, file, check) in elsewhere {
        let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests", file].iter().collect();
        let tests = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{number}: {file}: {error}"));
        assert!(tests.contains(&format!("fn {check}()")), "{number}: {file} has no {check}");
    }
}

#[test]
fn every_number_of_smtp_message_md_has_its_check() {
    assert_all_are_checked(
        include_str!("../../../data/smtp_message.md"),
        &[HEADER, TEXT, BODY, RECIPIENT].concat(),
        SMTP_ELSEWHERE,
    );
}

#[test]
fn every_number_of_unsubscribe_md_has_its_check() {
    assert_all_are_checked(include_str!("../../../data/unsubscribe.md"), UNSUBSCRIBE, UNSUBSCRIBE_ELSEWHERE);
}
