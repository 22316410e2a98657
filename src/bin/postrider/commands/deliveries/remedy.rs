//! Writes the command that ends a wait or a failure, once its cause is gone.

use postrider::internal::diagnosis::Remedy;

use crate::shell::quoted;

/// The command for the deliveries of a channel, or of one of its owners, that have `error`.
pub(super) fn command(remedy: Remedy, channel: &str, owner: Option<&str>, error: Option<&str>) -> String {
    let whose = owner.map(|owner| format!(" --owner {}", quoted(owner))).unwrap_or_default();
    // Without an error, `make-due` would also send the deliveries that the host delayed on purpose.
    let error = error.map(|error| format!(" --error {error}")).unwrap_or_default();
    match (remedy, owner) {
        (Remedy::Resume, Some(stream)) => format!("postrider streams resume {}", quoted(stream)),
        (Remedy::Resume, None) => "postrider streams list".to_owned(),
        (Remedy::Release, Some(_)) => format!("postrider deliveries release --channel {channel}{whose}"),
        (Remedy::Release, None) => format!("postrider deliveries release --channel {channel} --all"),
        (Remedy::Retry, _) => format!("postrider deliveries retry --channel {channel}{whose}{error}"),
        (Remedy::Cancel, _) => format!("postrider deliveries cancel --status failed --channel {channel}{whose}{error}"),
        (Remedy::Send, _) => format!("postrider deliveries make-due --channel {channel}{whose}{error}"),
    }
}
