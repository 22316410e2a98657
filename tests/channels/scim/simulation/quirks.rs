//! The quirks of a simulated destination, and the rules for combining them.

use std::collections::BTreeSet;

use Quirk::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quirk {
    /// A whole list of members in a POST, PUT or PATCH gets a success, and changes no member.
    IgnoresMemberLists,
    /// PATCH gets 501, except for `active`, `userName`, `emails`, and adding or removing members by value.
    KnowsFewPaths,
    /// Each group looks empty, and a search for its users finds none.
    HidesMembers,
    HidesActive,
    /// Reading one resource gets 403. Lists and searches work.
    RefusesReads,
    /// Each GET of users or groups gets 405.
    IsWriteOnly,
    HasNoConfig,
    HasNoPatch,
    /// A member who is added again is listed again.
    ListsMembersTwice,
    /// A request that takes away a user's last address gets 400.
    NeedsAddress,
    /// PATCH, PUT and DELETE get 200 without a body.
    ConfirmsWithEmpty200,
    /// PATCH gets 204.
    ConfirmsWith204,
    DeletionOnlyDisables,
    /// A request that would take access from the owner is refused as a whole.
    RefusesToDropOwner,
    /// Such a request gets a success, and only the rest of it is carried out.
    SilentlyKeepsOwner,
    /// Reads, lists and searches show the state of so many seconds ago.
    ReadsLag(u64),
    HasNoExternalId,
    /// Ids are numbers, and are given out again after a restore. Otherwise they are UUIDs.
    NumbersIds,
    /// `remove` on `members` removes everyone, whatever its value, as RFC 7644 3.5.2.2 has it.
    RemovesAllMembers,
    /// The operator has set `--method patch`.
    IsPinnedToPatch,
    /// POST and PUT ignore `emails`, and a PATCH that names them gets 400.
    StoresNoAddresses,
    /// A request that changes the name of a user or group gets 400.
    RefusesNewNames,
    /// A user who is disabled is deleted. A POST ignores `active`, and sends an invitation.
    DisablingDeletes,
}

pub const ALL: [Quirk; 24] = [
    IgnoresMemberLists,
    KnowsFewPaths,
    HidesMembers,
    HidesActive,
    RefusesReads,
    IsWriteOnly,
    HasNoConfig,
    HasNoPatch,
    ListsMembersTwice,
    NeedsAddress,
    ConfirmsWithEmpty200,
    ConfirmsWith204,
    DeletionOnlyDisables,
    RefusesToDropOwner,
    SilentlyKeepsOwner,
    ReadsLag(15),
    ReadsLag(60),
    HasNoExternalId,
    NumbersIds,
    RemovesAllMembers,
    IsPinnedToPatch,
    StoresNoAddresses,
    RefusesNewNames,
    DisablingDeletes,
];

/// The RFCs allow these.
pub const CONFORMING: [Quirk; 3] = [ConfirmsWith204, NumbersIds, RemovesAllMembers];

/// Pairs that no server can have. Without PATCH and without whole lists, no group could ever get a member.
const CONTRADICTIONS: [[Quirk; 2]; 8] = [
    [HasNoPatch, IgnoresMemberLists],
    [HasNoPatch, KnowsFewPaths],
    [HasNoPatch, IsPinnedToPatch],
    [ConfirmsWithEmpty200, ConfirmsWith204],
    [RefusesToDropOwner, SilentlyKeepsOwner],
    [RefusesReads, IsWriteOnly],
    [StoresNoAddresses, NeedsAddress],
    [DisablingDeletes, DeletionOnlyDisables],
];

#[derive(Debug, Clone, Default)]
pub struct Quirks(pub BTreeSet<Quirk>);

impl Quirks {
    pub fn has(&self, quirk: Quirk) -> bool {
        self.0.contains(&quirk)
    }

    /// Adds the quirk, unless the result is a contradiction or has a fault that no client could detect.
    pub fn add_if_fair(&mut self, quirk: Quirk) {
        let is_new = self.0.insert(quirk);
        let is_contradiction = CONTRADICTIONS.iter().any(|pair| pair.iter().all(|quirk| self.has(*quirk)));
        if is_new && (is_contradiction || self.is_undetectable()) {
            self.0.remove(&quirk);
        }
    }

    /// The age of reads, in seconds.
    pub fn lag(&self) -> Option<u64> {
        self.0.iter().filter_map(|quirk| if let ReadsLag(seconds) = quirk { Some(*seconds) } else { None }).max()
    }

    /// Whether some read shows who is in a group.
    pub fn can_read_members(&self) -> bool {
        !self.has(HidesMembers) && !self.has(IsWriteOnly)
    }

    /// Whether some change of a group needs a PUT, and no read shows the members that this PUT would erase.
    pub fn needs_blind_member_lists(&self) -> bool {
        !self.can_read_members() && (self.has(HasNoPatch) || self.has(KnowsFewPaths))
    }

    pub fn follows_rfc(&self) -> bool {
        self.0.iter().all(|quirk| CONFORMING.contains(quirk))
    }

    /// Whether some change shows neither in its answer nor in a read.
    pub fn hides_results(&self) -> bool {
        self.hides_members() || self.has(HidesActive)
    }

    fn hides_members(&self) -> bool {
        let refuses_reads = self.has(RefusesReads) || self.has(IsWriteOnly);
        let confirms_without_body = self.has(ConfirmsWithEmpty200) || self.has(ConfirmsWith204);
        self.has(HidesMembers) || (refuses_reads && confirms_without_body)
    }

    /// A request that names one user gets a success, does something else, and nothing shows that. The answer to a
    /// DELETE never has the resource, so a refused read is enough to hide that the owner was kept.
    fn is_undetectable(&self) -> bool {
        let hides_owner = self.hides_results() || self.has(RefusesReads) || self.has(IsWriteOnly);
        let only_removal_takes_all = self.has(KnowsFewPaths) && self.has(RemovesAllMembers);
        (self.has(SilentlyKeepsOwner) && hides_owner) || (only_removal_takes_all && self.hides_members())
    }
}
