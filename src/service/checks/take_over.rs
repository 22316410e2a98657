//! Refuses a process whose settings show that it is on another service's database.
//!
//! All processes of a database share its deliveries. So the logouts of a second issuer would be signed as the first,
//! and a mail catcher would take real mail. Each start therefore stores its issuer and its real relay, and a later one
//! that does not fit them needs `--take-over`. That flag names what it replaces, so it is harmless if forgotten.

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use sqlx::types::Json;

use super::check::CheckResult;
use crate::channels::built_in;
use crate::model::diagnosis::URGENT_MAIL_CHANNEL;
use crate::queue::{read_restore, replicas};
use crate::service::plan::is_on_this_machine;
use crate::service::plan::relay_lists::is_name_of_real_relay;
use crate::service::settings::Settings;

pub(super) const ISSUER_FLAG: &str = "--issuer";
/// An attempt fails if another start has stored its issuer meanwhile, or if a policy hides the row from updates.
const MAX_STORE_ATTEMPTS: usize = 5;

/// The entries of `compatibility.last_settings` that tell whose database this is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct StoredService {
    /// Two while the issuer changes. A start of 0.12.0 replaces them with its own.
    #[serde(rename = "--issuer")]
    issuers: Vec<String>,
    /// Empty after a take-over by mail catchers. `None` until a start has had a real relay.
    #[serde(rename = "real relays", skip_serializing_if = "Option::is_none")]
    real_relays: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default)]
struct DatabaseFacts {
    stored: StoredService,
    /// The relay of the latest mail, if it is real. It counts only if no start has stored one, as under 0.12.0.
    last_real_relay: Option<String>,
    /// The issuers of the running replicas.
    running_issuers: Vec<String>,
    is_held_copy: bool,
    /// `dev` or the demo was the last to start here.
    is_dev: bool,
}

#[derive(Debug, Clone, Default)]
struct StartingProcess {
    issuer: Option<String>,
    has_relay: bool,
    real_relays: Vec<String>,
    take_over: Vec<String>,
}

impl StartingProcess {
    fn new(settings: &Settings) -> Self {
        // The check of the relays reports a URL that cannot be read.
        let real_relays = settings.real_relay_names().ok();
        Self {
            issuer: Some(settings.issuer.clone()).filter(|issuer| !issuer.is_empty()),
            has_relay: settings.has_relay() && real_relays.is_some(),
            real_relays: real_relays.unwrap_or_default(),
            take_over: settings.take_over.clone(),
        }
    }

    /// Returns those of `names` that `--take-over` has. It splits its value at commas, and an issuer may have one.
    fn taken_over(&self, names: &[String]) -> Vec<String> {
        let given = format!(",{},", self.take_over.join(","));
        names.iter().filter(|name| given.contains(&format!(",{name},"))).cloned().collect()
    }
}

/// For `postrider doctor`: the refusals that a start with `settings` would meet. It writes nothing.
///
/// It also works on the schema of the last release, so that an upgrade can be checked before `migrate`.
pub async fn run_checks(connection: &mut PgConnection, settings: &Settings) -> Result<Vec<CheckResult>, sqlx::Error> {
    if !settings.send {
        return Ok(Vec::new());
    }
    // An older schema may lack what recognises a copy. The check of the migrations reports that.
    let is_held_copy = matches!(read_restore(connection).await, Ok(Some(_)));
    let facts = read_facts(connection, is_held_copy).await?;
    Ok(judge(&StartingProcess::new(settings), &facts).err().unwrap_or_default())
}

/// Returns the refusals of this start. If there are none, stores its issuer and relays for later starts.
pub(super) async fn admit(connection: &mut PgConnection, settings: &Settings) -> Result<Vec<CheckResult>, sqlx::Error> {
    let process = StartingProcess::new(settings);
    let is_held_copy = read_restore(connection).await?.is_some();
    for _ in 0..MAX_STORE_ATTEMPTS {
        let facts = read_facts(connection, is_held_copy).await?;
        let next = match judge(&process, &facts) {
            Ok(next) => next,
            Err(refusals) => return Ok(refusals),
        };
        if next == facts.stored || store(connection, &facts.stored, &next).await? {
            break;
        }
    }
    Ok(Vec::new())
}

/// Returns false if another start has changed the issuers since `before` was read.
async fn store(
    connection: &mut PgConnection,
    before: &StoredService,
    next: &StoredService,
) -> Result<bool, sqlx::Error> {
    let store = sqlx::query(
        "update postrider.compatibility
            set last_settings = last_settings || $1
          where coalesce(last_settings -> $2::text, '[]') = $3",
    );
    let stored = store.bind(Json(next)).bind(ISSUER_FLAG).bind(Json(&before.issuers)).execute(connection).await?;
    Ok(stored.rows_affected() > 0)
}

