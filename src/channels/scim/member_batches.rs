//! Adds or removes a group's members by name, in requests that destinations accept.
//!
//! Each request has at most 100 members. If the destination refuses one, it gets smaller ones: of 20 members, and then
//! of one. So a single member that it refuses does not hold up the others. The members that the destination has after
//! each request are noted, so an interrupted change goes on from there.

use std::mem::replace;

use postrider_actors::Outcome;
use serde_json::json;

use super::content::{build_patch, member_values, quote_filter_value, remove_operation, replace_operation};
use super::links::{RemoteObservation, ResourceLink};
use super::member_list::is_refusal;
use super::provision::{Provisioner, StepResult, is_gone};
use super::quirks::DestinationQuirks;
use super::remote_ids::RemoteIds;
use super::response::ScimResponse;
use super::subject::Subject;
use super::update::Update;
use crate::outbound::Method;

/// The size of the requests after the first refusal.
const SMALL_BATCH_SIZE: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberChange {
    Add,
    RemoveByFilter,
    RemoveByValue,
}

impl MemberChange {
    fn build_patch(self, ids: &[String]) -> String {
        let by_filter = |id: &String| remove_operation(&format!("members[value eq {}]", quote_filter_value(id)));
        let by_value = |op: &str| vec![json!({ "op": op, "path": "members", "value": member_values(ids) })];

        let operations = match self {
            Self::Add => by_value("add"),
            Self::RemoveByFilter => ids.iter().map(by_filter).collect(),
            Self::RemoveByValue => by_value("remove"),
        };
        build_patch(operations).to_string()
    }

    const fn batch_size(self, quirks: &mut DestinationQuirks) -> &mut usize {
        match self {
            Self::Add => &mut quirks.max_additions,
            Self::RemoveByFilter | Self::RemoveByValue => &mut quirks.max_removals,
        }
    }
}

/// A change of a group's members, and how far it has come. It keeps a cursor, because a copy of a large group for each
/// request would take quadratic time.
pub(super) struct MemberBatches {
    group: Subject,
    change: MemberChange,
    /// The members to change. They are taken in their order.
    ids: RemoteIds,
    size: usize,
    /// The link's members and dirty marks before the change.
    before: RemoteIds,
    dirty: RemoteIds,
    /// The last id that was changed, or that the destination refused.
    cursor: String,
    refused: Vec<String>,
    /// The members of the request that is being sent.
    in_flight: Vec<String>,
    /// Whether the destination has refused a single member, in this attempt or the interrupted one, and has accepted no
    /// member since.
    was_last_refused: bool,
    /// Whether the destination has shown that it knows PATCH, or was asked already.
    is_patch_known: bool,
}

impl MemberBatches {
    fn new(group: Subject, link: &ResourceLink, change: MemberChange, ids: RemoteIds, size: usize) -> Self {
        Self {
            group,
            change,
            ids,
            size,
            before: link.members.clone(),
            dirty: link.dirty.members.clone(),
            cursor: String::new(),
            refused: Vec::new(),
            in_flight: Vec::new(),
            was_last_refused: false,
            is_patch_known: false,
        }
    }

    /// The members to change with the next request.
    fn next_batch(&mut self) -> Option<Vec<String>> {
        self.in_flight = self.ids.after(&self.cursor).take(self.size).map(str::to_owned).collect();
        (!self.in_flight.is_empty()).then(|| self.in_flight.clone())
    }

    /// Goes on behind the members of the last request.
    fn finish_batch(&mut self, is_done: bool) {
        self.cursor = self.in_flight.last().cloned().unwrap_or_default();
        self.refused.extend(self.in_flight.drain(..).filter(|_| !is_done));
    }

    /// The members that the destination has now, and the users whose membership is uncertain. A request without a
    /// response may have been carried out.
    fn current_state(&self) -> (RemoteIds, RemoteIds) {
        let refused: RemoteIds = self.refused.iter().map(String::as_str).collect();
        let done = self.ids.filter(|id| id <= self.cursor.as_str() && !refused.contains(id));

        let members = match self.change {
            MemberChange::Add => self.before.union(&done),
            MemberChange::RemoveByFilter | MemberChange::RemoveByValue => self.before.without(&done),
        };
        let in_flight: RemoteIds = self.in_flight.iter().map(String::as_str).collect();
        (members, self.dirty.without(&done).union(&in_flight))
    }
}

