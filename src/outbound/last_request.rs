//! Writes the facts about a request into the report of the current attempt, for the delivery's history.
//!
//! The HTTPS and SMTP clients call these functions, so every channel that uses them keeps its codes without any code of
//! its own. Outside an attempt and `with_own_report`, the functions do nothing.

use std::net::SocketAddr;
use std::sync::Arc;

use postrider_actors::ReplyCode;
use postrider_actors::internal::{EnhancedStatus, Receipt, with_current_report};

use crate::model::cause::ErrorCause;
use crate::model::receipt::ProviderMessageId;

/// Notes how a request ended; `None` if it got no response.
pub(crate) fn set_last_code(code: Option<ReplyCode>) {
    with_current_report(|report| report.code = code);
}

/// Notes why the attempt failed; `None` if the cause has no name.
pub(crate) fn set_last_cause(cause: Option<ErrorCause>) {
    with_current_report(|report| report.cause = cause.map(ErrorCause::as_str));
}

/// Notes the enhanced status code of a relay's refusal.
pub(crate) fn set_enhanced_status(status: Option<EnhancedStatus>) {
    with_current_report(|report| report.enhanced_status = status);
}

/// Notes that a relay has accepted the attempt's mail. `relay` is its URL without the login.
pub(crate) fn set_receipt(relay: String, id: Option<ProviderMessageId>) {
    let receipt = Receipt { relay, provider_message_id: id.map(String::from) };
    with_current_report(|report| report.receipt = Some(Arc::new(receipt)));
}

/// Forgets the request before this one, because the sender may end the attempt before this one has a response.
pub(super) fn begin_request() {
    set_last_code(None);
    set_enhanced_status(None);
    set_request_sent(false);
}

pub(super) fn set_request_sent(was_sent: bool) {
    with_current_report(|report| {
        report.was_sent = Some(was_sent);
        report.was_connection_stale = false;
    });
}

/// Notes the addresses that the request may go to.
pub(super) fn report_addresses(addresses: &Arc<[SocketAddr]>) {
    with_current_report(|report| report.addresses = Some(Arc::clone(addresses)));
}

pub(super) fn set_connection_stale() {
    with_current_report(|report| report.was_connection_stale = true);
}

/// The fault that this attempt noted last.
pub(crate) fn last_cause() -> Option<ErrorCause> {
    with_current_report(|report| ErrorCause::of_report(report)).flatten()
}
