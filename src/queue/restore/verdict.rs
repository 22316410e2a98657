//! Decides whether a database is a copy. The function has no clock and no SQL, and the table at its end has a row for
//! each way to copy or move a database.
//!
//! A *dump* writes the rows anew, into a table with other OIDs, beside the mark of that database, or on another server.
//! Two fresh servers often have the same OIDs, `pg_upgrade` changes the server's identifier, and pg_repack writes the
//! rows anew too. So only a mark that is both rewritten and on another server shows a dump.
//!
//! A *snapshot* has the same files, and differs from a failover only by its address. The real database can get a new
//! address too. But there the earlier replicas go on with their heartbeats, or they have shut down. In a snapshot of a
//! running service they stay silent, as after a crash.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::facts::{AddressFacts, DatabaseFacts, Mark};
use super::mail::OldMail;

/// A replica is silent after this time without a heartbeat.
const SILENCE: Duration = Duration::from_secs(15);
/// A process checks after each of its heartbeats, so this many take [`SILENCE`]. A clock would also count
/// an outage of the database.
const SILENT_CHECKS: u32 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The real database, as far as any stored fact shows.
    Own,
    /// The address is new, and the earlier replicas may still show that they run. Only new urgent mail may be sent.
    Undecided(OldMail, Silence),
    /// A copy that is still to be held.
    Copy(OldMail),
    /// A copy that waits for an operator.
    Held,
}

/// The checks in a row at which the replicas of the earlier addresses have given no sign of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Silence {
    last_sign: DateTime<Utc>,
    checks: u32,
}

/// Judges the database. `silence` is that of the last check's verdict.
pub(super) fn judge(facts: &DatabaseFacts, silence: Option<Silence>) -> Verdict {
    if is_dump(facts) {
        return Verdict::Copy(if has_other_table(facts) {
            OldMail::OF_OTHER_TABLES
        } else {
            OldMail::before(facts.now)
        });
    }
    if facts.restored_at.is_some() {
        return Verdict::Held;
    }

    let Some(AddressFacts { is_known: false, last_use: Some(last_use), last_heartbeat: Some(last_heartbeat), .. }) =
        facts.address
    else {
        return Verdict::Own;
    };
    // That replica had crashed long before the others shut down.
    if last_heartbeat + SILENCE <= last_use {
        return Verdict::Own;
    }

    let last_sign = last_heartbeat.max(last_use);
    let old_mail = OldMail::before(last_heartbeat + SILENCE);
    match silence {
        None => Verdict::Undecided(old_mail, Silence { last_sign, checks: 1 }),
        Some(silence) if silence.last_sign != last_sign => Verdict::Own,
        Some(silence) if silence.checks >= SILENT_CHECKS => Verdict::Copy(old_mail),
        Some(silence) => Verdict::Undecided(old_mail, Silence { last_sign, checks: silence.checks + 1 }),
    }
}

/// Whether the rows come from a dump, a template or logical replication.
fn is_dump(facts: &DatabaseFacts) -> bool {
    match facts.marks.as_slice() {
        // Dumps of 0.12.0 have only the marks in the rows of the channels.
        [] => facts.has_channel_from_elsewhere || facts.has_channel_from_future,
        // A hold leaves the channels marked until it has set the old mail aside.
        [mark] => is_foreign(mark, facts) || (facts.has_channel_from_elsewhere && facts.held_mail().is_none()),
        _ => true,
    }
}

fn is_foreign(mark: &Mark, facts: &DatabaseFacts) -> bool {
    let is_on_other_server = match (mark.server, facts.server) {
        (Some(marked), Some(present)) => marked != present,
        _ => facts.has_channel_from_future,
    };
    mark.oids != facts.oids || (mark.is_rewritten && is_on_other_server)
}

