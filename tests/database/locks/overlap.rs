//! Hosts whose transactions overlap make random calls about a few people and groups. A seed repeats the calls, but not their
//! interleaving.

use std::ops::Range;

use sqlx::{PgConnection, PgPool};

use super::SITE;
use support::sql::try_execute;
use support::{SeededRng, sized};

const HOSTS: u64 = 5;
const TRANSACTIONS_PER_ROUND: usize = 3;

const BEGIN: &str = "begin; set local lock_timeout = '30s'";

/// The columns of Django's tables that the example's triggers read.
const DJANGO_TABLES: &str = "
    create table auth_user (id bigint primary key, username text unique, first_name text, last_name text, email text, is_active boolean);
    create table auth_group (id integer primary key, name text unique);
    create table auth_user_groups (
        user_id bigint references auth_user deferrable initially deferred,
        group_id integer references auth_group deferrable initially deferred, unique (user_id, group_id));
    insert into auth_group select n, 'team ' || n from generate_series(0, 2) n";

const DJANGO_FAULTS: &str = "
    select 'the copy differs: ' || u.username
      from auth_user u
      left join postrider_identity.accounts a on a.external_id = u.id::text
     where u.is_active is distinct from (a.state = 'active')
        or array(select postrider.group_id(m.group_id::text) from auth_user_groups m where m.user_id = u.id order by 1)
           <> array(select m.group_id from postrider_identity.group_members m where m.account_id = a.id order by 1)";

