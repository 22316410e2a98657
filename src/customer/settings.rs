//! The settings of an endpoint that a customer may choose. A value that the endpoint already has always passes, because
//! a portal sends back what it has read.

use super::error::ActionError;
use crate::channels::webhook::{Endpoint, EndpointSettings};

/// Operators' lists show these texts, and the host's transactions read and copy them.
const MAX_DESCRIPTION_CHARS: usize = 1000;
const MAX_ENDPOINT_URL_CHARS: usize = 2048;
const MAX_EVENT_TYPE_CHARS: usize = 255;

/// Checks the settings for the endpoint `current`, or for a new one, and takes out those that only operators write.
/// Returns the rate that the customer wants, if it differs from the current rate.
pub(super) fn apply_restrictions(
    current: Option<&Endpoint>,
    url: Option<&str>,
    settings: &mut EndpointSettings,
) -> Result<Option<u32>, ActionError> {
    check_length("url", url, current.map(|current| current.url.as_str()), MAX_ENDPOINT_URL_CHARS)?;
    let current_description = current.map(|current| current.description.as_str());
    check_length("description", settings.description.as_deref(), current_description, MAX_DESCRIPTION_CHARS)?;

    let is_ordered = current.is_some_and(|current| current.is_ordered);
    if settings.is_ordered.take().is_some_and(|wanted| wanted != is_ordered) {
        return Err(ActionError::Restricted(
            "change is_ordered, because order makes the sender's transactions wait for each other; ask an operator",
        ));
    }

    let current_types = current.map(|current| current.event_types.as_slice()).unwrap_or_default();
    for added in settings.event_types.iter().flatten().filter(|wanted| !current_types.contains(wanted)) {
        let no_current_value = None;
        check_length("an event type", Some(added), no_current_value, MAX_EVENT_TYPE_CHARS)?;
        // Each further type would make more of the host's transactions lock the ordering key.
        if is_ordered && !current_types.iter().any(|pattern| event_pattern_covers(pattern, added)) {
            return Err(ActionError::Restricted(
                "add event types to an ordered endpoint; add another endpoint, or ask an operator",
            ));
        }
    }

    if current.is_some() {
        // An operator may be giving the endpoint to another customer at this moment.
        settings.customer = None;
    }
    let current_rate = current.and_then(|current| current.per_second).map_or(0, i32::unsigned_abs);
    Ok(settings.per_second.take().filter(|wanted| *wanted != current_rate))
}

fn check_length(field: &str, text: Option<&str>, current: Option<&str>, max_chars: usize) -> Result<(), ActionError> {
    if text != current && text.is_some_and(|text| text.chars().count() > max_chars) {
        return Err(ActionError::Invalid(format!("{field} has more than {max_chars} characters; shorten it")));
    }
    Ok(())
}

/// Whether `known` wants every event that `added` wants.
fn event_pattern_covers(known: &str, added: &str) -> bool {
    known.strip_suffix('*').is_some_and(|prefix| added.starts_with(prefix))
}
