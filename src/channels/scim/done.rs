//! A delivery names only its subject, and each attempt sends the current state. So only its attempts know what it did.
//! They note that in the delivery's metadata, under `did`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// Something that a destination has accepted. The order is that of a sentence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Done {
    Created,
    Linked,
    Enabled,
    Updated,
    Disabled,
    Deleted,
    RemovedMembers,
    AddedMembers,
}

impl Done {
    const ALL: [Self; 8] = [
        Self::Created,
        Self::Linked,
        Self::Enabled,
        Self::Updated,
        Self::Disabled,
        Self::Deleted,
        Self::RemovedMembers,
        Self::AddedMembers,
    ];

    /// The stored name, and the words that stand before "the user" or "the group".
    const fn name_and_words(self) -> (&'static str, &'static str) {
        match self {
            Self::Created => ("created", "created"),
            Self::Linked => ("linked", "linked"),
            Self::Enabled => ("enabled", "enabled"),
            Self::Updated => ("updated", "updated"),
            Self::Disabled => ("disabled", "disabled"),
            Self::Deleted => ("deleted", "deleted"),
            Self::RemovedMembers => ("removed_members", "removed members from"),
            Self::AddedMembers => ("added_members", "added members to"),
        }
    }
}

/// The members for `did`. It is `None` if there is nothing to note.
pub(super) fn to_note(done: &BTreeSet<Done>) -> Option<Value> {
    let note = Map::from_iter(done.iter().map(|done| (done.name_and_words().0.to_owned(), true.into())));
    (!note.is_empty()).then(|| note.into())
}

/// Says what a delivery did, such as "updated and disabled the user". `kind` is `user` or `group`.
pub(crate) fn describe_done(metadata: &Value, kind: &str) -> Option<String> {
    let noted = Done::ALL.into_iter().map(Done::name_and_words).filter(|(name, _)| metadata["did"][name] == true);
    let words = Vec::from_iter(noted.map(|(_, words)| words));
    Some(match words.split_last()? {
        (only, []) => format!("{only} the {kind}"),
        (last, others) => format!("{} and {last} the {kind}", others.join(", ")),
    })
}
