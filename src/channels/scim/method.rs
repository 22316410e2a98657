//! Chooses between PUT and PATCH for the attributes of one attempt, without I/O.
//!
//! PUT erases the attributes of other clients, so PATCH is better. But a destination may refuse the method that it
//! declares. An attempt then switches to the other one, once, and stores it if it works.
//!
//! `scim list --json` shows a stored PUT as `"method": "auto"` with `"patches": false`. PATCH still gets a trial every
//! ten minutes if the destination declares it. An operator clears the stored method with `scim hold` and `release`.

use postrider_actors::{Outcome, Reason};

use super::destinations::ChangeMethod;
use super::member_list::is_refusal;

#[derive(Debug)]
pub(super) struct MethodChoice {
    setting: ChangeMethod,
    /// `None` until the destination has been asked, which happens before the first change.
    patches: Option<bool>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Stage {
    /// The other method may still be tried.
    Open,
    /// The other method is being tried, after this response to the first one.
    Switched(Outcome),
    /// An operator has set the method, or the other method has worked.
    Fixed,
}

impl MethodChoice {
    pub(super) fn new(setting: ChangeMethod, patches: Option<bool>) -> Self {
        let stage = if setting == ChangeMethod::Automatic { Stage::Open } else { Stage::Fixed };
        Self { setting, patches, stage }
    }

    /// The operator's choice.
    pub(super) const fn setting(&self) -> ChangeMethod {
        self.setting
    }

    pub(super) fn is_known(&self) -> bool {
        self.patches.is_some()
    }

    pub(super) fn is_patch(&self) -> bool {
        self.patches == Some(true)
    }

    /// Follows the destination's declaration. This does not use up the switch.
    pub(super) fn start_with(&mut self, patches: bool) {
        self.patches = Some(patches);
    }

    pub(super) fn may_switch(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Whether PATCH may get a trial. PUT may have been stored long ago, or for another kind of resource.
    pub(super) fn may_try_patch(&self) -> bool {
        self.may_switch() && self.patches == Some(false)
    }

    /// Whether a trial of PATCH falls back to PUT after `status`. The first 500 may be a passing fault.
    pub(super) fn ends_patch_trial(&self, status: u16, is_retry: bool) -> bool {
        self.may_switch() && (matches!(status, 400 | 403 | 415 | 422) || (status == 500 && is_retry))
    }

    /// Uses the other method for the rest of the attempt.
    pub(super) fn switch(&mut self, refusal: Outcome) {
        self.patches = Some(!self.is_patch());
        self.stage = Stage::Switched(refusal);
    }

    /// The outcome to report for a failed change. If both methods were refused, the first refusal says more.
    pub(super) fn prefer_first_refusal(&self, outcome: Outcome) -> Outcome {
        match self.stage {
            Stage::Switched(first) if is_refusal(outcome) => first,
            _ => outcome,
        }
    }

    /// Notes that the method has worked. After a switch, returns whether later attempts should use PATCH.
    pub(super) fn confirm(&mut self) -> Option<bool> {
        let Stage::Switched(refusal) = self.stage else { return None };
        self.stage = Stage::Fixed;
        // A 500 says nothing about the method for other resources.
        let is_server_error = matches!(refusal, Outcome::Retry { reason: Reason::Code(code), .. } if code.get() == 500);
        if is_server_error { None } else { self.patches }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn response(status: u16) -> Outcome {
        let reason = status.to_string().parse().unwrap();
        if status < 500 { Outcome::failed(reason) } else { Outcome::retry(reason) }
    }

    fn automatic(patches: bool) -> MethodChoice {
        MethodChoice::new(ChangeMethod::Automatic, Some(patches))
    }

    #[test]
    fn an_operators_method_is_never_left() {
        for (setting, patches) in [(ChangeMethod::Put, false), (ChangeMethod::Patch, true)] {
            let choice = MethodChoice::new(setting, Some(patches));
            assert!(!choice.may_try_patch());
            assert!(!choice.ends_patch_trial(400, true));
            assert!(!choice.may_switch());
        }
    }

    #[test]
    fn an_attempt_switches_once_and_stores_the_method_that_worked() {
        for patches in [false, true] {
            let mut choice = automatic(patches);
            assert_eq!(choice.confirm(), None);
            assert!(choice.may_switch());
            choice.switch(response(501));
            assert!(!choice.may_switch());
            assert_eq!(choice.confirm(), Some(!patches));
            assert_eq!(choice.confirm(), None);
            assert!(!choice.may_switch());
        }
    }

    #[test]
    fn a_switch_after_a_500_is_not_stored() {
        let mut choice = automatic(true);
        choice.switch(response(500));
        assert_eq!(choice.confirm(), None);
        assert!(!choice.is_patch());
    }

    #[test]
    fn the_first_refusal_is_reported_unless_a_retry_may_help() {
        let mut choice = automatic(true);
        choice.switch(response(405));
        assert_eq!(choice.prefer_first_refusal(response(400)), response(405));
        assert_eq!(choice.prefer_first_refusal(response(503)), response(503));
    }

    #[test]
    fn a_trial_of_patch_ends_at_a_refusal_or_at_the_500_of_a_retry() {
        let mut choice = automatic(false);
        assert!(choice.may_try_patch());
        choice.start_with(true);
        for (status, is_retry, ends) in [(415, false, true), (500, false, false), (500, true, true), (503, true, false)]
        {
            assert_eq!(choice.ends_patch_trial(status, is_retry), ends, "{status}, {is_retry}");
        }
    }
}