async fn read_facts(connection: &mut PgConnection, is_held_copy: bool) -> Result<DatabaseFacts, sqlx::Error> {
    let built_in_names: Vec<String> = built_in().iter().map(|channel| channel.name.to_string()).collect();
    let (Json(stored), is_dev): (Json<StoredService>, bool) = sqlx::query_as(
        "select k.last_settings,
                k.dev_started_at is not null
                    and not exists (select from postrider.channels c
                                     where c.name = any ($1) and c.declared_at > k.dev_started_at)
           from postrider.compatibility k",
    )
    .bind(built_in_names)
    .fetch_one(&mut *connection)
    .await?;

    let last_relay = match stored.real_relays {
        Some(_) => None,
        None => read_last_relay(connection).await?,
    };
    let last_real_relay = last_relay.filter(|name| is_name_of_real_relay(name));
    let running_issuers = replicas(connection).await?.values_of_setting(ISSUER_FLAG);
    Ok(DatabaseFacts { stored, last_real_relay, running_issuers, is_held_copy, is_dev })
}

/// A mail that was no longer needed has succeeded without a relay, so this reads more than one.
async fn read_last_relay(connection: &mut PgConnection) -> Result<Option<String>, sqlx::Error> {
    let last = sqlx::query_scalar(
        "select latest.relay
           from (select d.relay, d.status_since
                   from postrider.deliveries d
                  where d.channel = $1 and d.status = 'succeeded'
                  order by d.status_since desc
                  limit 100) latest
          where latest.relay is not null
          order by latest.status_since desc
          limit 1",
    );
    last.bind(URGENT_MAIL_CHANNEL).fetch_optional(connection).await
}

/// Returns what the database must store after this start, or else the refusals.
fn judge(process: &StartingProcess, facts: &DatabaseFacts) -> Result<StoredService, Vec<CheckResult>> {
    if facts.is_dev {
        // No real service has used this database, or `dev --take-over` has ended that.
        let issuers = Vec::from_iter(process.issuer.clone());
        return Ok(StoredService { issuers, real_relays: Some(process.real_relays.clone()) });
    }
    match (judge_issuer(process, facts), judge_relays(process, facts)) {
        (Ok(issuers), Ok(real_relays)) => Ok(StoredService { issuers, real_relays }),
        (issuers, relays) => Err([issuers.err(), relays.err()].into_iter().flatten().collect()),
    }
}

/// During a change, both issuers stay stored, so that an old replica can restart and the rollout can be undone.
fn judge_issuer(process: &StartingProcess, facts: &DatabaseFacts) -> Result<Vec<String>, CheckResult> {
    let Some(own) = &process.issuer else { return Ok(facts.stored.issuers.clone()) };
    // Tests and laptops change the port of a local issuer, and no real receiver trusts one.
    let is_other = |issuer: &&String| *issuer != own && !is_on_this_machine(issuer);
    let others: Vec<String> = facts.stored.issuers.iter().filter(is_other).cloned().collect();
    let replaced = process.taken_over(&others);

    let is_known = facts.stored.issuers.contains(own) || facts.running_issuers.contains(own);
    if let Some(other) = others.first()
        && !is_known
        && !facts.is_held_copy
        && replaced.is_empty()
    {
        return Err(second_issuer_refusal(own, other));
    }

    // A held copy may yet be released as the real database, so it keeps that database's issuer.
    let stays =
        |other: &String| facts.is_held_copy || replaced.contains(other) || facts.running_issuers.contains(other);
    Ok([own.clone()].into_iter().chain(others.into_iter().filter(stays)).collect())
}

fn judge_relays(process: &StartingProcess, facts: &DatabaseFacts) -> Result<Option<Vec<String>>, CheckResult> {
    if !process.real_relays.is_empty() {
        return Ok(Some(process.real_relays.clone()));
    }

    let stored = facts.stored.real_relays.clone();
    let earlier = stored.clone().unwrap_or_else(|| Vec::from_iter(facts.last_real_relay.clone()));
    let Some(real) = earlier.first().filter(|_| process.has_relay) else { return Ok(stored) };
    if !process.taken_over(&earlier).is_empty() {
        Ok(Some(Vec::new()))
    } else if facts.is_held_copy {
        // The catcher's mail will hide the last real relay, and the copy may yet be released as the real database.
        Ok(Some(earlier))
    } else {
        Err(mail_catcher_refusal(real))
    }
}

