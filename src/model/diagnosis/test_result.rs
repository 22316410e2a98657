//! Explains why a test message was not accepted. A customer gets other words than an operator, because a customer can
//! neither change our settings nor fix our faults.

use postrider_actors::Reason;

use super::attempt_error::{AttemptError, error_in_words, peer_noun};
use crate::model::cause::ErrorCause;
use crate::model::error_kinds::{AtFault, KindRow};
use crate::model::http_statuses::StatusRow;
use crate::model::names;

const REFUSED_ENDPOINT_FOR_CUSTOMER: &str =
    "the endpoint's URL is not HTTPS, or leads to an address that is not public; correct the URL or its DNS entry";

const OWN_FAULT_FOR_CUSTOMER: &str =
    "the fault lies with the sender, not with the endpoint; try again later, and tell the sender if it lasts";

/// Explains the error of an operator's test message. A status comes with its meaning and the next step.
pub(crate) fn describe_test_error(channel: &str, error: &str) -> String {
    let words = error_in_words(error);
    match AttemptError::new(error).advice_for_status(channel, true) {
        Some(advice) => format!("{words}; {advice}"),
        None => words,
    }
}

/// Explains the error of a webhook customer's test message. `None` if the operator's words suit the customer too.
pub(crate) fn describe_for_customer(error: &str, cause: Option<ErrorCause>) -> Option<String> {
    if let Some(cause) = cause {
        Some(cause_for_customer(cause).replace("the receiver", peer_noun(names::WEBHOOK)))
    } else if let Some(StatusRow { meaning, fix, .. }) = StatusRow::find(names::WEBHOOK, error) {
        Some(format!("the endpoint answered {error}: {meaning}; {fix}"))
    } else if error.parse() == Ok(Reason::RefusedDestination) {
        Some(REFUSED_ENDPOINT_FOR_CUSTOMER.to_owned())
    } else {
        KindRow::find(error).filter(|row| row.at_fault == AtFault::Service).map(|_| OWN_FAULT_FOR_CUSTOMER.to_owned())
    }
}

const fn cause_for_customer(cause: ErrorCause) -> &'static str {
    match cause {
        ErrorCause::CertificateNotYetValid => {
            "the receiver's certificate is not valid yet by the sender's clock; check its start date, and tell the \
             sender if that has passed"
        }
        ErrorCause::CertificateUntrusted => {
            "the receiver's certificate is not trusted; use one from a public authority, and have the server send \
             its whole chain"
        }
        ErrorCause::NoTls => {
            "the receiver does not speak TLS on this port; correct the port in the URL, or enable TLS there"
        }
        ErrorCause::NoIpv6Route => {
            "the receiver has only IPv6 addresses, which the sender's network cannot reach; ask the sender to \
             enable IPv6, or add an IPv4 address"
        }
        _ => cause.message(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_customer_is_told_neither_to_fix_our_fault_nor_to_change_our_settings() {
        for row in KindRow::all().filter(|row| row.at_fault == AtFault::Service) {
            let words = describe_for_customer(row.kind.name(), None).unwrap_or_default();
            assert!(words.contains("lies with the sender"), "{}", row.kind.name());
        }

        let of_https = ErrorCause::all().filter(|cause| !cause.message().contains("the relay"));
        for cause in of_https {
            let words = describe_for_customer("tls", Some(cause)).unwrap_or_default();
            assert!(!["--", "smtp", "this machine", "replica"].iter().any(|ours| words.contains(ours)), "{words}");
        }
    }
}
