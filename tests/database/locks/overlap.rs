//! Hosts whose transactions overlap make random calls about a few people and groups. A seed repeats the calls, but not their
//! interleaving.

use sqlx::PgConnection;

use super::{SITE, run};
use support::dice::Dice;
use support::sized;

const HOSTS: u64 = 5;
const TRANSACTIONS_PER_SEED: usize = 5;

const OWN_TABLES: &str = "
    create table people (id text primary key, active boolean);
    create table members (team text, person text, primary key (team, person))";

const DIGEST: &str = "select postrider.send_mail('{desk@rcpt.example}', 'News', 'Read it', dedup_key => 'digest')";

/// Nothing is claimed here, so each delivery of a dedup key would be sent. The people of a seed have a space in their ids.
const FAULTS: &str = "
    with own (fact) as (select id || ' is ' || active from people union all select person || ' in ' || team from members),
         copied (fact) as (
             select external_id || ' is ' || (state = 'active') from postrider_identity.accounts where external_id ~ ' '
              union all
             select a.external_id || ' in ' || g.external_id
               from postrider_identity.group_members m
               join postrider_identity.accounts a on a.id = m.account_id and a.external_id ~ ' '
               join postrider_identity.groups g on g.id = m.group_id)
    select 'the copy differs: ' || fact from own full join copied using (fact) where own.fact is null or copied.fact is null
     union all
    select count(*) || ' deliveries have one key' from postrider.deliveries
     where dedup_key is not null group by dedup_key having count(*) > 1";

/// The statements of one transaction. Each seed has new people and groups, so that first calls meet too.
///
/// With an even seed, the host relies on the lock of `put_account`, as 0.4.0 allowed. With an odd one, it writes its own row first
/// and records messages last, as the manual of 0.5.0 asked.
fn transaction(seed: u64, dice: &mut Dice) -> Vec<String> {
    let relies_on_the_lock = seed.is_multiple_of(2);
    let person = format!("'person {seed}.{}'", dice.below(3));
    let teams = [0, 1, 2].map(|number| format!("'team {seed}.{number}'"));
    let active = dice.percent(75);
    let own_row =
        format!("insert into people values ({person}, {active}) on conflict (id) do update set active = {active}");
    let copy = format!("select postrider.put_account({person}, {person}, active => {active})");
    let mut statements = if relies_on_the_lock { vec![copy, own_row] } else { vec![own_row, copy] };
    if dice.percent(10) {
        let removal = if dice.percent(80) { "remove_account" } else { "erase" };
        statements.push(format!("select postrider.{removal}({person})"));
        statements.push(format!("delete from people where id = {person}; delete from members where person = {person}"));
        return statements;
    }
    for team in teams {
        let name = if dice.percent(5) { format!("upper({team})") } else { team.clone() };
        match dice.below(20) {
            0 => statements.extend([
                format!("select postrider.remove_group({team})"),
                format!(
                    "delete from members where team = {team} and not exists (
                             select from postrider_identity.groups where external_id = {team})"
                ),
            ]),
            1..5 => statements.extend([
                format!("select postrider.remove_member({team}, {person})"),
                format!("delete from members where team = {team} and person = {person}"),
            ]),
            5..15 => statements.extend([
                format!("select postrider.put_group({team}, {name})"),
                format!("select postrider.put_member({team}, {person})"),
                format!("insert into members values ({team}, {person}) on conflict do nothing"),
            ]),
            _ => {}
        }
    }
    if dice.percent(50) {
        let place = if relies_on_the_lock { 1 } else { statements.len() };
        statements.insert(place, format!("select postrider.tell_streams('session-revoked', {person})"));
    }
    statements.extend(dice.percent(60).then(|| DIGEST.to_owned()));
    statements.extend(dice.percent(30).then(|| "select postrider.send_webhook('globex', 'a.b', '{}')".to_owned()));
    statements
}

/// Returns the errors of this host's transactions.
async fn host(connection: &mut PgConnection, seed: u64, mut dice: Dice) -> Vec<String> {
    let mut errors = Vec::new();
    for _ in 0..TRANSACTIONS_PER_SEED {
        run(connection, "begin").await.unwrap();
        for statement in transaction(seed, &mut dice) {
            if let Err(error) = run(connection, &statement).await {
                errors.push(format!("{statement}: {error}"));
                break;
            }
        }
        run(connection, if dice.percent(90) { "commit" } else { "rollback" }).await.unwrap();
    }
    errors
}

#[tokio::test]
async fn hosts_that_overlap_never_fail_and_leave_a_true_copy_and_one_delivery_for_a_key() {
    let database = support::database().await;
    let observer = &mut database.connect().await;
    let make_late = "update postrider.deliveries set due_at = now() - interval '1 minute' where dedup_key is not null";
    run(observer, &[SITE, OWN_TABLES, DIGEST, make_late].join(";")).await.unwrap();
    let first = std::env::var("POSTRIDER_SEED").map_or(0, |seed| seed.parse().unwrap());
    let (seeds, mut faults) = (sized(12, 200), Vec::new());
    for seed in first..first + seeds {
        // A destination's ordering keys make transactions wait that would otherwise overlap.
        if seed == first + seeds / 2 {
            run(observer, "delete from postrider_identity.scim_destinations").await.unwrap();
        }
        let mut hosts = tokio::task::JoinSet::new();
        for number in 0..HOSTS {
            let mut connection = database.pool().acquire().await.unwrap();
            hosts.spawn(async move { host(&mut connection, seed, Dice::new(seed, number)).await });
        }
        faults.extend(hosts.join_all().await.concat());
    }
    faults.extend(sqlx::query_scalar::<_, String>(FAULTS).fetch_all(observer).await.unwrap());
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
