use uuid::Uuid;

use super::*;
use crate::channels::scim::body::Resource;
use crate::channels::scim::request::{Answer, Reply};
use crate::channels::scim::shown::Shown;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::subject_state::ResolvedMembers;
use crate::channels::scim::tried::UserState;

const START: i64 = 1_000_000;

fn ids(text: &str) -> RemoteIds {
    text.split_whitespace().collect()
}

fn group(members: &str) -> DesiredResource {
    let members = ResolvedMembers { there: ids(members), ..ResolvedMembers::default() };
    DesiredResource::from_group(Subject::from_kind("group", Uuid::nil()), "Staff".into(), members)
}

/// One attempt about a group at a destination that declares PATCH.
struct Attempt {
    desired: DesiredResource,
    known: Known,
    tried: Tried,
    now: i64,
}

impl Attempt {
    /// The group was sent with the members a and b.
    fn first(wanted: &str) -> Self {
        let mut known = Known::created("g".into(), None, &group(""), START);
        known.confirm_members(&ids("a b"));
        Self { desired: group(wanted), known, tried: Tried::default(), now: START }.later(0, wanted)
    }

    /// The next attempt has only the stored link.
    fn later(self, seconds: i64, wanted: &str) -> Self {
        let (desired, now) = (group(wanted), self.now + seconds);
        let mut link = self.known.to_link();
        link.revocation.0 = serde_json::from_value(serde_json::json!(link.revocation.0)).unwrap_or_default();
        Self { known: Known::new(&link, &desired, now), desired, tried: Tried::default(), now }
    }

    fn step(&self) -> Step {
        let Self { desired, known, tried, now } = self;
        let quirks = DestinationQuirks { declared_patch: Some(Some(true)), ..DestinationQuirks::default() };
        next(&Situation {
            desired,
            known,
            tried,
            quirks,
            method: ChangeMethod::Automatic,
            has_rate_limit: false,
            is_retry: *now > START,
            now: *now,
        })
    }

    /// Takes the next step, which must be this request. `Pending` leaves it without an answer.
    #[track_caller]
    fn send(&mut self, form: Form, named: &str, answer: Answer) -> RemoteIds {
        let step = self.step();
        assert!(
            matches!(&step, Step::Send(request) if (request.form, &request.ids) == (form, &ids(named))),
            "{step:?}"
        );
        let Step::Send(request) = step else { return RemoteIds::default() };

        self.known.before(&request, self.now);
        if answer != Answer::Pending {
            let outcome = if answer.is_done() { Outcome::Succeeded } else { Outcome::failed(Reason::InvalidValue) };
            let reply = Reply { answer, status: 400, outcome, etag: None, is_unproven: false };
            self.known.after(&request, &reply, &self.desired, self.now);
            self.tried.note_reply(request.clone(), reply);
        }
        request.list
    }

    /// Takes the next step, which must be a read of the group. Each user exists.
    #[track_caller]
    fn read(&mut self, members: &str) {
        assert!(matches!(self.step(), Step::Read(Read::Resource { .. })), "{:?}", self.step());
        let (resource, attributes) = (Some(Resource::default()), Some(serde_json::Map::new()));
        let shown = Shown { resource, attributes, members: ids(members), ..Shown::default() };
        self.known.observe(&shown, &self.desired, self.now);
        self.tried.note_read(shown);
        self.tried.has_full_copy = true;

        while let Step::Read(Read::User(id)) = self.step() {
            self.tried.users.insert(id, UserState::Present);
        }
    }

    fn is_waiting(&self) -> bool {
        matches!(self.step(), Step::End { outcome: Outcome::Deferred { .. }, .. })
    }
}

#[test]
fn a_request_without_an_answer_is_undone_if_the_host_changes_its_mind() {
    let mut removal = Attempt::first("a");
    removal.send(Form::MemberFilter, "b", Answer::Pending);
    removal.later(1, "a b").send(Form::Add, "b", Answer::Accepted);

    let mut addition = Attempt::first("a b c");
    addition.send(Form::Add, "c", Answer::Pending);
    addition.later(1, "a b").send(Form::MemberFilter, "c", Answer::Accepted);
}