fn has_other_table(facts: &DatabaseFacts) -> bool {
    facts.has_channel_of_other_table || facts.marks.iter().any(|mark| mark.oids.last() != facts.oids.last())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: DateTime<Utc> = DateTime::from_timestamp(1_800_000_000, 0).unwrap();

    fn ago(seconds: u64) -> Option<DateTime<Utc>> {
        Some(NOW - Duration::from_secs(seconds))
    }

    fn mark() -> Mark {
        Mark { id: uuid::Uuid::nil(), oids: vec![10, 20], server: Some(1), is_rewritten: false }
    }

    /// A database with a running replica, as a second replica finds it.
    fn production() -> DatabaseFacts {
        let address = AddressFacts {
            is_known: true,
            is_fresh: true,
            last_use: ago(900),
            last_heartbeat: ago(2),
            server_started_at: NOW,
        };
        let (oids, server, marks) = (vec![10, 20], Some(1), vec![mark()].into());
        DatabaseFacts { now: NOW, oids, server, marks, address: Some(address), ..DatabaseFacts::default() }
    }

    type Change = fn(&mut DatabaseFacts);

    const REWRITTEN: Change = |facts| facts.marks[0].is_rewritten = true;
    const OTHER_SERVER: Change = |facts| facts.server = Some(2);
    const HIDDEN_SERVER: Change = |facts| facts.server = None;
    const FEWER_TRANSACTIONS: Change = |facts| facts.has_channel_from_future = true;
    const SECOND_MARK: Change = |facts| facts.marks.push(Mark { is_rewritten: true, ..mark() });
    const NO_MARK: Change = |facts| facts.marks.clear();
    const HELD: Change = |facts| (facts.restored_at, facts.old_mail_before) = (ago(60), ago(60));
    const CHANNELS_FROM_ELSEWHERE: Change = |facts| facts.has_channel_from_elsewhere = true;
    const OTHER_DATABASE: Change = |facts| (facts.oids[0], facts.has_channel_from_elsewhere) = (11, true);
    const OTHER_TABLE: Change = |facts| {
        facts.oids[1] = 21;
        facts.has_channel_from_elsewhere = true;
        facts.has_channel_of_other_table = true;
    };
    const NEW_ADDRESS: Change = |facts| address(facts).is_known = false;
    const NO_ADDRESS_YET: Change = |facts| address(facts).last_use = None;
    const ALL_SHUT_DOWN: Change = |facts| (address(facts).last_use, address(facts).last_heartbeat) = (ago(0), None);
    const ONE_SHUT_DOWN: Change = |facts| address(facts).last_use = ago(0);
    const CRASHED_EARLIER: Change = |facts| address(facts).last_heartbeat = ago(3600);
    const HEARTBEAT: Change = |facts| address(facts).last_heartbeat = ago(0);
    const LAST_WEEK: Change =
        |facts| (address(facts).last_use, address(facts).last_heartbeat) = (ago(600_900), ago(600_000));
    const COMMAND: Change = |facts| facts.address = None;

    fn address(facts: &mut DatabaseFacts) -> &mut AddressFacts {
        let Some(address) = &mut facts.address else { unreachable!("a command has no address") };
        address
    }

    /// The verdict and the number of checks before it. `later` happens after the first check.
    fn verdict(changes: &[Change], later: &[Change]) -> (&'static str, u32) {
        let mut facts = production();
        changes.iter().for_each(|change| change(&mut facts));

        let mut silence = None;
        for checks in 0..100 {
            match judge(&facts, silence) {
                Verdict::Own => return ("sends", checks),
                Verdict::Copy(_) => return ("is held", checks),
                Verdict::Held => return ("stays held", checks),
                Verdict::Undecided(_, so_far) => silence = Some(so_far),
            }
            later.iter().for_each(|change| change(&mut facts));
        }
        ("undecided", 100)
    }

    #[test]
    fn each_way_to_copy_or_move_a_database_has_its_verdict() {
        const HELD_AT_ONCE: (&str, u32) = ("is held", 0);
        const HELD_AFTER_SILENCE: (&str, u32) = ("is held", 5);
        const SENDS: (&str, u32) = ("sends", 0);
        const SENDS_AFTER_SIGN: (&str, u32) = ("sends", 1);

        type Row = (&'static str, &'static [Change], &'static [Change], (&'static str, u32));
        const ROWS: &[Row] = &[
            ("a dump in a new database", &[REWRITTEN, OTHER_DATABASE, OTHER_TABLE], &[], HELD_AT_ONCE),
            ("pg_restore --clean over the original", &[REWRITTEN, OTHER_TABLE], &[], HELD_AT_ONCE),
            ("a dump on a fresh server with the same OIDs", &[REWRITTEN, OTHER_SERVER], &[], HELD_AT_ONCE),
            ("the same, and no identifier", &[REWRITTEN, HIDDEN_SERVER, FEWER_TRANSACTIONS], &[], HELD_AT_ONCE),
            ("a dump's rows in tables that have been used", &[SECOND_MARK], &[], HELD_AT_ONCE),
            ("the same in a held copy", &[SECOND_MARK, HELD], &[], HELD_AT_ONCE),
            ("a dump of a held copy", &[HELD, REWRITTEN, OTHER_DATABASE, OTHER_TABLE], &[], HELD_AT_ONCE),
            ("a dump of 0.12.0", &[NO_MARK, OTHER_DATABASE, OTHER_TABLE], &[], HELD_AT_ONCE),
            ("a dump of 0.12.0 with the same OIDs", &[NO_MARK, FEWER_TRANSACTIONS], &[], HELD_AT_ONCE),
            ("a used template", &[OTHER_DATABASE], &[], HELD_AT_ONCE),
            ("a copy that dev has used", &[CHANNELS_FROM_ELSEWHERE], &[], HELD_AT_ONCE),
            ("a branch of a running service", &[NEW_ADDRESS], &[], HELD_AFTER_SILENCE),
            ("last week's snapshot", &[NEW_ADDRESS, LAST_WEEK], &[], HELD_AFTER_SILENCE),
            ("a snapshot during a deployment", &[NEW_ADDRESS, ONE_SHUT_DOWN], &[], HELD_AFTER_SILENCE),
            ("a crash together with a new address", &[NEW_ADDRESS], &[], HELD_AFTER_SILENCE),
            ("a copy whose hold is under way", &[HELD, CHANNELS_FROM_ELSEWHERE], &[], ("stays held", 0)),
            ("a held copy at another address", &[HELD, NEW_ADDRESS], &[], ("stays held", 0)),
            ("a crash or a failover at the same address", &[], &[], SENDS),
            ("a blue/green switchover", &[FEWER_TRANSACTIONS], &[], SENDS),
            ("the same with a major upgrade", &[FEWER_TRANSACTIONS, OTHER_SERVER], &[], SENDS),
            ("pg_upgrade", &[OTHER_SERVER], &[], SENDS),
            ("pg_upgrade to another port", &[OTHER_SERVER, NEW_ADDRESS, ALL_SHUT_DOWN], &[], SENDS),
            ("pg_repack", &[REWRITTEN], &[], SENDS),
            ("pg_repack, and no identifier", &[REWRITTEN, HIDDEN_SERVER], &[], SENDS),
            ("a new address beside a running replica", &[NEW_ADDRESS], &[HEARTBEAT], SENDS_AFTER_SIGN),
            ("a new address, and the last replica leaves", &[NEW_ADDRESS], &[ALL_SHUT_DOWN], SENDS_AFTER_SIGN),
            ("a new address after a clean stop", &[NEW_ADDRESS, ALL_SHUT_DOWN], &[], SENDS),
            ("the same after an old crash", &[NEW_ADDRESS, ALL_SHUT_DOWN, CRASHED_EARLIER], &[], SENDS),
            ("a new address after the release", &[NEW_ADDRESS, NO_ADDRESS_YET], &[], SENDS),
            ("the upgrade from 0.12.0", &[NO_MARK, NEW_ADDRESS, NO_ADDRESS_YET], &[], SENDS),
            ("a command through a tunnel", &[COMMAND], &[], SENDS),
            // No stored fact tells these copies from the real database.
            ("a snapshot at the same address", &[], &[], SENDS),
            ("a snapshot of a stopped service", &[NEW_ADDRESS, ALL_SHUT_DOWN], &[], SENDS),
            ("a dump in its own emptied tables", &[REWRITTEN], &[], SENDS),
        ];
        for (way, changes, later, expected) in ROWS {
            assert_eq!(verdict(changes, later), *expected, "{way}");
        }
    }

    #[test]
    fn the_old_mail_is_that_of_another_table_or_else_that_from_before_the_copy() {
        let old_mail = |change: Change| {
            let mut facts = production();
            change(&mut facts);
            match judge(&facts, None) {
                Verdict::Copy(old_mail) | Verdict::Undecided(old_mail, _) => old_mail,
                other => unreachable!("{other:?}"),
            }
        };

        assert_eq!(old_mail(OTHER_TABLE), OldMail::OF_OTHER_TABLES);
        assert_eq!(old_mail(OTHER_DATABASE), OldMail::before(NOW));
        assert_eq!(old_mail(NEW_ADDRESS), OldMail::before(NOW + Duration::from_secs(13)));
    }
}
