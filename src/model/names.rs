//! The names of the built-in channels, as rows, metrics and the command line use them, and those of the demo's data.

use postrider_actors::ChannelName;

pub(crate) const ANNOUNCEMENT: &str = "announcement";
pub(crate) const BACKCHANNEL_LOGOUT: &str = "backchannel_logout";
pub(crate) const EMAIL: &str = "email";
pub(crate) const SCIM: &str = "scim";
pub(crate) const SSF_POLL: &str = "ssf_poll";
pub(crate) const SSF_PUSH: &str = "ssf_push";
pub(crate) const WEBHOOK: &str = "webhook";

pub(crate) const BUILT_IN_CHANNELS: &[&str] =
    &[ANNOUNCEMENT, BACKCHANNEL_LOGOUT, EMAIL, SCIM, SSF_POLL, SSF_PUSH, WEBHOOK];

/// The start of the names of all demos' clients, accounts, customers and operators, in every release.
pub const DEMO_NAME_PREFIX: &str = "postrider-demo-";

/// Parses a name that is a constant in the source code.
#[track_caller]
#[allow(clippy::expect_used)] // a malformed constant fails at every start, and a test reads each one
pub(crate) fn parse_channel_name(constant: &'static str) -> ChannelName {
    constant.parse().expect("a well-formed name")
}
