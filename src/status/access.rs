//! Names the users who may still have access at a SCIM destination, and gives the next step.

use std::collections::BTreeMap;

use serde::Serialize;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::channels::receiver_names;
use crate::channels::scim::remaining_access::{AccessHolder, Name, find_access_holders};
use crate::model::boxed::BoxFuture;
use crate::model::error_kinds::{ACCESS_REMAINS, UNCONFIRMED_DELETION};
use crate::model::names;
use crate::queue::Counted;

/// The summary and the page name this many users and groups in one warning.
const MAX_LISTED: usize = 10;
const MAX_NAME_CHARS: usize = 100;

/// The access that may remain at one destination, and that needs the same step.
#[derive(Debug)]
pub struct AccessWarning {
    /// The destination's id.
    pub owner: String,
    /// The destination's name, or else its id.
    pub destination: String,
    /// The next step, in sentences.
    pub next_step: &'static str,
    /// Sorted by their words.
    pub holders: Vec<RemainingAccess>,
    /// There may be more holders.
    pub is_truncated: bool,
}

/// A user, or the former members of a group, who may still have access. docs/cli.md documents the fields.
#[derive(Debug, Serialize)]
pub struct RemainingAccess {
    /// The user and the group in words.
    pub who: String,
    /// The user name, or else the host's id, or else the id at the destination.
    pub user: Option<String>,
    /// The group, named in the same way.
    pub group: Option<String>,
    /// The failed delivery.
    pub delivery: Uuid,
    /// The error of that delivery.
    pub error: String,
}

impl AccessWarning {
    /// The holders that a view names.
    pub fn listed(&self) -> &[RemainingAccess] {
        &self.holders[..self.holders.len().min(MAX_LISTED)]
    }

    /// The other holders in words, such as "and 40 more".
    pub fn unlisted(&self) -> Option<String> {
        match self.holders.len().saturating_sub(MAX_LISTED) as u64 {
            0 => self.is_truncated.then(|| "and maybe more".to_owned()),
            least => Some(format!("and {} more", Counted { least, more: self.is_truncated })),
        }
    }
}

/// Reads the warnings of all destinations, or of `owner`.
///
/// # Errors
/// The database failed.
pub fn read_access_warnings<'a>(
    connection: &'a mut PgConnection,
    owner: Option<&'a str>,
) -> BoxFuture<'a, Result<Vec<AccessWarning>, sqlx::Error>> {
    Box::pin(async move {
        let found = find_access_holders(connection, owner).await?;
        let mut grouped: BTreeMap<_, Vec<RemainingAccess>> = BTreeMap::new();
        for holder in found.holders {
            let key = (holder.destination.to_string(), next_step(&holder.error));
            grouped.entry(key).or_default().push(describe(holder));
        }
        if grouped.is_empty() {
            return Ok(Vec::new());
        }

        // A role that may only use the queue sees ids instead.
        let owners = Vec::from_iter(grouped.keys().map(|(owner, _)| (names::SCIM, owner.as_str())));
        let destinations = receiver_names(connection, &owners).await.unwrap_or_default();

        let mut warnings = Vec::new();
        for ((owner, next_step), mut holders) in grouped {
            holders.sort_by(|one, other| one.who.cmp(&other.who));
            let destination = destinations.get(&(names::SCIM.to_owned(), owner.clone())).unwrap_or(&owner).clone();
            warnings.push(AccessWarning { owner, destination, next_step, holders, is_truncated: found.is_truncated });
        }
        Ok(warnings)
    })
}

fn next_step(error: &str) -> &'static str {
    if error == ACCESS_REMAINS.name() {
        "End the access at the destination, and then retry the delivery. If the access may stay, cancel the delivery."
    } else if error == UNCONFIRMED_DELETION.name() {
        "Delete the user or group at the destination if it is there, and then cancel the delivery."
    } else {
        "Fix the cause of the error, and then retry the delivery. If that takes time, end the access at the \
         destination yourself."
    }
}

fn describe(AccessHolder { delivery, error, user, group, .. }: AccessHolder) -> RemainingAccess {
    let who = match (user.as_ref().map(name_in_words), group.as_ref().map(name_in_words)) {
        (Some(user), Some(group)) => format!("the user {user}, in the group {group}"),
        (Some(user), None) => format!("the user {user}"),
        (None, group) => format!("former members of the group {}", group.unwrap_or_default()),
    };

    let text = |(Name::Own(text) | Name::Remote(text))| text;
    RemainingAccess { who, user: user.map(text), group: group.map(text), delivery, error }
}

fn name_in_words(name: &Name) -> String {
    let (Name::Own(text) | Name::Remote(text)) = name;
    let short = match text.char_indices().nth(MAX_NAME_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.clone(),
    };

    match name {
        Name::Own(_) => format!("“{short}”"),
        Name::Remote(_) => format!("with the id “{short}” at the destination"),
    }
}
