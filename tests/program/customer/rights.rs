//! One table of cases, which runs through a customer's token and through its handle in Rust.

use std::num::NonZeroU32;

use postrider::channels::webhook::{EndpointId, WebhookKey};
use postrider::queue::Operator;
use postrider::send::DeliveryId;
use postrider::web::api::tokens::{self, Scope};
use serde_json::{Value, json};
use uuid::Uuid;

use super::calls::Call::{self, *};
use super::calls::{Interface, Outcome};
use super::{Host, acme};
use support::TestDatabase;

const OWN: EndpointId = EndpointId(Uuid::from_u128(1));
const OTHER: EndpointId = EndpointId(Uuid::from_u128(2));
const UNKNOWN: EndpointId = EndpointId(Uuid::from_u128(3));
const URL: &str = "https://acme.example/in";
const NEW_URL: &str = "https://new.example/in";
const PRIVATE_URL: &str = "https://10.20.0.7/in";
const IMPORTED_SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// Acme and Globex each have one endpoint and one failed delivery.
const RESET: &str = "
    delete from postrider.deliveries; delete from postrider.delivery_holds; delete from postrider.owner_rates;
    delete from postrider.webhook_endpoints; delete from postrider.events;
    insert into postrider.webhook_endpoints (id, owner, url, event_types)
    values ('00000000-0000-0000-0000-000000000001', 'acme', 'https://acme.example/in', '{invoice.*}'),
           ('00000000-0000-0000-0000-000000000002', 'globex', 'https://globex.example/in', '{*}');
    select postrider.send_webhook(e.owner, 'invoice.paid', to_jsonb(e.owner), reference => 'of ' || e.owner)
      from postrider.webhook_endpoints e;
    update postrider.deliveries set id = overlay(owner placing '1' from 35)::uuid, status = 'failed', last_error = '410'";

// The states that a case can begin with. `$OWN` is the id of Acme's endpoint.
const OPERATOR_HOLD: &str = "insert into postrider.delivery_holds (channel, owner, kind, held_by) values ('webhook', '$OWN', 'operator', 'root')";
const AUTOMATIC_HOLD: &str = "insert into postrider.delivery_holds (channel, owner, kind, held_by) values ('webhook', '$OWN', 'automatic', 'postrider')";
const OPERATOR_RATE: &str =
    "insert into postrider.owner_rates (channel, owner, per_second) values ('webhook', '$OWN', 10)";
const ORDERED: &str = "update postrider.webhook_endpoints set is_ordered = true";
const TEN_ROTATIONS: &str = "update postrider.webhook_endpoints
                                set generation = 11, rotated_at = now(), earlier_rotations = array_fill(now(), array[9])";
const FORMER_CUSTOMER: &str = "update postrider.deliveries set subject = 'globex'";
const OLD_URL: &str = "update postrider.deliveries set destination = 'https://old.example/in';
                       update postrider.webhook_endpoints set former_urls = array[sha256('https://old.example/in')]";
const OTHER_CHANNEL: &str = "update postrider.deliveries set channel = 'sms'";
const SUCCEEDED: &str = "update postrider.deliveries set status = 'succeeded', last_error = null";
const CANCELLED: &str = "update postrider.deliveries set status = 'cancelled'";
const UNTRIED: &str = "update postrider.deliveries set status = 'pending', last_error = null";
const BETWEEN_RETRIES: &str =
    "update postrider.deliveries set status = 'pending', last_error = '503', due_at = now() + interval '1 hour'";

/// Every row that a call could change, of the customers that match `$1`.
const ROWS: &str = "select concat(
    (select jsonb_agg(t order by id) from postrider.webhook_endpoints t where t.owner like $1),
    (select jsonb_agg(t order by id) from postrider.deliveries t where t.subject like $1),
    (select jsonb_agg(t order by owner) from postrider.delivery_holds t where $1 = '%' or t.owner like '%-000000000002'),
    (select jsonb_agg(t order by owner) from postrider.owner_rates t where $1 = '%' or t.owner like '%-000000000002'),
    (select jsonb_agg(t order by id) from postrider.events t where $1 = '%'))";

/// Acme's endpoints and deliveries and the history, without times and ids.
const SUMMARY: &str = "select concat_ws(' | ',
    (select string_agg(concat_ws(' ', 'url:' || e.url, 'chosen:' || e.customer_url, e.event_types, nullif(e.description, ''),
                                 'generation:' || e.generation, nullif(e.header_names, '{}'), 'rate:' || r.per_second,
                                 'hold:' || h.kind), ', ' order by e.id)
       from postrider.webhook_endpoints e
       left join postrider.owner_rates r on r.owner = e.id::text
       left join postrider.delivery_holds h on h.owner = e.id::text
      where e.owner = 'acme'),
    (select string_agg(concat_ws(' ', d.payload ->> 'type', d.status, case when d.status = 'pending' and d.due_at <= now() then 'due' end,
                                 d.destination), ', ' order by d.id)
       from postrider.deliveries d
      where d.subject = 'acme'),
    (select string_agg(v.kind, ', ' order by v.kind) from postrider.events v))";

