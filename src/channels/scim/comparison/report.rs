//! The result of a comparison and of its repair.

use std::collections::{HashMap, HashSet};
use std::fmt;

use serde::Serialize;
use uuid::Uuid;

use crate::channels::scim::content::DesiredResource;
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::queue::Operator;

/// How a destination differs from the host's accounts and groups.
#[derive(Serialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The destination that was read.
    pub destination: DestinationId,
    /// The number of accounts and groups compared, including those to be deleted there.
    pub compared: u64,
    /// Deletions come first, then users, groups, and the resources that Postrider does not manage.
    pub differences: Vec<Difference>,
    /// The things that could not be compared.
    #[serde(rename = "not_compared")]
    pub gaps: Vec<Gap>,
    /// The subjects that need no delivery: accounts that are in their wanted state, and groups that only a takeover may
    /// link.
    #[serde(skip)]
    pub(super) left_alone: HashSet<Uuid>,
    /// The remote id in each link whose resource is gone or is someone else's.
    #[serde(skip)]
    pub(super) lost_links: HashMap<Subject, String>,
    /// The links that nothing proves or refutes.
    #[serde(skip)]
    pub(super) doubted_links: HashMap<Subject, DoubtedLink>,
    /// The removed subjects whose resource is known to be gone, so that their deletions have nothing left to do.
    #[serde(skip)]
    pub(super) needless_deletions: HashSet<Uuid>,
    #[serde(skip)]
    pub(super) takeover_by: Option<Operator>,
}

pub(super) struct DoubtedLink {
    pub(super) remote_id: String,
    /// Whether the destination shows an `externalId` for other resources of this kind.
    pub(super) shows_external_ids: bool,
}

impl Comparison {
    pub(super) fn new(destination: DestinationId, takeover_by: Option<Operator>) -> Self {
        Self {
            destination,
            compared: 0,
            differences: Vec::new(),
            gaps: Vec::new(),
            left_alone: HashSet::new(),
            lost_links: HashMap::new(),
            doubted_links: HashMap::new(),
            needless_deletions: HashSet::new(),
            takeover_by,
        }
    }

    /// The number of differences with this action.
    pub fn count(&self, action: Action) -> usize {
        self.differences.iter().filter(|difference| difference.action == action).count()
    }
}

impl fmt::Debug for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { destination, compared, differences, gaps, .. } = self;
        let mut fields = f.debug_struct("Comparison");
        fields.field("destination", destination).field("compared", compared).field("differences", differences);
        fields.field("gaps", &gaps.len()).finish_non_exhaustive()
    }
}

/// One user or group that differs. Names may come from the destination, so escape them before you show them.
#[derive(Clone, Serialize)]
#[non_exhaustive]
pub struct Difference {
    /// What a repair does about it.
    pub action: Action,
    /// `user` or `group`.
    pub kind: &'static str,
    /// Postrider's id of the account or group. A resource that it does not manage has none.
    pub id: Option<Uuid>,
    /// The `userName`, or a group's `displayName`.
    pub name: String,
    /// The destination's id of the resource, or of the one that holds the name.
    pub remote_id: Option<String>,
    /// The names of the attributes that differ. A conflict about a link has `id`, and a foreign group whose members
    /// cannot be read has `members`.
    pub attributes: Vec<String>,
    /// The names of the members that a group lacks there.
    pub joining: Vec<String>,
    /// The names of its members there who do not belong. Only a takeover removes those of a foreign group.
    pub leaving: Vec<String>,
    /// The remote ids of both, and of the members that the link has and the destination lacks. If the members cannot be
    /// read, those of the linked users who do not belong.
    #[serde(skip)]
    pub(super) members: Option<RemoteIds>,
    /// Whether the user to link is enabled there.
    #[serde(skip)]
    pub(super) is_enabled: bool,
    /// Whether the user to link has the account's address as `userName` there, and keeps it.
    #[serde(skip)]
    pub(super) is_named_by_address: bool,
    /// Whether only its name speaks for the group to link, so that it must have no members of its own.
    #[serde(skip)]
    pub(super) needs_member_check: bool,
}

impl Difference {
    pub(super) fn new(action: Action, subject: Subject, name: String, remote_id: Option<String>) -> Self {
        Self {
            action,
            kind: subject.kind(),
            id: (action != Action::Unmanaged).then_some(subject.id()),
            name,
            remote_id,
            attributes: Vec::new(),
            joining: Vec::new(),
            leaving: Vec::new(),
            members: None,
            is_enabled: false,
            is_named_by_address: false,
            needs_member_check: false,
        }
    }