impl Provisioner<'_> {
    pub(super) fn begin_batches(&mut self, update: &Update, change: MemberChange, ids: RemoteIds) {
        let group = update.content.subject;
        let mut quirks = self.peer.quirks();
        let was_last_refused = quirks.interrupted_group == Some(group) && !ids.is_empty();
        if was_last_refused {
            self.peer.update_quirks(|quirks| quirks.interrupted_group = None);
        }
        let size = if was_last_refused { 1 } else { *change.batch_size(&mut quirks) };

        self.note_link(update);
        self.member_sync =
            Some(MemberBatches { was_last_refused, ..MemberBatches::new(group, &update.link, change, ids, size) });
    }

    /// Sends the next members, in smaller requests if the destination refuses a large one. Returns the first of them
    /// and the response, or `None` after the last. Call [`Self::finish_batch`] before the next.
    pub(super) async fn send_next_batch(&mut self, update: &mut Update) -> StepResult<Option<(String, ScimResponse)>> {
        loop {
            let Some(batches) = self.member_sync.as_mut() else { return Ok(None) };
            let Some(mut ids) = batches.next_batch() else { return Ok(None) };
            let change = batches.change;
            let request = change.build_patch(&ids);
            let response = self.send_change(Method::PATCH, update.content.subject, &update.link, None, request).await?;

            // One leaver whom the destination fails to remove must not keep the others in the group.
            let may_be_one_leaver = change != MemberChange::Add && response.status() == 500 && self.is_retry;
            let is_refused = (is_refusal(response.outcome()) && response.status() != 405) || may_be_one_leaver;
            if is_refused && ids.len() > 1 {
                let size = if ids.len() > SMALL_BATCH_SIZE { SMALL_BATCH_SIZE } else { 1 };
                self.peer.update_quirks(|quirks| *change.batch_size(quirks) = size);
                self.member_sync.iter_mut().for_each(|batches| batches.size = size);
                continue;
            }

            if response.outcome() == Outcome::Succeeded {
                update.link.etag = response.etag();
                if let Some(batches) = &mut self.member_sync {
                    batches.is_patch_known = true;
                    batches.was_last_refused = false;
                }
            } else if is_refused {
                // A refused member explains the refusals of larger requests, so they show no limit of the destination.
                self.peer.update_quirks(DestinationQuirks::reset_member_limits);
                self.member_sync.iter_mut().for_each(|batches| batches.was_last_refused = true);
            }
            return Ok(Some((ids.swap_remove(0), response)));
        }
    }

    pub(super) fn finish_batch(&mut self, update: &Update, is_done: bool) {
        self.member_sync.iter_mut().for_each(|batches| batches.finish_batch(is_done));
        self.note_link(update);
    }

    /// If the attempt was interrupted at a refused member, lets the next one begin with single members. Larger requests
    /// could use up the destination's rate limit, and each attempt would end at the same place.
    pub(super) fn note_interrupted_group(&self, outcome: Outcome) {
        let Some(batches) = &self.member_sync else { return };
        if batches.was_last_refused && !is_refusal(outcome) {
            self.peer.update_quirks(|quirks| quirks.interrupted_group = Some(batches.group));
        }
    }

    /// Brings the link up to date with the requests so far.
    pub(super) fn end_batches(&mut self, update: &mut Update) {
        // The limits may come from a member whose refusal ended an earlier attempt, so they end with the change.
        self.peer.update_quirks(DestinationQuirks::reset_member_limits);
        self.save_member_progress(Some(&mut update.link));
    }

    /// Notes the members that the destination has after a change, also an interrupted one, and sets them in
    /// `current_link`.
    pub(super) fn save_member_progress(&mut self, current_link: Option<&mut ResourceLink>) {
        let Some(batches) = self.member_sync.take() else { return };
        let state = batches.current_state();

        let observed = self.observations.iter_mut().filter_map(|observation| match observation {
            RemoteObservation::Linked(subject, link) if *subject == batches.group => Some(link),
            _ => None,
        });
        let unanswered = self.unconfirmed_write.as_mut().filter(|(subject, _)| *subject == batches.group);
        for link in observed.chain(unanswered.map(|(_, link)| link)).chain(current_link) {
            (link.members, link.dirty.members) = state.clone();
        }
    }

    /// Whether `response` means that the destination takes no PATCH of a group. If the group is gone, this ends the
    /// update.
    ///
    /// A 404 may be about the group, the method or one member: Microsoft Entra ID sends it if a member has left
    /// already. A destination that is not known to take PATCH may refuse the method with any status. A PATCH that names
    /// no member tells these apart.
    pub(super) async fn lacks_group_patch(&mut self, update: &mut Update, response: &ScimResponse) -> StepResult<bool> {
        let may_be_about_method = match response.status() {
            405 => return Ok(true),
            404 | 410 => true,
            400 | 415 | 422 => !self.method.is_patch(),
            _ => false,
        };
        if !may_be_about_method {
            return Ok(false);
        }
        // The probe below is sent at most once for these batches, so the flag is set before its answer is known.
        let was_patch_known = self.member_sync.iter_mut().any(|batches| replace(&mut batches.is_patch_known, true));
        if was_patch_known {
            return Ok(false);
        }

        let probe = self.probe_group(update).await?;
        if probe.outcome() != Outcome::Succeeded && !is_refusal(probe.outcome()) {
            return Err(probe.outcome());
        }
        // The probe names no member. If its answer differs from `response`, the refusal was not about the method.
        if probe.outcome() != response.outcome() && !(is_gone(&probe) && is_gone(response)) {
            return Ok(false);
        }

        self.end_if_group_is_gone(update, &probe).await?;
        Ok(true)
    }

    /// Sends a PATCH that only sets the group's name.
    pub(super) async fn probe_group(&mut self, update: &mut Update) -> StepResult<ScimResponse> {
        let Update { content, link, .. } = update;
        let set_name = replace_operation(content.subject.name_attribute(), content.name().into());
        let request = build_patch(vec![set_name]).to_string();
        let no_etag = None;
        let probe = self.send_change(Method::PATCH, content.subject, link, no_etag, request).await?;
        if probe.outcome() == Outcome::Succeeded {
            link.etag = probe.etag();
        }
        Ok(probe)
    }

    /// Ends the update if neither the `probe` nor a read finds the group.
    pub(super) async fn end_if_group_is_gone(&mut self, update: &mut Update, probe: &ScimResponse) -> StepResult<()> {
        if is_gone(probe) && self.fetch_resource(update.content.subject, &update.link.remote_id).await?.is_none() {
            update.is_gone = true;
            return Err(probe.outcome());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_ids(text: &str) -> RemoteIds {
        text.split_whitespace().collect()
    }

    fn begin(members: &str, dirty: &str, change: MemberChange, ids: &str, size: usize) -> MemberBatches {
        let mut link = ResourceLink::with_unknown_content(String::new(), None);
        link.members = parse_ids(members);
        link.dirty.members = parse_ids(dirty);
        MemberBatches::new(Subject::ANY_GROUP, &link, change, parse_ids(ids), size)
    }

    #[test]
    fn refused_members_stay_as_they_were() {
        let removal = (begin("a b c", "", MemberChange::RemoveByFilter, "a b", 1), [("a", "a b c"), ("b", "a c")]);
        let addition = (begin("c", "", MemberChange::Add, "d e f g", 2), [("d e", "c"), ("f g", "c f g")]);

        for (mut batches, steps) in [removal, addition] {
            for ((expected, after), is_done) in steps.into_iter().zip([false, true]) {
                assert_eq!(batches.next_batch().map(|ids| ids.join(" ")).as_deref(), Some(expected));
                batches.finish_batch(is_done);
                assert_eq!(batches.current_state().0, parse_ids(after));
            }
            assert_eq!(batches.next_batch(), None);
        }
    }

    #[test]
    fn a_member_stays_dirty_until_its_request_gets_a_response() {
        let mut batches = begin("a b", "b x", MemberChange::Add, "b c", 1);

        for (unanswered, answered) in [("b x", "x"), ("c x", "x")] {
            batches.next_batch();
            assert_eq!(batches.current_state().1, parse_ids(unanswered));
            batches.finish_batch(true);
            assert_eq!(batches.current_state().1, parse_ids(answered));
        }
        assert_eq!(batches.current_state().0, parse_ids("a b c"));
    }
}
