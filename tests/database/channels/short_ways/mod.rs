//! The short ways of `send_mail`, `send_webhook` and the logouts come to the same as the full ways.

mod forms;
mod guest;

use std::collections::BTreeMap;

use proptest::prelude::any;
use proptest::sample::Index;
use sqlx::PgConnection;
use sqlx::postgres::PgListener;

use forms::{Argument, FORMS, Form};
use support::sql::execute;
use support::{Cases, TestDatabase, sized};

/// A form with a value for each argument.
#[derive(Clone)]
struct Call {
    function: &'static str,
    values: BTreeMap<&'static str, &'static str>,
}

fn arguments_of(form: &Form) -> Vec<&'static Argument> {
    form.arguments.iter().copied().flatten().collect()
}

impl Call {
    fn usual(form: &Form) -> Self {
        let values = arguments_of(form).into_iter().map(|argument| (argument.name, argument.within[0])).collect();
        Self { function: form.function, values }
    }

    fn with(mut self, name: &'static str, value: &'static str) -> Self {
        self.values.insert(name, value);
        self
    }

    fn text(&self, function: &str) -> String {
        let named: Vec<String> = self.values.iter().map(|(name, value)| format!("{name} => {value}")).collect();
        format!("postrider.{function}({})", named.join(", "))
    }

    /// The call as a host makes it.
    fn by_any_way(&self) -> String {
        match self.function {
            "log_out" => self.clone().with("client", "'shop'").text("log_out"),
            function => self.text(function),
        }
    }

    /// A call with the same meaning that cannot take a short way. A negative delay means none.
    fn by_full_way(&self) -> String {
        let is_due_now = match self.values.get("delay") {
            Some(&"null") => self.function == "send_mail",
            Some(delay) => ["'0'", "'1 day -24 hours'"].contains(delay),
            None => false,
        };
        let call = if is_due_now { self.clone().with("delay", "'-1 s'") } else { self.clone() };
        match self.function {
            "send_webhook" => call.text("send_webhook"),
            "log_out" => call.text("log_out") + " - 1",
            function => call.text(&format!("{function}_in_full")),
        }
    }

    /// Panics if the ways differ. Returns whether the host's call has taken the short way.
    async fn compare(&self, connection: &mut PgConnection) -> bool {
        let call = self.by_any_way();
        let both = "select a.seen, a.is_short, f.seen, f.is_short from outcome_of($1) a, outcome_of($2) f";
        let both = sqlx::query_as(both).bind(&call).bind(self.by_full_way()).fetch_one(connection);
        let (seen, is_short, expected, is_full_way_short): (String, bool, String, bool) = both.await.unwrap();

        assert!(!is_full_way_short, "{call}");
        assert!(!seen.starts_with("refused: 42"), "the test has written a wrong call: {call}\n{seen}");
        assert!(seen == expected, "{call}\ncomes to\n{seen:.3000}\nand not to\n{expected:.3000}");
        is_short
    }
}

async fn prepared() -> (TestDatabase, PgConnection) {
    let database = support::database().await;
    let mut connection = database.connect().await;
    execute(&mut connection, include_str!("fixture.sql")).await;
    (database, connection)
}

#[tokio::test]
async fn a_call_takes_the_short_way_up_to_each_bound_and_comes_to_the_same_on_both_sides() {
    let (_database, mut connection) = prepared().await;

    for form in &FORMS {
        for argument in arguments_of(form) {
            for (values, is_short) in [(argument.within, true), (argument.beyond, false)] {
                for value in values {
                    let call = Call::usual(form).with(argument.name, value);
                    assert_eq!(call.compare(&mut connection).await, is_short, "{}", call.by_any_way());
                }
            }
        }
    }
}

#[tokio::test]
async fn generated_calls_come_to_the_same_rows_and_errors_by_both_ways() {
    let (_database, mut connection) = prepared().await;
    let mut cases = Cases::new();
    let count = sized(60, 1000);

    for form in &FORMS {
        let arguments = arguments_of(form);
        let mut short_ways = 0;
        for nth in 0..count {
            let mut call = Call::usual(form);
            for change in 0..4 {
                let argument = *cases.next(any::<Index>()).get(&arguments);
                let is_beyond = change < nth % 3 && !argument.beyond.is_empty();
                let values = if is_beyond { argument.beyond } else { argument.within };
                call = call.with(argument.name, cases.next(any::<Index>()).get::<&str>(values));
            }
            short_ways += usize::from(call.compare(&mut connection).await);
        }
        assert!((count / 5..count).contains(&short_ways), "{short_ways} calls of {}", form.function);
    }
}

#[tokio::test]
async fn a_short_way_wakes_its_channel_unless_that_is_watched_or_the_host_has_switched_it_off() {
    let (database, mut connection) = prepared().await;
    let mut listener = PgListener::connect_with(database.pool()).await.unwrap();
    listener.listen("postrider_wake").await.unwrap();
    let mut woken_after = async |statements: &str| {
        execute(&mut connection, statements).await;
        for form in &FORMS {
            execute(&mut connection, &format!("select {}", Call::usual(form).by_any_way())).await;
        }
        execute(&mut connection, "notify postrider_wake, 'the end'").await;

        let mut woken = Vec::new();
        loop {
            match listener.recv().await.unwrap().payload() {
                "the end" => return woken.join(" "),
                words => woken.extend(words.split(',').next().map(str::to_owned)),
            }
        }
    };

    assert_eq!(woken_after("").await, "email email email webhook backchannel_logout backchannel_logout");
    let watch = "insert into postrider.channels (name, max_age, errors, declared_at, watched_until)
                 values ('email', '1 day', '{}', now(), 'infinity'), ('webhook', '1 day', '{}', now(), now())";
    assert_eq!(woken_after(watch).await, "webhook backchannel_logout backchannel_logout");
    assert_eq!(woken_after("set postrider.notify = off").await, "");
}

#[tokio::test]
async fn a_notification_names_only_the_first_endpoint_of_a_transaction_and_no_person() {
    let database = support::database().await;
    let mut listener = PgListener::connect_with(database.pool()).await.unwrap();
    listener.listen("postrider_wake").await.unwrap();
    let calls = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                 select ('00000000-0000-0000-0000-00000000000' || n)::uuid, n, 'https://shop.example/', '{*}'
                   from generate_series(1, 9) n;
                 select postrider.send_mail(array['ada@rcpt.example'], 'Hello', 'Text');
                 select postrider.send_webhook(n::text, 'invoice.paid', '{}') from generate_series(1, 9) n;
                 notify postrider_wake, 'the end'";
    database.execute(calls).await;

    for expected in ["email", "webhook,owner:00000000-0000-0000-0000-000000000001", "webhook", "the end"] {
        assert_eq!(listener.recv().await.unwrap().payload(), expected);
    }
}
