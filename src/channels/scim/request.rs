//! The requests that change a linked resource, and the answers that they can get.

use postrider_actors::{Outcome, Reason};
use serde::{Deserialize, Serialize};

use super::remote_ids::RemoteIds;

/// A way to ask for a change. Links store these names, and replicas of the last release read them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Form {
    /// A PATCH of attributes.
    #[serde(rename = "change")]
    Patch,
    /// A PUT of the resource as it was read, with the named changes.
    Put,
    Delete,
    /// A PATCH of `active` alone, which no other attribute can spoil.
    Active,
    /// A PATCH of `active` that has the attribute's name in the value. Some destinations know only this form.
    ActiveWithoutPath,
    /// A PATCH that adds members.
    Add,
    /// A PATCH that removes `members[value eq "…"]`.
    MemberFilter,
    /// A PATCH that removes `members` and lists the leavers. RFC 7644 defines no such list, so a strict destination
    /// removes all members.
    MemberValue,
    /// A PATCH that replaces all members.
    MemberList,
}

impl Form {
    pub(super) const fn is_patch(self) -> bool {
        !matches!(self, Self::Put | Self::Delete)
    }

    /// Whether it carries only the members that change.
    pub(super) const fn is_by_name(self) -> bool {
        matches!(self, Self::Add | Self::MemberFilter | Self::MemberValue)
    }

    /// Whether it erases what the destination's administrator has set, unless a read has shown that.
    pub(super) const fn can_erase(self) -> bool {
        matches!(self, Self::MemberValue | Self::MemberList | Self::Put)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// To take access away.
    Revoke,
    Join,
    /// To add members who were refused by name. A destination may accept a whole list and leave them out all the same.
    JoinRefused,
    /// To remove members whom no read shows.
    ReplaceMembers,
    Change,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) purpose: Purpose,
    pub(super) form: Form,
    /// The attributes that it sets or removes.
    pub(super) attributes: Vec<String>,
    /// The remote ids of those who get or lose access by it.
    pub(super) ids: RemoteIds,
    /// The members that the group must have afterwards, if the form [can erase](Form::can_erase) them.
    pub(super) list: RemoteIds,
}

impl Request {
    pub(super) fn new(purpose: Purpose, form: Form) -> Self {
        Self { purpose, form, attributes: Vec::new(), ids: RemoteIds::default(), list: RemoteIds::default() }
    }

    pub(super) fn names(&self, attribute: &str) -> bool {
        self.attributes.iter().any(|name| name == attribute)
    }

    /// Whether `answer` calls for smaller requests. One member or a limit on their number may be the cause.
    pub(super) fn is_split_by(&self, answer: Answer) -> bool {
        let may_be_about_one = match answer {
            Answer::Refused | Answer::ServerError => self.form.is_by_name() || self.purpose == Purpose::Join,
            Answer::NotFound | Answer::Unsupported => self.form.is_by_name(),
            Answer::Pending | Answer::Accepted | Answer::NoPatch => false,
        };
        may_be_about_one && self.ids.has_more_than(1)
    }

    /// Whether some joiners may be members despite the refusal. RFC 7644 3.5.2 forbids that, but nothing shows whether
    /// a destination keeps to it.
    pub(super) fn may_be_applied_in_part(&self, answer: Answer) -> bool {
        self.form == Form::Add && answer == Answer::Refused && self.is_split_by(answer)
    }
}

/// The meaning of a response, from the best to the worst. Links store these names too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    /// The destination finds no such resource or member to remove.
    NotFound,
    Accepted,
    /// There is no credible answer yet.
    Pending,
    /// The destination does not know this form.
    Unsupported,
    /// The destination takes no PATCH for this resource.
    NoPatch,
    Refused,
    /// A second 500, which may be about this request or may be an outage.
    ServerError,
}

impl Answer {
    /// Whether the destination says that nothing is left to do.
    pub(super) const fn is_done(self) -> bool {
        matches!(self, Self::Accepted | Self::NotFound)
    }

    /// Whether it is about the form, and not about what the request names.
    pub(super) const fn is_about_form(self) -> bool {
        matches!(self, Self::Unsupported | Self::NoPatch)
    }
}

/// The parts of a response that decide what comes next.
#[derive(Debug, Clone)]
pub(super) struct Reply {
    pub(super) answer: Answer,
    pub(super) status: u16,
    /// The attempt's outcome, if nothing else helps.
    pub(super) outcome: Outcome,
    pub(super) etag: Option<String>,
    /// Whether a success came without a sign of SCIM, so that a proxy may have sent it.
    pub(super) is_unproven: bool,
}

impl Reply {
    /// Whether the refusal is about the request's rights or form, and not about a value in it.
    pub(super) const fn forbids_request(&self) -> bool {
        let Outcome::Failed { reason } = self.outcome else { return false };
        self.status == 403 || matches!(reason, Reason::Mutability | Reason::InvalidPath | Reason::InvalidSyntax)
    }
}