fn second_issuer_refusal(own: &str, other: &str) -> CheckResult {
    let found = format!(
        "--issuer (POSTRIDER_ISSUER) is {own}, but this database belongs to the issuer {other}, and all its logouts \
         and security events are signed as one issuer"
    );
    let fix = format!(
        "give each issuer a database of its own; to change the issuer, prepare the receivers, and set --take-over \
         (POSTRIDER_TAKE_OVER) to {other} until all replicas are replaced"
    );
    CheckResult::fail("issuer", found, fix).into_fatal()
}

fn mail_catcher_refusal(real: &str) -> CheckResult {
    let found = format!(
        "this database's mail goes through {real}, but each relay in --smtp-url (POSTRIDER_SMTP_URLS) is on this \
         machine at a port above 1023, as a mail catcher is, so real mail could be lost there"
    );
    let fix = format!(
        "use a database of your own; if the local relay really replaces the old one, set --take-over \
         (POSTRIDER_TAKE_OVER) to {real} until all replicas are replaced"
    );
    CheckResult::fail("mail catcher", found, fix).into_fatal()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "https://old.example";
    const NEW: &str = "https://new.example";
    const THIRD: &str = "https://third.example/a,b";
    const RELAY: &str = "smtps://relay.example:465";

    fn owned(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn another_issuer_starts_only_during_an_announced_change() {
        // The columns: a name, stored issuers, running issuers, --issuer, --take-over, stored issuers afterwards.
        type Case = (&'static str, Issuers, Issuers, &'static str, &'static str, Option<Issuers>);
        type Issuers = &'static [&'static str];
        let cases: [Case; 13] = [
            ("the first start", &[], &[], OLD, "", Some(&[OLD])),
            ("a second issuer", &[OLD], &[OLD], NEW, "", None),
            ("a second issuer while the first is down", &[OLD], &[], NEW, "", None),
            ("the announcement", &[OLD], &[], NEW, OLD, Some(&[NEW, OLD])),
            ("an old replica restarts", &[NEW, OLD], &[NEW], OLD, "", Some(&[OLD, NEW])),
            ("a third issuer during the change", &[NEW, OLD], &[NEW, OLD], THIRD, "", None),
            ("the rollout is undone", &[NEW, OLD], &[], OLD, "", Some(&[OLD])),
            ("the change ends", &[NEW, OLD], &[NEW], NEW, "", Some(&[NEW])),
            ("the old issuer comes back", &[NEW], &[NEW], OLD, "", None),
            ("a forgotten flag", &[NEW], &[NEW], THIRD, OLD, None),
            ("an issuer with a comma", &[THIRD], &[], NEW, THIRD, Some(&[NEW, THIRD])),
            ("a stray start of 0.12.0", &[NEW], &[OLD], OLD, "", Some(&[OLD])),
            ("a local issuer", &["http://localhost:3000"], &[], NEW, "", Some(&[NEW])),
        ];
        for (case, stored, running, issuer, take_over, expected) in cases {
            let take_over = take_over.split(',').map(str::to_owned).collect();
            let process = StartingProcess { issuer: Some(issuer.to_owned()), take_over, ..StartingProcess::default() };
            let stored = StoredService { issuers: owned(stored), real_relays: None };
            let facts = DatabaseFacts { stored, running_issuers: owned(running), ..DatabaseFacts::default() };
            assert_eq!(judge(&process, &facts).ok().map(|next| next.issuers), expected.map(owned), "{case}");
        }
    }

    #[test]
    fn a_held_copy_keeps_the_real_settings_and_a_database_of_dev_forgets_them() {
        let stored = StoredService { issuers: owned(&[OLD]), real_relays: Some(owned(&[RELAY])) };
        let real = DatabaseFacts { stored, ..DatabaseFacts::default() };
        let tester = StartingProcess { issuer: Some(NEW.to_owned()), has_relay: true, ..StartingProcess::default() };
        assert_eq!(judge(&tester, &real).map_err(|refusals| refusals.len()), Err(2));
        assert_eq!(judge(&StartingProcess::default(), &real), Ok(real.stored.clone()));

        let in_copy = judge(&tester, &DatabaseFacts { is_held_copy: true, ..real.clone() });
        assert_eq!(in_copy, Ok(StoredService { issuers: owned(&[NEW, OLD]), real_relays: Some(owned(&[RELAY])) }));

        let after_dev = judge(&tester, &DatabaseFacts { is_dev: true, ..real });
        assert_eq!(after_dev, Ok(StoredService { issuers: owned(&[NEW]), real_relays: Some(Vec::new()) }));
    }
}
