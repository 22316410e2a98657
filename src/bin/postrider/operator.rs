//! The `--by` flag: the operator that is recorded as the author of a change.

use clap::Args;
use postrider::queue::Operator;

use super::failure::{Exit, Failure};
use super::login::login_name;

/// The author of a change.
#[derive(Debug, Args)]
pub(super) struct OperatorArgument {
    /// Your name, which is stored with the change. Default: your user name on this machine.
    #[arg(id = "by", long = "by", env = "POSTRIDER_OPERATOR", value_name = "NAME")]
    name: Option<String>,
}

impl OperatorArgument {
    pub(super) fn operator(&self) -> Result<Operator, Failure> {
        let name = match &self.name {
            Some(name) => name.clone(),
            None => login_name().ok_or_else(unknown_operator_failure)?,
        };
        Operator::new(name).ok_or_else(|| {
            Failure::new(Exit::Usage, "--by (POSTRIDER_OPERATOR) is not a valid name")
                .advise("use 1 to 200 characters without control characters")
        })
    }

    /// Like [`operator`](Self::operator), but a user without a login name, as in a container, is recorded by number.
    pub(super) fn operator_or_uid(&self) -> Result<Operator, Failure> {
        let user = || login_name().unwrap_or_else(|| format!("uid {}", rustix::process::geteuid().as_raw()));
        Self { name: Some(self.name.clone().unwrap_or_else(user)) }.operator()
    }
}

/// The failure if neither `--by` nor the login name identifies the author.
pub(super) fn unknown_operator_failure() -> Failure {
    Failure::new(Exit::Usage, "cannot find out your user name, which is stored with the change")
        .advise("pass --by NAME, or set POSTRIDER_OPERATOR")
}