#[test]
fn a_refused_request_leaves_nothing_unknown() {
    let mut attempt = Attempt::first("a b c");
    attempt.send(Form::Add, "c", Answer::Refused);

    assert_eq!(attempt.later(1, "a b").step(), Step::DONE);
}

#[test]
fn a_read_that_contradicts_an_accepted_removal_counts_only_after_a_minute_however_often_it_is_made() {
    let mut attempt = Attempt::first("a");
    attempt.send(Form::MemberFilter, "b", Answer::Accepted);

    for _ in 0..8 {
        attempt = attempt.later(8, "a");
        attempt.read("a b guest");
        assert!(attempt.is_waiting());
    }

    attempt = attempt.later(1, "a");
    attempt.read("a b guest");
    assert_eq!(attempt.send(Form::MemberList, "b", Answer::Accepted), ids("a guest"));
}

#[test]
fn a_whole_list_does_not_take_a_recent_leaver_for_the_destinations_own_member() {
    let mut attempt = Attempt::first("a");
    attempt.send(Form::MemberFilter, "b", Answer::Accepted);
    attempt.read("a");

    let mut attempt = attempt.later(5, "a c");
    attempt.send(Form::Add, "c", Answer::Refused);
    attempt.read("a b guest");
    assert_eq!(attempt.send(Form::MemberList, "c", Answer::Refused), ids("a c guest"));
}

#[test]
fn all_members_are_added_again_after_a_removal_by_value_that_no_read_has_followed() {
    let mut attempt = Attempt::first("a");
    attempt.send(Form::MemberFilter, "b", Answer::Unsupported);
    attempt.read("a b guest");
    attempt.send(Form::MemberValue, "b", Answer::Pending);

    let mut attempt = attempt.later(1, "a b");
    attempt.send(Form::Add, "a b guest", Answer::Accepted);
    assert_eq!((attempt.step(), attempt.known.members()), (Step::DONE, &ids("a b")));
}

#[test]
fn access_that_was_given_up_gets_one_form_and_no_wait() {
    let mut attempt = Attempt::first("a");
    attempt.send(Form::MemberFilter, "b", Answer::Refused);
    attempt.known.finish(true, Some(Uuid::nil()));

    let mut attempt = attempt.later(1, "a");
    attempt.send(Form::MemberFilter, "b", Answer::Accepted);
    attempt.read("a b");
    assert_eq!(attempt.step(), Step::End { outcome: GIVEN_UP, has_given_up: true });
}

#[test]
fn a_whole_list_is_tried_before_each_of_many_joiners_is_refused_alone() {
    let joiners: Vec<String> = (10..40).map(|number| format!("j{number}")).collect();
    let mut attempt = Attempt::first(&format!("a b {}", joiners.join(" ")));

    for size in [30, 20] {
        attempt.send(Form::Add, &joiners[..size].join(" "), Answer::Refused);
    }
    for joiner in &joiners[..10] {
        attempt.send(Form::Add, joiner, Answer::Refused);
    }
    attempt.read("a b");

    attempt.send(Form::MemberList, &joiners.join(" "), Answer::Accepted);
}

#[test]
fn the_group_is_not_read_again_for_each_of_many_refused_joiners() {
    let joiners: Vec<String> = (10..40).map(|number| format!("j{number}")).collect();
    let mut attempt = Attempt::first(&format!("a b {}", joiners.join(" ")));

    let mut reads = 0;
    loop {
        match attempt.step() {
            Step::Send(request) => {
                let named: Vec<&str> = request.ids.iter().collect();
                attempt.send(request.form, &named.join(" "), Answer::Refused);
            }
            Step::Read(Read::User(id)) => {
                attempt.tried.users.insert(id, UserState::Present);
            }
            Step::Read(_) => {
                attempt.read("a b");
                reads += 1;
            }
            _ => break,
        }
    }

    assert_eq!(attempt.tried.users.len(), joiners.len());
    assert_eq!(reads, 1);
}

