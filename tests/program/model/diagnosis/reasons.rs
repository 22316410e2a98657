//! The page, lists, `summary`, `explain`, the API and the metrics give the same reasons, and count each delivery once.

use std::collections::BTreeMap;

use postrider::internal::diagnosis::{diagnose, read_status};
use serde_json::Value;
use uuid::Uuid;

use crate::web::api::{ApiServer, Client};
use support::program::{Serve, TIMEOUT};
use support::sized;
use support::{SeededRng, eventually};

/// An error, and the cause beside it in the history.
type Error = (&'static str, &'static str);
const OF_MAIL: &[Error] = &[("535", "smtp_login"), ("451", ""), ("550", ""), ("connection", ""), ("relay_busy", "")];
const OF_HTTP: &[Error] = &[("503", ""), ("404", ""), ("tls", "tls_expired"), ("dns", ""), ("database", "")];
/// `orders` is a host's own.
const CHANNELS: [(&str, &[Error]); 4] =
    [("email", OF_MAIL), ("webhook", OF_HTTP), ("backchannel_logout", OF_HTTP), ("orders", OF_HTTP)];

/// A queue at one moment: the statements that make it, and what must be counted in each channel.
#[derive(Default)]
struct Night {
    statements: String,
    waiting: BTreeMap<String, u64>,
    failed: BTreeMap<String, u64>,
    rows: u64,
}

impl Night {
    fn of(seed: u64) -> Self {
        let (mut night, mut rng, mut served) = (Self::default(), SeededRng::new(seed, 0), Vec::new());
        for (channel, errors) in CHANNELS {
            let (is_served, is_held) = (rng.percent_chance(80), rng.percent_chance(10));
            served.extend(is_served.then(|| format!("\"{channel}\": {{}}")));
            let since = if is_held { "now(), 'kim'" } else { "null, null" };
            night.statements += &format!(
                "insert into postrider.channels (name, max_age, errors, declared_at, held_since, held_by)
                 values ('{channel}', '1 day', '{{}}', now(), {since});"
            );
            // Few owners are named, and many are added up.
            let (owners, errors) = [(2, errors), (8, errors), (40, &errors[..1])][rng.index(3)];
            for owner in 0..owners {
                let place = format!("'{channel}', 'owner {owner}'");
                let is_held = night.restrain(&mut rng, &place) || is_held;
                for _ in 0..=rng.below(60 / owners) {
                    let error = errors[rng.index(errors.len())];
                    night.record(&mut rng, (channel, &place), error, is_held);
                }
            }
        }
        let served = served.join(", ");
        night.statements +=
            &format!("insert into postrider.replicas values ('a', '1', '{{{served}}}', now(), 'infinity');");
        night
    }

    /// Holds or slows down some owners. Returns whether this one is held.
    fn restrain(&mut self, rng: &mut SeededRng, place: &str) -> bool {
        let hold = |values| {
            format!("insert into postrider.delivery_holds (channel, owner, kind, held_by) values ({place}, {values});")
        };
        let lane = |values| {
            format!(
                "insert into postrider.delivery_lanes (channel, owner, stands, failures, turn_at) values ({place}, {values});"
            )
        };
        let roll = rng.below(14);
        self.statements += &match roll {
            0 => hold("'operator', 'kim'"),
            1 => hold("'customer', 'portal'"),
            2 => hold("'automatic', null"),
            3 => lane("true, 40, now()"),
            4 => lane("true, 0, now() + '1 hour'"),
            5 => format!("insert into postrider.owner_rates (channel, owner, per_second) values ({place}, 1);"),
            _ => String::new(),
        };
        roll < 3
    }

