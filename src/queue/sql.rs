//! Rules that several statements share, as pieces of SQL. The arguments are SQL expressions. `claim.sql`, `find.sql`
//! and `go_on.sql` contain copies of the rules, and a test compares the copies with these pieces.
//!
//! Each piece is a whole expression or subquery. It gets any parameter as an argument, so that a statement shows all of
//! its own. [`plans`](super::connection::plans) explains the planner hints.

/// The condition of the index `deliveries_ready` for a delivery `d`: it is pending and waits behind no other. With an
/// owner, it selects that owner's part of the index, which is in the order of `ready_at`.
macro_rules! is_ready {
    () => {
        "(d.status = 'pending' and (d.claimable or d.parked)) is true"
    };
    ($channel:literal, $owner:literal) => {
        concat!(is_ready!(), " and d.channel = ", $channel, " and d.owner collate \"C\" = ", $owner)
    };
}
pub(super) use is_ready;

/// When the delivery `d` entered its status. During a delay, `status_since` is the end of that delay instead.
macro_rules! entered_status_at {
    () => {
        "case when d.status = 'pending' and d.status_since > pg_catalog.statement_timestamp()
              then d.created_at else d.status_since end"
    };
}
pub(super) use entered_status_at;

/// Whether an owner's lane must allow each attempt: the owner is held, has a rate, is paused, or starts again slowly.
/// Planner hint: unlike `exists`, these subqueries never read all rows of the channel.
macro_rules! is_paced {
    ($channel:literal, $owner:literal) => {
        concat! {
            "coalesce((select true from postrider.delivery_holds h where h.channel = ", $channel, " and h.owner = ", $owner, "),
                      (select true from postrider.owner_rates r where r.channel = ", $channel, " and r.owner = ", $owner, "),
                      (select postrider.lane_state(l) <> 'free'
                         from postrider.delivery_lanes l where l.channel = ", $channel, " and l.owner = ", $owner, "),
                      false)"
        }
    };
}
pub(super) use is_paced;

/// Whether a lane `l` waits because its receiver asked for it. A paused one also waits for its next probe.
macro_rules! was_asked_to_wait {
    () => {
        "(l.turn_at > pg_catalog.statement_timestamp()
                      + case postrider.lane_state(l) when 'paused' then interval '1 s' when 'stopped' then interval '0' end)"
    };
}
pub(super) use was_asked_to_wait;

/// Counts an owner's attempts in flight in all replicas. This needs a fixed limit for each owner, which marks them.
/// Planner hint: `> false` and the `order by` choose the index `deliveries_in_lanes`.
macro_rules! count_in_flight {
    ($channel:literal, $owner:literal) => {
        concat! {
            "(select pg_catalog.count(*)
                from (select from postrider.deliveries d
                       where d.channel = ", $channel, " and d.owner = ", $owner, " and d.status = 'pending' and d.parked
                         and d.claimable > false and d.claim_token is not null and d.due_at > pg_catalog.statement_timestamp()
                       order by d.claimable) attempts)"
        }
    };
}
pub(super) use count_in_flight;

/// Estimates the same for any channel. Claims take the longest ready first, so it reads only the owner's first
/// deliveries.
macro_rules! estimate_in_flight {
    ($channel:literal, $owner:literal, $most:literal) => {
        concat! {
            "(select greatest(pg_catalog.count(*), ", count_in_flight!($channel, $owner), ")
                from (select d.claim_token, d.due_at from postrider.deliveries d
                       where ", is_ready!($channel, $owner), " order by d.ready_at limit ", $most, ") first
               where first.claim_token is not null and first.due_at > pg_catalog.statement_timestamp())"
        }
    };
}
pub(super) use estimate_in_flight;

/// One row with the `held_until` and `ages_from` of a key `k`, including the ends that its row does not count yet.
/// Planner hint: `> false` and the `order by` choose the index `delivery_releases_of_keys`.
macro_rules! key_times {
    () => {
        "(select greatest(k.held_until, pg_catalog.max(r.held_until)) as held_until,
                 greatest(k.ages_from, pg_catalog.max(r.postponed_at) filter (where r.restarts_ages)) as ages_from
            from (select r.held_until, r.postponed_at, r.restarts_ages
                    from postrider.delivery_releases r
                   where r.channel = k.channel and r.ordering_key = k.ordering_key and r.due_at = '-infinity'
                     and (r.restarts_ages or r.held_until > '-infinity') > false
                   order by r.restarts_ages or r.held_until > '-infinity') r)"
    };
}
pub(super) use key_times;