    pub(super) fn from_desired(action: Action, content: &DesiredResource, remote_id: Option<String>) -> Self {
        Self::new(action, content.subject, content.name().to_owned(), remote_id)
    }

    pub(super) fn has_details(&self) -> bool {
        let has_members = self.members.as_ref().is_some_and(|members| !members.is_empty());
        has_members || !self.attributes.is_empty() || !self.joining.is_empty() || !self.leaving.is_empty()
    }
}

/// Shows no names, because they are personal data.
impl fmt::Debug for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { action, kind, id, attributes, joining, leaving, .. } = self;
        let mut fields = f.debug_struct("Difference");
        fields.field("action", action).field("kind", kind).field("id", id).field("attributes", attributes);
        fields.field("joining", &joining.len()).field("leaving", &leaving.len()).finish_non_exhaustive()
    }
}

/// What a repair does about a [`Difference`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Action {
    /// Creates a resource that the destination has never had. A disabled user is neither created nor restored.
    Create,
    /// Creates a resource again that the destination has lost. Another resource may have the former id now.
    Restore,
    /// Sends the attributes and members that differ. If none do, the last change was not confirmed, and is sent again.
    Update,
    /// Deletes the resource of an account or group that the host no longer has.
    Delete,
    /// Links a resource that has the subject's `externalId`, or none, and updates it.
    Link,
    /// Links a resource that has another provider's `externalId`, or a group that may have members of its own, and
    /// updates it.
    TakeOver,
    /// Leaves a resource with the subject's name alone, which a takeover would link. The destination may refuse the
    /// subject.
    Foreign,
    /// Leaves a resource with the subject's name or link alone, because nothing proves that it is the subject's.
    /// Without a link, the destination may refuse the subject. A link is kept, but nothing is sent by it until there is
    /// a proof.
    Conflict,
    /// Leaves a resource alone that belongs to no account or group here.
    Unmanaged,
}

/// Something that a comparison could not see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "what", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Gap {
    /// The destination shows an attribute for none of its resources, so it may not keep it.
    Attribute {
        /// `user` or `group`.
        kind: &'static str,
        /// The attribute, or its part that is not shown.
        attribute: String,
        /// The number of accounts or groups that have it here.
        count: u64,
    },
    /// The destination neither shows a group's members nor searches for them.
    Members {
        /// The group's name.
        group: String,
    },
    /// Groups whose members cannot be read may still have users who have left. A repair does not remove those, so an
    /// operator must check the groups at the destination.
    FormerMembers {
        /// The names of the groups.
        groups: Vec<String>,
    },
    /// The search for a group's members changed while it was read, so it may have skipped some.
    ChangingMembers {
        /// The group's name.
        group: String,
    },
    /// A list changed while it was read, or lacked a resource. The linked ones were then read one by one.
    Unmanaged {
        /// `user` or `group`.
        kind: &'static str,
    },
    /// The destination lists no groups, and the host has none.
    Groups,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Attribute { kind, attribute, count } => {
                let plural = if *count == 1 { "" } else { "s" };
                write!(f, "{attribute} of {count} {kind}{plural}: the destination shows it for none")
            }
            Self::Members { group } => write!(f, "the members of {group}: the destination does not show them"),
            Self::FormerMembers { groups } => {
                write!(
                    f,
                    "former members of {}: they may remain, so check by hand at the destination",
                    groups.join(", ")
                )
            }
            Self::ChangingMembers { group } => write!(f, "some members of {group}: they changed while they were read"),
            Self::Unmanaged { kind } => write!(f, "some unmanaged {kind}s: their list changed or was incomplete"),
            Self::Groups => f.write_str("unmanaged groups: the destination lists no groups"),
        }
    }
}

/// How far a comparison has come. It first reads the destination's lists, and then goes through the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ComparisonProgress {
    /// The number of users and groups read from the destination.
    pub read: u64,
    /// The number of the directory's accounts and groups compared.
    pub compared: u64,
}

/// The result of a repair, or its progress so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct Repaired {
    /// The number of deliveries recorded.
    pub recorded: u64,
    /// The number of older deliveries that were cancelled, because a new one replaces them or nothing differs.
    pub superseded: u64,
    /// The number of another provider's users and groups that are now linked.
    pub taken_over: u64,
}