    /// Records a delivery in some state, and sometimes two more behind it.
    fn record(&mut self, rng: &mut SeededRng, (channel, place): (&str, &str), (error, cause): Error, is_held: bool) {
        let (number, followers) = (self.rows, if rng.percent_chance(25) { 2 } else { 0 });
        let key = if followers > 0 { format!("'key {number}'") } else { "null".to_owned() };
        let tried = |outcome: &str, attempt: u8| {
            let entry = format!("1 {} 5 {outcome} a {error} {cause}", 1_700_000_000_000 + number);
            format!("last_error = '{error}', attempt = {attempt}, history = array['{}']", entry.trim_end())
        };
        let (later, overdue) = ("due_at = now() + '30 min'", "due_at = now() - interval '5 min'");
        // The change, and whether the delivery is in trouble afterwards.
        let (change, is_in_trouble) = match rng.below(9) {
            0 => (format!("status = 'failed', {}", tried("failed", 1)), true),
            1 => (format!("status = 'failed', status_since = now() - interval '3 days', {}", tried("failed", 1)), true),
            2 => (format!("{later}, {}", tried("retried", 1)), true),
            3 => (format!("{overdue}, {}", tried("retried", 1)), true),
            4 => (format!("{later}, {}", tried("deferred", 0)), channel != "orders"),
            5 => (overdue.to_owned(), true),
            6 => (format!("{later}, attempt = 1, claim_token = gen_random_uuid()"), false),
            // An operator has retried it, and its next attempt is under way.
            7 => (
                format!("{later}, attempts_at_retry = 1, claim_token = gen_random_uuid(), {}", tried("failed", 2)),
                false,
            ),
            _ => (later.to_owned(), false),
        };
        self.statements += &format!(
            "select postrider.enqueue({place}, 'https://a.example', '{{}}', subject => 'row {number}', ordering_key => {key})
               from generate_series(0, {followers});
             update postrider.deliveries
                set status_since = now() - interval '5 min', ready_at = now() - interval '5 min', {overdue}
              where subject = 'row {number}';
             update postrider.deliveries set {change} where subject = 'row {number}' and claimable;"
        );
        self.rows += 1 + followers;
        let has_failed = change.starts_with("status = 'failed'");
        *self.failed.entry(channel.to_owned()).or_default() += u64::from(has_failed);
        // The followers are overdue, so they are held, blocked or late.
        *self.waiting.entry(channel.to_owned()).or_default() +=
            followers + u64::from(!has_failed && (is_in_trouble || is_held));
    }
}

fn sum<K: Ord>(counts: impl IntoIterator<Item = (K, u64)>) -> BTreeMap<K, u64> {
    let mut sums = BTreeMap::new();
    counts.into_iter().for_each(|(key, count)| *sums.entry(key).or_default() += count);
    sums.retain(|_, count| *count > 0);
    sums
}

/// The waiting and the failed deliveries of each channel, by the metrics.
async fn gauges(serve: &Serve) -> [BTreeMap<String, u64>; 2] {
    let text = serve.get("/metrics").await.2;
    let lines = text.lines().filter(|line| {
        line.starts_with("postrider_deliveries_in_trouble{") || line.starts_with("postrider_deliveries_blocked{")
    });
    let count = |line: &str| {
        let channel = line.split("channel=\"").nth(1).unwrap().split('"').next().unwrap();
        (channel.to_owned(), line.rsplit(' ').next().unwrap().parse().unwrap_or(0))
    };
    [false, true]
        .map(|has_failed| sum(lines.clone().filter(|line| line.contains("state=\"failed\"") == has_failed).map(count)))
}

