//! `postrider scim destinations set`: sets the options of a destination.

use clap::{Args, ValueEnum};
use postrider::channels::scim::{ChangeMethod, set_change_method};
use postrider::identity::DestinationId;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::connection::failed;
use crate::failure::Failure;
use crate::tell::tell;

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// The destination's id.
    id: Uuid,
    /// The HTTP method that changes accounts and groups there. auto uses the one that the destination declares, and tries
    /// the other if that one is refused.
    #[arg(long, value_name = "auto|patch|put", hide_possible_values = true)]
    method: Method,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Method {
    Auto,
    Patch,
    Put,
}

impl From<Method> for ChangeMethod {
    fn from(method: Method) -> Self {
        match method {
            Method::Auto => Self::Automatic,
            Method::Patch => Self::Patch,
            Method::Put => Self::Put,
        }
    }
}

pub(super) async fn set(connection: &mut PgConnection, arguments: &SetArguments) -> Result<String, Failure> {
    let id = DestinationId(arguments.id);
    match set_change_method(connection, id, arguments.method.into())
        .await
        .map_err(failed("changing the destination"))?
    {
        true => tell(format!("destination {id} has this method from the next attempt on")),
        false => return Err(super::unknown(id)),
    }
    Ok(String::new())
}
