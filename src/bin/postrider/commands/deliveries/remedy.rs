//! Writes the command that ends a wait or a failure, once its cause is gone.

use postrider::internal::diagnosis::{RELEASE_RESTORED_COMMAND, Remedy};

use crate::shell::shell_quote;

/// The command for the deliveries of a channel, or of one of its owners, that have `error` with one of `causes`.
pub(super) fn format_command(
    remedy: Remedy,
    channel: &str,
    owner: Option<&str>,
    error: Option<&str>,
    causes: Option<&str>,
) -> String {
    let owner_flag = owner.map(|owner| format!(" --owner {}", shell_quote(owner))).unwrap_or_default();
    let causes = causes.map(|causes| format!(" --cause {causes}")).unwrap_or_default();
    let error = error.map(|error| format!(" --error {error}{causes}")).unwrap_or_default();
    match (remedy, owner) {
        (Remedy::Resume, Some(stream)) => format!("postrider streams resume {}", shell_quote(stream)),
        (Remedy::Resume, None) => "postrider streams list".to_owned(),
        (Remedy::Release, Some(_)) => format!("postrider deliveries release --channel {channel}{owner_flag}"),
        (Remedy::Release, None) => format!("postrider deliveries release --channel {channel} --all"),
        (Remedy::ReleaseRestored, _) => RELEASE_RESTORED_COMMAND.to_owned(),
        (Remedy::Retry, _) => format!("postrider deliveries retry --channel {channel}{owner_flag}{error}"),
        (Remedy::Cancel, _) => {
            format!("postrider deliveries cancel --status failed --channel {channel}{owner_flag}{error}")
        }
        (Remedy::Send, _) => format!("postrider deliveries make-due --channel {channel}{owner_flag}{error}"),
    }
}