async fn check(seed: u64) {
    let (site, night) = (ApiServer::new().await, Night::of(seed));
    site.sql(&night.statements).await;
    let expected = [sum(night.waiting), sum(night.failed)];
    let (serve, token) = (site.serve_idle(&[]).await, site.token(&["reader"]).await);
    let api = Client { serve: &serve, token: &token };
    eventually(TIMEOUT, "the first count of the gauges", async || {
        gauges(&serve).await != [BTreeMap::new(), BTreeMap::new()]
    })
    .await;
    assert_eq!(gauges(&serve).await, expected, "the metrics, seed {seed}");

    let printed = site.run(&["deliveries", "summary", "--json"]).await.json();
    let answered = api.ask("GET /summary").await.is(200);
    for (view, problems) in [("summary", &printed), ("the API", &answered["problems"])] {
        let count = |one: &Value, is_failed: bool| {
            let own = if (one["state"] == "failed") == is_failed { one["deliveries"].as_u64().unwrap() } else { 0 };
            (
                one["channel"].as_str().unwrap().to_owned(),
                own + if is_failed { 0 } else { one["blocked"].as_u64().unwrap() },
            )
        };
        let counted =
            [false, true].map(|is_failed| sum(problems.as_array().unwrap().iter().map(|one| count(one, is_failed))));
        assert_eq!(counted, expected, "{view}, seed {seed}: {problems:#}");
    }

    let mut connection = site.database.pool().acquire().await.unwrap();
    let rows: Vec<(Uuid, String)> =
        sqlx::query_as("select id, channel from postrider.deliveries").fetch_all(&mut *connection).await.unwrap();
    let diagnoses = diagnose(&mut connection, &rows.iter().map(|(id, _)| *id).collect::<Vec<_>>()).await.unwrap();
    let troubled =
        || rows.iter().map(|(id, channel)| (id, channel, &diagnoses[id])).filter(|(.., one)| one.is_problem());
    let status = read_status(&mut connection, None, None).await.unwrap();
    let reasons = || status.incidents.iter().chain(&status.old).flat_map(|incident| &incident.reasons);
    assert_eq!(
        sum(troubled().map(|(_, channel, one)| ((channel, &one.sentence), 1))),
        sum(reasons().map(|one| (
            (&one.problem.channel, &one.diagnosis.sentence),
            one.problem.deliveries + one.problem.blocked
        ))),
        "single deliveries and their groups, seed {seed}"
    );

    let plain = |text: String| text.replace("&#x27;", "'").split_whitespace().collect::<Vec<_>>().join(" ");
    let (overview, summary) =
        (plain(serve.get("/admin").await.2), plain(site.run(&["deliveries", "summary"]).await.ok()));
    for view in [&overview, &summary] {
        let texts =
            reasons().flat_map(|one| [&one.diagnosis.sentence, &one.count_message]).chain([&status.headline.text]);
        assert_eq!(texts.into_iter().find(|text| !view.contains(*text)), None, "seed {seed}: {view}");
    }
    assert_eq!(answered["headline"]["text"], status.headline.text);
    let listed = site.run(&["deliveries", "list", "--limit", "1000", "--json"]).await.json();
    for row in listed.as_array().unwrap() {
        assert_eq!(
            row["reason"]["sentence"],
            diagnoses[&row["id"].as_str().unwrap().parse().unwrap()].sentence,
            "seed {seed}"
        );
    }
    let one_of_each: BTreeMap<_, _> =
        troubled().map(|(id, _, one)| (one.label.as_str(), (id.to_string(), &one.sentence))).collect();
    for (id, sentence) in one_of_each.values() {
        assert_eq!(api.ask(&format!("GET /deliveries/{id}")).await.is(200)["reason"]["sentence"], **sentence);
        assert_eq!(site.run(&["deliveries", "explain", id]).await.ok().lines().next(), Some(sentence.as_str()));
        let page = plain(serve.get(&format!("/admin/deliveries/{id}")).await.2);
        assert!(page.contains(*sentence), "seed {seed}: {sentence} is missing in {page}");
    }
    let list = plain(serve.get("/admin/deliveries").await.2);
    for row in list.split("data-row=\"").skip(1) {
        let diagnosis = &diagnoses[&row[..36].parse().unwrap()];
        assert!(!diagnosis.is_problem() || row.contains(&diagnosis.sentence), "seed {seed}: {diagnosis:?} in {row}");
    }
}

#[tokio::test]
async fn every_view_gives_the_same_reasons_and_counts_each_delivery_once() {
    for seed in 0..sized(2, 12) {
        check(seed).await;
    }
}

#[tokio::test]
async fn no_view_advises_more_replicas_or_slots_for_the_backlog_of_a_slow_receiver() {
    let site = ApiServer::new().await;
    let backlog = r#"
        insert into postrider.channels (name, max_age, errors, declared_at) values ('webhook', '1 day', '{}', now());
        insert into postrider.replicas values ('a', '1', '{"webhook": {}}', now(), 'infinity');
        select postrider.enqueue('webhook', 'slow', 'https://a.example', '{}') from generate_series(1, 20);
        update postrider.deliveries set due_at = now() - interval '1 hour', ready_at = now() - interval '1 hour'"#;
    site.sql(backlog).await;
    let id = site.sql("select id from postrider.deliveries limit 1").await;
    let serve = site.serve_idle(&[]).await;
    let (_, _, page) = serve.get("/admin").await;
    let views = [
        page,
        site.run(&["deliveries", "summary"]).await.stdout,
        site.run(&["deliveries", "explain", &id]).await.stdout,
        site.run(&["doctor", "--name-server", crate::fixtures::name_server()]).await.stdout,
        site.run(&["audit"]).await.stdout,
    ];
    for view in views {
        let view = view.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(view.contains("needs more capacity or fewer messages"), "{view}");
        for harmful in ["add a replica", "add replicas", "raise the limits", "--slots-per-sender"] {
            assert!(!view.contains(harmful), "{view}");
        }
    }
}
