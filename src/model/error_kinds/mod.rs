//! Classifies the built-in kinds of error. A delivery stores only the name of its error, and each view looks that name
//! up in [one table](table), so the views cannot disagree about whose fault it is.

use std::collections::HashMap;
use std::sync::LazyLock;

use postrider_actors::{ErrorKind, Reason};

/// Makes a row for each variant of [`Reason`]. A variant without a row fails a test.
macro_rules! engine_kinds {
    ($($variant:ident = $name:literal: $fault:ident [$($traits:ident),*], $text:expr $(, $field:ident: $value:literal)*;)*) => {
        pub(super) const ENGINE_ROWS: &[KindRow] = &[$(KindRow {
            traits: &[$(KindTrait::$traits),*],
            $($field: Some($value),)*
            ..KindRow::new(ErrorKind::new($name, $text), AtFault::$fault)
        }),*];

        pub(crate) fn reason_meaning(reason: Reason) -> &'static str {
            match reason {
                $(Reason::$variant => $text,)*
                _ => meaning_from_engine(reason),
            }
        }
    };
}

/// Makes a constant and a row for each kind that a channel declares.
macro_rules! channel_kinds {
    ($($constant:ident = $name:literal in [$($channels:ident),*]: $fault:ident [$($traits:ident),*], $text:literal
       $(, $field:ident: $value:literal)*;)*) => {
        $(pub(crate) const $constant: ErrorKind = ErrorKind::new($name, $text);)*

        pub(super) const CHANNEL_ROWS: &[KindRow] = &[$(KindRow {
            traits: &[$(KindTrait::$traits),*],
            declared_by: &[$(DeclaredBy::$channels),*],
            $($field: Some($value),)*
            ..KindRow::new($constant, AtFault::$fault)
        }),*];
    };
}

#[cfg(test)]
mod manual;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use self::table::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AtFault {
    /// The other end of the channel: the relay, the customer or another receiver.
    Peer,
    /// The person that a message is for.
    Person,
    /// The host, its settings or its replicas.
    Service,
    /// An operator, who has set a limit.
    Operator,
}

/// A fact about a kind of error that a view needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KindTrait {
    /// The kind is stored instead of the code of a refusal, whose text an operator can read.
    Refusal,
    /// A deferral with this kind only waits for its turn. Any other deferral of a built-in channel is a problem.
    Routine,
    /// A mail's address was refused for good, so a bulk retry warns of the mail or leaves it out.
    HardBounce,
    /// A receiver that works has refused one account, which is no sign of an outage.
    OneAccount,
    /// No response came, so the fault may lie in the host's own network.
    Unreached,
    /// A relay has failed before it knew the message, so one mail shows an outage.
    BeforeMessage,
    /// The fault is not one mail's own, but may pass soon. So one mail shows an outage after five minutes.
    AnyMessage,
    /// The delivery has succeeded without a send. No other success has a `last_error`.
    NotSent,
    /// The delivery waits for a replica that reads other tables.
    OtherDirectory,
    /// The kind only says that the time ran out. The attempt before the last one says why.
    TimeRanOut,
    /// A waiting delivery with this kind has a problem, even if no attempt was counted.
    AlwaysAFault,
    /// The message cannot be read. A deferral with this kind is a problem in a host's channel too.
    Unreadable,
}

impl KindTrait {
    pub(crate) fn applies_to(self, error: &str) -> bool {
        self.meaning_of(error).is_some()
    }

    /// The meaning of `error`, if it has this trait.
    pub(crate) fn meaning_of(self, error: &str) -> Option<&'static str> {
        KindRow::find(error).filter(|row| row.traits.contains(&self)).map(|row| row.kind.meaning())
    }

    /// The names of all kinds with this trait.
    pub(crate) fn names(self) -> Vec<&'static str> {
        KindRow::all().filter(|row| row.traits.contains(&self)).map(|row| row.kind.name()).collect()
    }
}

/// The channels that declare kinds of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum DeclaredBy {
    Mail,
    Logout,
    Ssf,
    Scim,
    Webhook,
    Simple,
}

impl DeclaredBy {
    /// The kinds for the channel's policy.
    pub(crate) fn kinds(self) -> &'static [ErrorKind] {
        static KINDS: LazyLock<HashMap<DeclaredBy, Vec<ErrorKind>>> = LazyLock::new(|| {
            let mut kinds = HashMap::<_, Vec<_>>::new();
            for row in CHANNEL_ROWS {
                for channel in row.declared_by {
                    kinds.entry(*channel).or_default().push(row.kind);
                }
            }
            kinds
        });
        KINDS.get(&self).map_or(&[], Vec::as_slice)
    }
}

pub(crate) struct KindRow {
    pub(crate) kind: ErrorKind,
    pub(crate) at_fault: AtFault,
    /// The next step, if the kind's meaning has none.
    pub(crate) advice: Option<&'static str>,
    /// The meaning in the mail channels, if the general one would mislead there.
    pub(crate) for_mail: Option<&'static str>,
    traits: &'static [KindTrait],
    declared_by: &'static [DeclaredBy],
}

impl KindRow {
    const fn new(kind: ErrorKind, at_fault: AtFault) -> Self {
        Self { kind, at_fault, advice: None, for_mail: None, traits: &[], declared_by: &[] }
    }

    pub(crate) fn all() -> impl Iterator<Item = &'static Self> {
        ENGINE_ROWS.iter().chain(CHANNEL_ROWS)
    }

    /// `None` for a status code, and for a kind that only a host or a newer release knows.
    pub(crate) fn find(error: &str) -> Option<&'static Self> {
        // One verdict looks up the errors of up to 20,000 groups, several times each.
        static BY_NAME: LazyLock<HashMap<&str, &KindRow>> =
            LazyLock::new(|| KindRow::all().map(|row| (row.kind.name(), row)).collect());
        BY_NAME.get(error).copied()
    }
}

/// The meaning of a status code, or of a kind that carries its own.
const fn meaning_from_engine(reason: Reason) -> &'static str {
    match reason {
        Reason::Declared(kind) => kind.meaning(),
        Reason::Code(code) => match code.kind() {
            Some(kind) => kind.meaning(),
            None => "the receiver answered",
        },
        _ => "the attempt failed",
    }
}