/// The id that [`RESET`] gives the endpoint's delivery.
fn delivery_of(endpoint: EndpointId) -> DeliveryId {
    DeliveryId::from_uuid(Uuid::from_u128(endpoint.0.as_u128() + 0x10))
}

struct Case {
    name: &'static str,
    /// Statements, and then calls, that come first.
    state: Vec<&'static str>,
    earlier: Vec<Call>,
    call: Call,
    expected: Expected,
}

enum Expected {
    /// The customer gets this, and the summary then has these words.
    Allowed(Value, &'static str),
    /// The refusal has this status and these words.
    Refused(u16, &'static str),
}

fn case(name: &'static str, call: Call, expected: Expected) -> Case {
    Case { name, state: Vec::new(), earlier: Vec::new(), call, expected }
}

impl Case {
    fn given(mut self, state: &'static str) -> Self {
        self.state.push(state);
        self
    }

    fn after(mut self, call: Call) -> Self {
        self.earlier.push(call);
        self
    }
}

#[rustfmt::skip]
fn cases_of_own_endpoints(key: &WebhookKey) -> Vec<Case> {
    let does = |words| Expected::Allowed(Value::Null, words);
    let shows = |data| Expected::Allowed(data, "");
    let refused = Expected::Refused;
    let add = |field: &str, value: Value| Add(json!({ "url": NEW_URL, field: value }));
    let set = |field: &str, value: Value| Change(OWN, json!({ field: value }));
    let new = || Add(json!({ "url": NEW_URL }));
    let secret = |generation| json!(key.secret(OWN, generation).to_text());
    let own = delivery_of(OWN);

    vec![
        case("add", new(), does("chosen:https://new.example/in")),
        case("add under its own name", add("customer", json!("acme")), does("receiver_added")),
        case("add with credentials", add("bearer", json!("own")), does("{authorization}")),
        case("add for another customer", add("customer", json!("globex")), refused(403, "may not name another customer")),
        case("add for `postrider`", add("customer", json!("postrider")), refused(403, "may not name another customer")),
        case("add in a private network", Add(json!({ "url": PRIVATE_URL })), refused(422, "not public")),
        case("add without TLS", Add(json!({ "url": "http://new.example/in" })), refused(422, "cannot use the URL")),
        case("add a long URL", Add(json!({ "url": format!("{URL}/{}", "a".repeat(2048)) })), refused(422, "shorten")),
        case("add a long description", add("description", json!("a".repeat(1001))), refused(422, "shorten")),
        case("add a long event type", add("event_types", json!(["a".repeat(256)])), refused(422, "shorten")),
        case("add no event type", add("event_types", json!([])), refused(422, "event types is empty")),
        case("add a malformed event type", add("event_types", json!(["a b"])), refused(422, "expected a name")),
        case("add a NUL", add("description", json!("a\0")), refused(422, "the database refuses")),
        case("add with order", add("is_ordered", json!(true)), refused(403, "may not change is_ordered")),
        case("add above the channel's rate", add("per_second", json!(21)), refused(403, "to 20 messages")),
        case("add one too many", new(), refused(409, "2 endpoints")).after(new()),
        case("add under an operator's hold", new(), refused(403, "an operator holds")).given(OPERATOR_HOLD),
        case("add under its own hold", new(), does("receiver_added")).after(Hold(OWN)),
        case("add beside a limited endpoint", new(), does("{*} generation:1 rate:10")).given(OPERATOR_RATE),
        case("replace a limited endpoint", new(), does("{*} generation:1 rate:10")).given(OPERATOR_RATE).after(Remove(OWN)),

        case("list", List, shows(json!([[URL, null, null]]))),
        case("list under an operator's hold", List, shows(json!([[URL, "operator", null]]))).given(OPERATOR_HOLD),
        case("read under an operator's hold", Get(OWN), shows(json!([URL, "operator", null]))).given(OPERATOR_HOLD),

        case("change the URL", set("url", json!(NEW_URL)), does("chosen:https://new.example/in")),
        case("save the same URL", set("url", json!(URL)), does("url:https://acme.example/in {invoice.*}")),
        case("change to a private network", set("url", json!(PRIVATE_URL)), refused(422, "not public")),
        case("give it away", set("customer", json!("globex")), refused(403, "may not name another customer")),
        case("move stored headers", set("url", json!(NEW_URL)), refused(422, "do not follow")).after(set("bearer", json!("old"))),
        case("move with new headers", Change(OWN, json!({ "url": NEW_URL, "bearer": "new" })), does("{authorization}")).after(set("bearer", json!("old"))),
        case("end the order", set("is_ordered", json!(false)), refused(403, "may not change is_ordered")).given(ORDERED),
        case("widen the types", set("event_types", json!(["*"])), does("{*}")),
        case("widen ordered types", set("event_types", json!(["*"])), refused(403, "ordered endpoint")).given(ORDERED),
        case("narrow ordered types", set("event_types", json!(["invoice.paid"])), does("{invoice.paid}")).given(ORDERED),
        case("lower the rate", set("per_second", json!(9)), does("rate:9")).given(OPERATOR_RATE),
        case("raise the rate", Change(OWN, json!({ "description": "fast", "per_second": 11 })), refused(403, "to 10 messages")).given(OPERATOR_RATE),
        case("clear the rate", set("per_second", json!(0)), does("rate:10")).given(OPERATOR_RATE).after(set("per_second", json!(2))),
        case("redirect", Redirect(OWN), does("failed https://acme.example/in")).given(OLD_URL),
        case("redirect a former customer's", Redirect(OWN), does("generation:1 | receiver_changed")).given(OLD_URL).given(FORMER_CUSTOMER),

        case("hold", Hold(OWN), does("hold:customer")),
        case("hold under an operator's hold", Hold(OWN), does("hold:operator")).given(OPERATOR_HOLD),
        case("release its own hold", Release(OWN), does("generation:1 |")).after(Hold(OWN)),
        case("release an automatic hold", Release(OWN), does("generation:1 |")).given(AUTOMATIC_HOLD),
        case("release an operator's hold", Release(OWN), refused(403, "an operator holds")).given(OPERATOR_HOLD),
        case("remove", Remove(OWN), does("invoice.paid cancelled")),
        case("remove under an operator's hold", Remove(OWN), refused(403, "an operator holds")).given(OPERATOR_HOLD),
        case("test", Test(OWN), does("postrider.test pending")),
        case("test under its own hold", Test(OWN), does("postrider.test pending")).after(Hold(OWN)),
        case("test under an operator's hold", Test(OWN), refused(403, "an operator holds")).given(OPERATOR_HOLD),

        case("read the secret", Secret(OWN), shows(secret(1))),
        case("read an imported secret", Secret(OWN), shows(json!(IMPORTED_SECRET))).after(set("secret", json!(IMPORTED_SECRET))),
        case("rotate", Rotate(OWN), Expected::Allowed(secret(2), "generation:2")),
        case("rotate too often", Rotate(OWN), refused(409, "10 times")).given(TEN_ROTATIONS),

        case("list deliveries", Deliveries(None), shows(json!(["of acme"]))),
        case("list an endpoint's deliveries", Deliveries(Some(OWN)), shows(json!(["of acme"]))),
        case("list a former customer's", Deliveries(None), shows(json!([]))).given(FORMER_CUSTOMER),
        case("list a former customer's by endpoint", Deliveries(Some(OWN)), shows(json!([]))).given(FORMER_CUSTOMER),
        case("list another channel's", Deliveries(None), shows(json!([]))).given(OTHER_CHANNEL),
        case("list another channel's by endpoint", Deliveries(Some(OWN)), shows(json!([]))).given(OTHER_CHANNEL),
        case("list a removed endpoint's", Deliveries(None), shows(json!([]))).after(Remove(OWN)),
        case("read a payload", Payload(own), shows(json!("acme"))),
        case("replay", Replay(OWN), Expected::Allowed(json!(1), "pending due")),
        case("replay a former customer's", Replay(OWN), shows(json!(0))).given(FORMER_CUSTOMER),
        case("replay a cancelled one", Replay(OWN), Expected::Allowed(json!(0), "cancelled")).given(CANCELLED),
        case("resend a failure", Retry(own), Expected::Allowed(json!("same id"), "pending due https://new.example/in")).after(set("url", json!(NEW_URL))),
        case("resend between retries", Retry(own), Expected::Allowed(json!("same id"), "pending due")).given(BETWEEN_RETRIES),
        case("resend before the first attempt", Retry(own), refused(409, "is pending")).given(UNTRIED),
        case("resend a cancelled one", Retry(own), refused(403, "may not retry a cancelled delivery")).given(CANCELLED),
        case("resend a success", SendAgain(own), Expected::Allowed(json!("new id"), "pending due")).given(SUCCEEDED),
        case("resend an ordered success", SendAgain(own), refused(409, "ordered")).given(SUCCEEDED).given(ORDERED),
        case("cancel", Cancel(own), does("invoice.paid cancelled")),
        case("cancel a success", Cancel(own), refused(409, "has succeeded")).given(SUCCEEDED),
    ]
}

/// Every call that takes an id, with each id that is not the customer's.
fn cases_of_foreign_ids(_: &WebhookKey) -> Vec<Case> {
    let [own, other, unknown] = [OWN, OTHER, UNKNOWN].map(delivery_of);
    let not_found = |name, call| case(name, call, Expected::Refused(404, "there is no such"));
    let mut cases = Vec::new();
    for (name, id) in [("another customer's endpoint", OTHER), ("an unknown endpoint", UNKNOWN)] {
        let calls = [Get, Redirect, Hold, Release, Remove, Test, Secret, Rotate, Replay].map(|call| call(id));
        let calls = calls.into_iter().chain([Change(id, json!({ "url": NEW_URL })), Deliveries(Some(id))]);
        cases.extend(calls.map(|call| not_found(name, call)));
    }
    for (name, id, state) in [
        ("another customer's delivery", other, ""),
        ("an unknown delivery", unknown, ""),
        ("a former customer's delivery", own, FORMER_CUSTOMER),
        ("another channel's delivery", own, OTHER_CHANNEL),
    ] {
        cases.extend([Payload, Retry, Cancel].map(|call| not_found(name, call(id)).given(state)));
        cases.push(not_found(name, SendAgain(id)).given(state).given(SUCCEEDED));
    }
    cases
}

/// Runs a case from the beginning. Returns its outcome and the summary, or a description of the fault.
async fn run(database: &TestDatabase, interface: &Interface, case: &Case) -> Result<(Outcome, String), String> {
    let state = case.state.join(";").replace("$OWN", &OWN.to_string());
    sqlx::raw_sql(sqlx::AssertSqlSafe(format!("{RESET}; {state}"))).execute(database.pool()).await.unwrap();
    for call in &case.earlier {
        interface.call(call).await.map_err(|refusal| format!("{call:?} was refused: {refusal:?}"))?;
    }
    // A refusal changes nothing, and no call changes Globex's rows.
    let unchanged = if matches!(case.expected, Expected::Refused(..)) { "%" } else { "globex" };
    let rows = async || sqlx::query_scalar::<_, String>(ROWS).bind(unchanged).fetch_one(database.pool()).await.unwrap();
    let before = rows().await;
    let outcome = interface.call(&case.call).await;
    let summary: String = sqlx::query_scalar(SUMMARY).fetch_one(database.pool()).await.unwrap();
    let is_expected = match (&case.expected, &outcome) {
        (Expected::Allowed(data, words), Ok(got)) => got == data && summary.contains(words),
        (Expected::Refused(status, words), Err((got, text))) => got == status && text.contains(words),
        _ => false,
    };
    if !is_expected {
        return Err(format!("{outcome:?}, and then {summary}"));
    }
    if rows().await != before {
        return Err(format!("it changed rows that must stay: {summary}"));
    }
    // Only the API speaks of a token, and names the kind of thing that it did not find.
    let outcome = outcome.map_err(|(status, text)| match status {
        404 => (status, String::new()),
        _ => (status, text.replace("a customer's token", "a customer")),
    });
    Ok((outcome, summary))
}

#[tokio::test]
async fn a_customers_token_and_its_handle_allow_and_refuse_the_same() {
    run_through_both(cases_of_own_endpoints).await;
}

#[tokio::test]
async fn neither_a_customers_token_nor_its_handle_finds_an_id_that_is_not_the_customers() {
    run_through_both(cases_of_foreign_ids).await;
}

async fn run_through_both(cases: fn(&WebhookKey) -> Vec<Case>) {
    let mut host = Host::new().await;
    host.settings.listen = Some("127.0.0.1:0".parse().unwrap());
    host.settings.networks.private_networks = vec!["10.20.0.0/16".parse().unwrap()];
    host.settings.owner_per_second = vec![(None, NonZeroU32::new(20).unwrap())];
    host.settings.api_endpoints_per_customer = NonZeroU32::new(2).unwrap();
    host.settings.api_per_second = NonZeroU32::new(100_000).unwrap();
    let post = host.start().await;
    let mut scope = Scope::default();
    scope.customer = Some("acme".into());
    let by = Operator::new("root").unwrap();
    let token = tokens::add(&mut host.database.connect().await, "acme", &scope, &by).await.unwrap();
    let token = Interface::Token { address: post.address().unwrap(), token };
    let handle = Interface::Handle(acme(&post));

    let mut wrong = Vec::new();
    for case in cases(&post.webhook_key().unwrap()) {
        let of_token = run(&host.database, &token, &case).await;
        let of_handle = run(&host.database, &handle, &case).await;
        match (&of_token, of_token == of_handle) {
            (Ok((outcome, _)), true) => println!("{}: {:.60}: {outcome:?}", case.name, format!("{:?}", case.call)),
            _ => wrong.push(format!(
                "{}: {:.80}\n  token: {of_token:?}\n  handle: {of_handle:?}",
                case.name,
                format!("{:?}", case.call)
            )),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