#[test]
fn a_joiner_whom_a_refused_request_has_added_can_leave_although_the_group_was_read_before() {
    let mut attempt = Attempt::first("a c d");
    attempt.send(Form::MemberFilter, "b", Answer::Accepted);
    attempt.read("a");
    for joiners in ["c d", "c", "d"] {
        attempt.send(Form::Add, joiners, Answer::Refused);
    }
    attempt.read("a c");

    attempt.later(60, "a").send(Form::MemberFilter, "c", Answer::Accepted);
}

#[test]
fn a_joiner_of_a_refused_request_gets_a_removal_if_no_read_has_shown_the_members() {
    let mut interrupted = Attempt::first("a b c d");
    interrupted.send(Form::Add, "c d", Answer::Refused);
    interrupted.later(1, "a b d").send(Form::MemberFilter, "c", Answer::Accepted);

    let mut hidden = Attempt::first("a b c d");
    for joiners in ["c d", "c", "d"] {
        hidden.send(Form::Add, joiners, Answer::Refused);
    }
    hidden.read("");
    hidden.known.finish(true, None);
    hidden.later(600, "a b d").send(Form::MemberFilter, "c", Answer::Accepted);
}

#[test]
fn a_joiner_of_a_refused_request_gets_no_removal_if_a_read_has_lacked_her() {
    let mut attempt = Attempt::first("a b c d");
    for joiners in ["c d", "c", "d"] {
        attempt.send(Form::Add, joiners, Answer::Refused);
    }
    attempt.read("a b");

    assert_eq!(attempt.later(600, "a b").step(), Step::DONE);
}

#[test]
fn a_retry_reads_the_group_after_its_first_refused_joiner() {
    let mut attempt = Attempt::first("a b c d e");
    attempt.send(Form::Add, "c d e", Answer::Refused);

    let mut attempt = attempt.later(10, "a b c d e");
    attempt.send(Form::Add, "c", Answer::Refused);
    attempt.read("a b c d");

    attempt.send(Form::Add, "e", Answer::Accepted);
}

#[test]
fn a_read_that_has_failed_is_not_repeated_for_a_refused_joiner() {
    let mut attempt = Attempt::first("a b c");
    attempt.tried.note_read(Shown { failure: Some(Outcome::retry(Reason::Timeout)), ..Shown::default() });
    attempt.send(Form::Add, "c", Answer::Refused);

    assert_eq!(attempt.step(), Step::Read(Read::User("c".into())));
}

#[test]
fn a_refused_joiner_is_searched_for_if_the_read_before_has_shown_no_members() {
    let mut attempt = Attempt::first("a b c");
    attempt.send(Form::Add, "c", Answer::Pending);

    let mut attempt = attempt.later(0, "a b c");
    attempt.read("");
    attempt.tried.has_full_copy = false;
    attempt.send(Form::Add, "c", Answer::Refused);

    assert_eq!(attempt.step(), Step::Read(Read::Resource { may_search: true }));
}

#[test]
fn an_outage_does_not_leave_a_group_at_one_member_for_each_request() {
    let mut attempt = Attempt::first("a b c d e");
    attempt.send(Form::Add, "c d e", Answer::ServerError);
    attempt.read("a b");
    attempt.send(Form::Add, "c", Answer::ServerError);

    let mut attempt = attempt.later(60, "a b c d e");
    attempt.read("a b");
    attempt.send(Form::Add, "c", Answer::Accepted);
    attempt.send(Form::Add, "d e", Answer::Accepted);
}

#[test]
fn a_read_that_never_had_the_leaver_does_not_show_that_a_removal_by_value_has_kept_the_others() {
    let mut attempt = Attempt::first("a");
    attempt.send(Form::MemberFilter, "b", Answer::Unsupported);
    attempt.read("a");
    attempt.send(Form::MemberValue, "b", Answer::Accepted);
    attempt.read("a");

    attempt.send(Form::Add, "a", Answer::Accepted);
}