/// The deliveries of a key `o` that have ended, but that the key's row still counts as unfinished.
macro_rules! count_postponed_ends {
    () => {
        "(select pg_catalog.count(*) from postrider.delivery_releases r
           where r.channel = o.channel and r.ordering_key = o.ordering_key and r.due_at = '-infinity')"
    };
}
pub(super) use count_postponed_ends;

/// The pending and failed deliveries of a key `o`. The key's row also counts postponed ends.
macro_rules! count_unfinished {
    () => {
        concat!("(o.unfinished - ", $crate::queue::sql::count_postponed_ends!(), ")")
    };
}
pub(super) use count_unfinished;

/// The position of each field in an entry of a delivery's `history`. `postrider.with_attempt` writes the fields with
/// spaces between them, as in `2 1800000000000 12 retried ab12cd34 503`. The `detail` is the cause of the error if one
/// is known, or else the code of the answer. After a cause, that code is an eighth word, which no statement reads.
/// A relay's enhanced status code follows the code.
macro_rules! attempt_position {
    (number) => {
        1
    };
    (ended_at_millis) => {
        2
    };
    (took_millis) => {
        3
    };
    (outcome) => {
        4
    };
    (replica) => {
        5
    };
    (error) => {
        6
    };
    (detail) => {
        7
    };
}
pub(crate) use attempt_position;

/// A [field](attempt_position) of an entry of the history, as text. It is empty if the entry ends before that field.
macro_rules! attempt_field {
    ($entry:literal, $field:ident) => {
        concat!("pg_catalog.split_part(", $entry, ", ' ', ", $crate::queue::sql::attempt_position!($field), ")")
    };
}
pub(crate) use attempt_field;

/// A [field](attempt_position) of the last attempt in the history of a delivery `d`.
macro_rules! last_attempt {
    ($field:ident) => {
        $crate::queue::sql::attempt_field!("d.history[pg_catalog.cardinality(d.history)]", $field)
    };
}
pub(crate) use last_attempt;

/// The cause of the error in the last attempt of the delivery `d`, or null. A detail of only digits is a code.
macro_rules! last_attempt_cause {
    () => {
        concat!("nullif(pg_catalog.rtrim(", $crate::queue::sql::last_attempt!(detail), ", '0123456789'), '')")
    };
}
pub(crate) use last_attempt_cause;

/// Whether the last error of the delivery `d` has one of the causes in a text such as `smtp_all,none`.
macro_rules! has_one_of_causes {
    ($causes:literal) => {
        concat!(
            "coalesce(",
            $crate::queue::sql::last_attempt_cause!(),
            ", 'none') = any (pg_catalog.string_to_array(",
            $causes,
            ", ','))"
        )
    };
}
pub(crate) use has_one_of_causes;

/// Whether Postrider itself has cancelled the delivery `d`, for the reason in its `last_error`. After an operator's
/// cancel, that column has the error of the last attempt. An attempt that cancels writes both times in one statement.
macro_rules! was_cancelled_by_postrider {
    () => {
        concat! {
            "(d.last_error in ('abandoned', 'superseded', 'receiver_removed', 'receiver_disabled')
              or ", $crate::queue::sql::last_attempt!(outcome), " = 'cancelled'
                 and ", $crate::queue::sql::last_attempt!(ended_at_millis), "
                     = ((extract(epoch from d.status_since) * 1000)::bigint)::text) is true"
        }
    };
}
pub(crate) use was_cancelled_by_postrider;

#[test]
fn the_statements_in_files_have_the_shared_rules_word_for_word() {
    let bare = |text: &str| text.split_whitespace().collect::<String>();
    let claim = include_str!("claim/claim.sql");
    let outcome = include_str!("outcome/go_on.sql");
    let find = include_str!("owners/find.sql");
    let Some((_, channel_facts)) = find.split("\n\n").find_map(|part| part.split_once("as is_held,")) else {
        unreachable!("find.sql reads the facts about the channel")
    };
    for (file, rule) in [
        (claim, channel_facts),
        (find, is_paced!("$1", "o.owner")),
        (claim, is_ready!("$1", "s.owner")),
        (claim, is_paced!("$1", "s.owner")),
        (outcome, is_paced!("$13", "n.owner")),
        (outcome, key_times!()),
    ] {
        assert!(bare(file).contains(&bare(rule)), "{rule}");
    }
}