/// Makes the statements of one transaction for a seed.
type Script = fn(u64, &mut SeededRng) -> Vec<String>;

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
/// With an even seed, the host relies on the lock of `put_account`, as 0.4.0 and 0.6.0 allow. With an odd one, it writes its own row first
/// and records messages last, as the manual of 0.5.0 asked.
fn transaction(seed: u64, rng: &mut SeededRng) -> Vec<String> {
    let relies_on_the_lock = seed.is_multiple_of(2);
    let person = format!("'person {seed}.{}'", rng.below(3));
    let teams = [0, 1, 2].map(|number| format!("'team {seed}.{number}'"));
    let active = rng.percent_chance(75);
    let own_row =
        format!("insert into people values ({person}, {active}) on conflict (id) do update set active = {active}");
    let copy = format!("select postrider.put_account({person}, {person}, active => {active})");
    let mut statements = if relies_on_the_lock { vec![copy, own_row] } else { vec![own_row, copy] };
    if rng.percent_chance(10) {
        let removal = if rng.percent_chance(80) { "remove_account" } else { "erase" };
        statements.push(format!("select postrider.{removal}({person})"));
        statements.push(format!("delete from people where id = {person}; delete from members where person = {person}"));
        return statements;
    }
    for team in teams {
        let name = if rng.percent_chance(5) { format!("upper({team})") } else { team.clone() };
        match rng.below(20) {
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
    if rng.percent_chance(50) {
        let place = if relies_on_the_lock { 1 } else { statements.len() };
        statements.insert(place, format!("select postrider.tell_streams('session-revoked', {person})"));
    }
    statements.extend(rng.percent_chance(60).then(|| DIGEST.to_owned()));
    statements
        .extend(rng.percent_chance(30).then(|| "select postrider.send_webhook('globex', 'a.b', '{}')".to_owned()));
    statements
}

/// The manual's job that copies all accounts. It locks its own row first, so it suits the hosts of odd seeds.
fn nightly_job(seed: u64, direction: &str) -> String {
    format!(
        "do $$
         declare
             person text;
         begin
             for person in select id from people where id like 'person {seed}.%' order by id {direction} loop
                 perform postrider.put_account(p.id, p.id, active => p.active) from (select * from people where id = person for share) p;
                 commit;
             end loop;
         end $$"
    )
}

/// One of Django's requests about the user of a seed.
fn django_request(seed: u64, rng: &mut SeededRng) -> Vec<String> {
    let group = rng.below(3);
    let active = rng.percent_chance(50);
    let save = format!("update auth_user set username = username, is_active = {active} where id = {seed}");
    let join = format!("insert into auth_user_groups values ({seed}, {group}) on conflict do nothing");
    let leave = format!("delete from auth_user_groups where user_id = {seed} and group_id = {group}");
    match rng.below(10) {
        0..2 => vec![leave],
        2..6 => vec![join, save],
        6..8 => vec![save, join],
        // The manual's order for `groups.set()`.
        8 => vec![save, leave, join],
        _ => vec![save],
    }
}

async fn host(connection: &mut PgConnection, script: Script, seed: u64, mut rng: SeededRng) {
    for _ in 0..TRANSACTIONS_PER_ROUND {
        try_execute(connection, BEGIN).await.unwrap();
        for statement in script(seed, &mut rng) {
            try_execute(connection, &statement)
                .await
                .unwrap_or_else(|error| panic!("seed {seed}: {statement}: {error}"));
        }
        try_execute(connection, if rng.percent_chance(90) { "commit" } else { "rollback" }).await.unwrap();
    }
}

async fn overlap(pool: &PgPool, script: Script, seed: u64, round: u64) {
    let mut hosts = tokio::task::JoinSet::new();
    for number in 0..HOSTS {
        let mut connection = pool.acquire().await.unwrap();
        let rng = SeededRng::new(seed, round * HOSTS + number);
        hosts.spawn(async move { host(&mut connection, script, seed, rng).await });
    }
    hosts.join_all().await;
}

fn seeds() -> Range<u64> {
    let first = std::env::var("POSTRIDER_SEED").map_or(0, |seed| seed.parse().unwrap());
    first..first + sized(12, 200)
}

async fn assert_no_faults(observer: &mut PgConnection, query: &'static str) {
    let faults: Vec<String> = sqlx::query_scalar(query).fetch_all(observer).await.unwrap();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test]
async fn hosts_that_overlap_never_fail_and_leave_a_true_copy_and_one_delivery_for_a_key() {
    let database = support::database().await;
    let observer = &mut database.connect().await;
    let job = &mut database.connect().await;
    let other_job = &mut database.connect().await;
    let make_late = "update postrider.deliveries set due_at = now() - interval '1 minute' where dedup_key is not null";
    try_execute(observer, &[SITE, OWN_TABLES, DIGEST, make_late].join(";")).await.unwrap();
    for seed in seeds() {
        // A destination's ordering keys make transactions wait that would otherwise overlap.
        if seed == seeds().start.midpoint(seeds().end) {
            try_execute(observer, "delete from postrider_identity.scim_destinations").await.unwrap();
        }
        overlap(database.pool(), transaction, seed, 0).await;
        assert_no_faults(observer, FAULTS).await;

        if seed.is_multiple_of(2) {
            continue;
        }
        let ascending = nightly_job(seed, "asc");
        let descending = nightly_job(seed, "desc");
        let jobs =
            async { tokio::try_join!(try_execute(job, &ascending), try_execute(other_job, &descending)).unwrap() };
        tokio::join!(jobs, overlap(database.pool(), transaction, seed, 1));
        assert_no_faults(observer, FAULTS).await;
    }
}

#[tokio::test]
async fn djangos_requests_that_overlap_never_fail_under_the_examples_triggers() {
    let database = support::database().await;
    let observer = &mut database.connect().await;
    let triggers = include_str!("../../../examples/django_users.sql");
    try_execute(observer, &[SITE, DJANGO_TABLES, triggers].join(";")).await.unwrap();
    for seed in seeds() {
        let prepare =
            format!("insert into auth_user values ({seed}, 'user {seed}', '', '', '{seed}@rcpt.example', true)");
        try_execute(observer, &prepare).await.unwrap();
        overlap(database.pool(), django_request, seed, 0).await;
    }
    assert_no_faults(observer, DJANGO_FAULTS).await;
}
