//! The admin page, the API and the commands read a delivery once, and in one snapshot.

use sqlx::postgres::PgListener;
use support::eventually;
use support::program::{Serve, TIMEOUT};
use support::sql::execute;

use super::admin::served::send;
use super::api::ApiServer;

/// The reason of a delivery that has failed with this code. A view gets it from the diagnosis, not from the row.
const FAILURE_REASON: &str = "answered 418";

#[derive(Debug, Clone, Copy)]
enum View<'a> {
    Http(&'a str),
    Command(&'a [&'a str]),
}

/// One delivery that waits, and a replica that sends nothing.
struct Site {
    server: ApiServer,
    serve: Serve,
    login: String,
    id: String,
}

impl Site {
    async fn start() -> Self {
        let server = ApiServer::new().await;
        let record = "select postrider.enqueue('webhook', 'x', 'https://hooks.example/', delay => '1 h',
                                               payload => '{}', metadata => '{\"order\": 7}')";
        let id = server.sql(record).await;
        let login = format!("Bearer {}", server.token(&["backend"]).await);
        let serve = server.serve_idle(&[]).await;
        Self { server, serve, login, id }
    }

    async fn read(&self, view: View<'_>) -> String {
        match view {
            View::Http(path) => {
                let headers = [("Authorization", self.login.as_str())];
                let (status, _, body) = send(&self.serve, &format!("GET {path}"), &headers, "").await;
                assert_eq!(status, 200, "{path}: {body}");
                body
            }
            View::Command(words) => self.server.run(words).await.ok(),
        }
    }
}

#[tokio::test]
async fn a_delivery_that_fails_between_two_reads_of_a_view_is_shown_in_one_state() {
    let site = Site::start().await;
    let page = format!("/admin/deliveries/{}", site.id);
    let resource = format!("/api/v1/deliveries/{}", site.id);
    let mut sender = site.server.database.connect().await;

    let mut mixed = Vec::new();
    for view in [
        View::Http("/admin/deliveries"),
        View::Http(&page),
        View::Http(&resource),
        View::Command(&["deliveries", "list", "--json"]),
        View::Command(&["deliveries", "show", &site.id, "--json"]),
        View::Command(&["deliveries", "explain", &site.id]),
    ] {
        // Each view reads the row, then the replicas, and then the facts for the diagnosis.
        execute(&mut sender, "begin; lock table postrider.replicas").await;
        let fail_meanwhile = async {
            // The replica's heartbeat may wait for the lock too, but it has read no delivery.
            let is_waiting = "select exists (select from pg_locks l join pg_database d on d.oid = l.database
                  join pg_locks held on held.pid = l.pid and held.relation = 'postrider.deliveries'::regclass
                 where d.datname = current_database() and not l.granted
                   and l.relation = 'postrider.replicas'::regclass)";
            eventually(TIMEOUT, "the view waits", async || site.server.database.scalar(is_waiting).await).await;
            let fail = "update postrider.deliveries set status = 'failed', last_error = '418', attempt = 1; commit";
            execute(&mut sender, fail).await;
        };
        let (shown, ()) = tokio::join!(site.read(view), fail_meanwhile);
        mixed.extend(shown.contains(FAILURE_REASON).then(|| format!("{view:?}")));

        let later = site.read(view).await;
        assert!(later.contains(FAILURE_REASON), "{view:?}: {later}");
        execute(&mut sender, "update postrider.deliveries set status = 'pending', last_error = null, attempt = 0")
            .await;
    }
    assert_eq!(mixed, Vec::<String>::new());
}

/// Reports each statement that reads a delivery by its id. `intercept_reads` cannot, because a read-only transaction
/// may not advance its sequence.
const REPORT_READS: &str = r"
    create function public.report_read() returns boolean language plpgsql as $$
    begin
        if current_query() ~ '(where|and) [a-z]+\.id = (any \()?\$' then
            perform pg_notify('reads', statement_timestamp() || ' ' || right(current_query(), 1500));
        end if;
        return true;
    end $$;
    grant execute on function public.report_read to public;
    alter table postrider.deliveries rename to reported;
    create view postrider.deliveries as select * from postrider.reported where (select public.report_read());
    grant all on postrider.deliveries to public";

#[tokio::test]
async fn a_view_reads_the_columns_of_a_delivery_in_one_statement() {
    let site = Site::start().await;
    let database = &site.server.database;
    database.execute(REPORT_READS).await;
    let mut listener = PgListener::connect_with(database.pool()).await.unwrap();
    listener.listen("reads").await.unwrap();

    // Each reads the details, the diagnosis and the attempts. The API adds the payload. The page adds the payload and
    // the times of the explanation.
    for (view, expected) in [
        (View::Command(&["deliveries", "show", &site.id]), 3),
        (View::Http(&format!("/api/v1/deliveries/{}", site.id)), 4),
        (View::Http(&format!("/admin/deliveries/{}", site.id)), 5),
    ] {
        site.read(view).await;
        database.execute("notify reads, 'end'").await;

        let mut reads = Vec::new();
        loop {
            match listener.recv().await.unwrap().payload() {
                "end" => break,
                statement => reads.push(statement.to_owned()),
            }
        }
        assert_eq!(reads.len(), expected, "{view:?}: {reads:#?}");
    }
}
