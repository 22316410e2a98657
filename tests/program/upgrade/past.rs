//! Fills a database as a host in use does, so that it holds everything that a release writes.

use std::num::NonZeroUsize;
use std::time::Duration;

use postrider::channels::ssf::{EventType, StreamStatus, SubjectFormat};
use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::identity::directory::{Notice, StreamDelivery};
use postrider::identity::{
    AccountId, AccountState, AnnouncementDraft, GroupId, NewClient, NewStream, RevokedBy, SessionId, Sessions,
    account_changed, add_address, add_stream, addresses, create_account, create_group, create_session,
    draft_announcement, inbox, issue_code, join_group, mark_read, notify, redeem_code, register_client, rename_group,
    replace_address, request_recovery, request_stream_verification, request_verification, revoke_sessions,
    send_announcement, set_announcements, set_state, set_stream_status, use_recovery, verify_address,
};
use postrider::internal::{NewDestination, add_destination};
use postrider::keys::signing::SigningAlgorithm;
use postrider::metadata::Metadata;
use postrider::queue::{self, Operator, PgQueue};
use postrider::{NewDelivery, Recorder, receivers};
use postrider_actors::{DeliveryId, Queue, RecordOptions, Search, Verdict};
use serde_json::json;
use sqlx::PgConnection;

use crate::upgrade::fixture::{UpgradeFixture, loopback};
use crate::upgrade::letters::{Written, channel_name, letter};
use crate::upgrade::receivers::Mood;
use crate::upgrade::{dump, keep_dump, mail, secrets};
use support::{TestDatabase, eventually};

/// The lease outlasts the test's deliveries, and ends within `dump::DOWN_FOR`.
const LEASE: Duration = Duration::from_secs(300);
const DAY: Duration = Duration::from_secs(24 * 3600);

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_database_in_use_has_every_state_in_it_and_can_be_kept_for_later_releases() {
    let host = Host::new().await;
    host.fill().await;
    let tokens = secrets::store(&mut host.database.connect().await).await;
    mail::store(&mut host.database.connect().await).await;
    for (table, rows) in dump::rows(&host.database).await {
        assert!(!rows.is_empty(), "fill {table} too: a later release must carry on with its rows");
    }
    let states: Vec<String> = sqlx::query_scalar("select distinct status from postrider.deliveries order by status")
        .fetch_all(host.database.pool())
        .await
        .unwrap();
    assert_eq!(states, ["cancelled", "failed", "pending", "succeeded"]);
    keep_dump(&dump::write(&host.database, host.world.receivers.port(), &tokens).await);
}

/// A service and its receivers. Some of them refuse deliveries or are busy.
struct Host {
    world: UpgradeFixture,
    database: TestDatabase,
    recorder: Recorder,
}

impl Host {
    async fn new() -> Self {
        let (world, database) = (UpgradeFixture::new(Mood::Ill).await, support::database().await);
        let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".parse().unwrap();
        Self { recorder: world.recorder().within(Some(traceparent)), world, database }
    }

    /// Delivers most of it, and leaves the last deliveries pending.
    async fn fill(&self) {
        let connection = &mut self.database.connect().await;
        self.leave_a_claim_behind(connection).await;
        self.leave_a_run_behind(connection).await;
        self.register_receivers(connection).await;
        let (ada, ben) = (self.account(connection, "ada").await, self.account(connection, "ben").await);
        let staff = self.use_the_domain(connection, ada, ben).await;
        self.write_letters(connection).await;
        self.deliver_while_a_key_is_recorded_to().await;
        self.operate(connection).await;
        self.leave_waiting(connection, ada, ben, staff).await;
        let crashed = r#"insert into postrider.replicas values ('0badc0de', '0.1.0', '{"email": {}}', now(), now())"#;
        sqlx::query(crashed).execute(&mut *connection).await.unwrap();
        let served = "with marked as (insert into postrider.database_marks (oids, server) values ('{1, 2}', 3))
                      insert into postrider.database_addresses values ('db.example:5432/shop', now())";
        sqlx::query(served).execute(&mut *connection).await.unwrap();
        let erasure = "insert into postrider.erasures values (now() + interval '1 day', gen_random_uuid())";
        sqlx::query(erasure).execute(&mut *connection).await.unwrap();
        let replaced = "insert into postrider.postponed_cancels (delivery) values (gen_random_uuid())";
        sqlx::query(replaced).execute(&mut *connection).await.unwrap();
        let wake = "insert into postrider.delivery_wakes (channel, ordering_key, ordinal) values ('scim', 'gone', 2)";
        sqlx::query(wake).execute(&mut *connection).await.unwrap();
        let budget = "insert into postrider.relay_budgets (relay) values ('smtps://relay.example:465')";
        sqlx::query(budget).execute(&mut *connection).await.unwrap();
        let plan = "insert into postrider.operator_plans values (gen_random_uuid(), 'retry', now(), uuid_send(gen_random_uuid()), 1)";
        sqlx::query(plan).execute(&mut *connection).await.unwrap();
        let repeatable = "insert into postrider.api_requests values (sha256('key'), sha256('request'), '1')";
        sqlx::query(repeatable).execute(&mut *connection).await.unwrap();
        let unanswered = "insert into postrider_identity.scim_creations (destination_id, subject, sent_at)
                          select id, gen_random_uuid(), now() from postrider_identity.scim_destinations";
        sqlx::query(unanswered).execute(&mut *connection).await.unwrap();
        let assigned = "with assigned as (insert into postrider_identity.scim_assignments
                                          select id, gen_random_uuid(), now(), 'acme' from postrider_identity.scim_destinations
                                          returning destination_id, group_id)
                        insert into postrider_identity.scim_seen_members select *, gen_random_uuid() from assigned";
        sqlx::query(assigned).execute(&mut *connection).await.unwrap();
    }

    /// Claims a delivery as a process does that dies before it sends.
    async fn leave_a_claim_behind(&self, connection: &mut PgConnection) {
        self.write(connection, vec![letter("crash", "home", "claimed by a process that died")]).await;
        let queue = PgQueue::new(self.database.pool().clone());
        let claimed = queue.claim(&channel_name(), NonZeroUsize::MIN, LEASE, Search::All).await.unwrap();
        assert_eq!(claimed.len(), 1);
    }

    /// Hands over within a long key as a process does that dies before it sends.
    async fn leave_a_run_behind(&self, connection: &mut PgConnection) {
        self.write(connection, vec![letter("crash", "home", "in a run").ordered_by("long").unwrap(); 12]).await;
        let queue = PgQueue::new(self.database.pool().clone());
        let first = queue.claim(&channel_name(), NonZeroUsize::MIN, LEASE, Search::All).await.unwrap().remove(0);
        let policy = postrider_actors::ChannelPolicy::new(channel_name(), DAY);
        let options = RecordOptions { hand_over: Some(LEASE), instead_of_claim: false };
        let successors = queue.record(&policy, &[first.ended(Verdict::Succeeded)], options).await.unwrap().successors;
        assert_eq!(successors.len(), 1);
    }

    async fn register_receivers(&self, connection: &mut PgConnection) {
        let url = |path| self.world.receivers.url(path);
        for (id, path) in [("wiki", "/logout"), ("shop", "/refusing/logout"), ("chat", "/busy/logout")] {
            let (uri, algorithm) = (url(path), SigningAlgorithm::Es256);
            let backchannel_logout_uri = Some(uri.as_str());
            let client = NewClient { id, name: id, backchannel_logout_uri, session_required: true, algorithm };
            register_client(connection, &client, &loopback()).await.unwrap();
        }
        let push = |path| StreamDelivery::Push { endpoint: url(path) };
        let streams = [("risk", push("/events")), ("siem", push("/busy/events")), ("mirror", StreamDelivery::Poll)];
        for (name, delivery) in streams {
            let stream = NewStream {
                receiver: name,
                audience: name,
                delivery,
                authorization: Some("file:stream".parse().unwrap()),
                events: EventType::ALL,
                subject_format: SubjectFormat::Complex,
                algorithm: SigningAlgorithm::Rs256,
            };
            let id = add_stream(connection, &stream, &loopback()).await.unwrap();
            request_stream_verification(connection, &self.recorder, id, Some("hello")).await.unwrap().committed();
            if name == "risk" {
                for status in [StreamStatus::Paused, StreamStatus::Enabled] {
                    let set = set_stream_status(connection, &self.recorder, id, status, Some("maintenance")).await;
                    assert!(set.unwrap().committed());
                }
            }
        }
        for (name, path) in [("app", "/scim"), ("crm", "/refusing/scim")] {
            let (base_url, secret) = (url(path), "file:scim".parse().unwrap());
            let destination = NewDestination { name, base_url: &base_url, secret: &secret };
            add_destination(connection, &destination, &loopback()).await.unwrap();
        }
        let mut endpoint = EndpointSettings::default();
        endpoint.customer = Some("acme".to_owned());
        endpoint.event_types = Some(vec!["invoice.*".to_owned()]);
        endpoint.description = Some("billing".to_owned());
        endpoint.is_ordered = Some(true);
        endpoint.per_second = Some(5);
        let by = Operator::new("host").unwrap();
        receivers::add(&Endpoints, connection, Some(&url("/webhooks")), &endpoint, &loopback(), &by).await.unwrap();
    }

    /// An account with a verified address.
    async fn account(&self, connection: &mut PgConnection, handle: &str) -> AccountId {
        let account = create_account(connection, handle).await.unwrap();
        let address = format!("{handle}@mail.example");
        let address = add_address(connection, &self.recorder, account, &address).await.unwrap().committed();
        let keys = self.world.link_keys();
        request_verification(connection, &self.recorder, &keys, address).await.unwrap().committed();
        verify_address(connection, keys.verification_token(address).as_str()).await.unwrap();
        account_changed(connection, &self.recorder, account).await.unwrap().committed();
        account
    }

    /// Uses the reference domain, and returns the group that both accounts are in.
    async fn use_the_domain(&self, connection: &mut PgConnection, ada: AccountId, ben: AccountId) -> GroupId {
        let (recorder, keys) = (&self.recorder, self.world.link_keys());
        let staff = create_group(connection, recorder, "staff").await.unwrap().committed();
        for account in [ada, ben] {
            assert!(join_group(connection, recorder, staff, account).await.unwrap().committed());
        }
        let moved = self.account(connection, "dora").await;
        let old = addresses(connection, moved).await.unwrap()[0].id;
        replace_address(connection, recorder, old, "dora@new.example").await.unwrap().committed();
        let closed = create_account(connection, "cleo").await.unwrap();
        assert!(set_state(connection, closed, AccountState::Closed).await.unwrap());

        let session = self.session(connection, ada, &["wiki", "shop", "chat"]).await;
        self.sign_out(connection, session).await;
        let notice = Notice::NewSignIn { device: "Firefox on Debian".into() };
        notify(connection, recorder, ada, &notice).await.unwrap().committed();
        let read = inbox(connection, ada, None, 1).await.unwrap()[0].id;
        assert!(mark_read(connection, ada, read).await.unwrap());

        let recovery = request_recovery(connection, recorder, &keys, ben).await.unwrap().committed();
        let token = keys.recovery_token(recovery);
        use_recovery(connection, recorder, token.as_str(), Some(DAY)).await.unwrap().committed();
        self.announce(connection, "The wiki moves").await;
        staff
    }

    async fn session(&self, connection: &mut PgConnection, account: AccountId, clients: &[&str]) -> SessionId {
        let session = create_session(connection, account).await.unwrap();
        for client in clients {
            let digest = format!("{client} {session}");
            issue_code(connection, digest.as_bytes(), client, session).await.unwrap();
            assert!(redeem_code(connection, digest.as_bytes()).await.unwrap());
        }
        session
    }

    async fn sign_out(&self, connection: &mut PgConnection, session: SessionId) {
        let which = Sessions::One(session);
        revoke_sessions(connection, &self.recorder, which, RevokedBy::SignOut).await.unwrap().committed();
    }

    async fn announce(&self, connection: &mut PgConnection, subject: &str) {
        let draft = AnnouncementDraft { subject, text: "Tomorrow at noon.", essential: false, created_by: "olga" };
        let announcement = draft_announcement(connection, &draft).await.unwrap();
        send_announcement(connection, &self.recorder, announcement, &mut |_| ()).await.unwrap().committed();
    }

    async fn write(&self, connection: &mut PgConnection, letters: Vec<NewDelivery>) -> Vec<DeliveryId> {
        self.recorder.record(connection, &Written { letters }).await.unwrap().deliveries
    }

    async fn write_letters(&self, connection: &mut PgConnection) {
        let about = |text| letter("ada", "home", text).about("invoice 7").unwrap();
        let blocked = |to, text| letter("ben", to, text).ordered_by("blocked").unwrap();
        let region = Metadata::new(&json!({ "region": "north" })).unwrap();
        let letters = vec![
            about("arrived").with_metadata(region),
            letter("ada", "busy", "arrives at the second attempt"),
            letter("ada", "refusing", "refused"),
            blocked("refusing", "blocked 1"),
            blocked("home", "blocked 2"),
            blocked("home", "blocked 3"),
            letter("held", "home", "held back"),
        ];
        self.write(connection, letters).await;
        // The first hold leaves a lane.
        queue::hold(connection, &channel_name(), "held", &operator()).await.unwrap();
        queue::release(connection, &channel_name(), "held", &operator()).await.unwrap();
        queue::hold(connection, &channel_name(), "held", &operator()).await.unwrap();
    }

    /// The head of the key ends while the next delivery is being recorded, so the key's release is postponed.
    async fn deliver_while_a_key_is_recorded_to(&self) {
        let of_key = |text| vec![letter("ben", "home", text).ordered_by("released later").unwrap()];
        self.write(&mut self.database.connect().await, of_key("before the release")).await;
        let mut open = self.database.pool().begin().await.unwrap();
        self.write(&mut open, of_key("after the release")).await;
        let subsystem = self.world.start(&self.database).await;
        eventually(Duration::from_secs(60), "each was attempted", async || {
            let attempted = "select not exists (
                select from postrider.deliveries
                 where status = 'pending' and owner <> 'held'
                   and (claimable and attempt = 0 and due_at < now() or due_at < now() + $1 and claim_token is not null))";
            let soon = LEASE / 2;
            sqlx::query_scalar(attempted).bind(soon).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
        subsystem.shut_down().await;
        open.commit().await.unwrap();
    }

    async fn operate(&self, connection: &mut PgConnection) {
        let later = letter("ada", "home", "cancelled").after(DAY - DAY / 24);
        let cancelled = self.write(connection, vec![later]).await[0];
        queue::cancel(connection, cancelled, &operator()).await.unwrap();
        let refused = "select id from postrider.deliveries where owner = 'ada' and destination = 'refusing'";
        let refused = sqlx::query_scalar(refused).fetch_one(&mut *connection).await.unwrap();
        queue::retry(connection, DeliveryId::from_uuid(refused), &operator()).await.unwrap();
    }

    async fn leave_waiting(&self, connection: &mut PgConnection, ada: AccountId, ben: AccountId, staff: GroupId) {
        let (recorder, keys) = (&self.recorder, self.world.link_keys());
        let of_key = |text| letter("ada", "home", text).ordered_by("in order").unwrap();
        let once = || vec![letter("ada", "home", "once").deduplicated_by("report").unwrap()];
        self.write(connection, vec![of_key("1 of 3"), of_key("2 of 3"), of_key("3 of 3")]).await;
        assert_eq!(self.write(connection, once()).await, self.write(connection, once()).await);
        self.write(connection, vec![letter("ada", "home", "tomorrow").after(DAY - DAY / 24)]).await;

        let session = self.session(connection, ada, &["wiki", "chat"]).await;
        self.sign_out(connection, session).await;
        let stays = self.session(connection, ada, &["wiki"]).await;
        issue_code(connection, b"not redeemed yet", "shop", stays).await.unwrap();

        let second = add_address(connection, recorder, ada, "ada@work.example").await.unwrap().committed();
        request_verification(connection, recorder, &keys, second).await.unwrap().committed();
        request_recovery(connection, recorder, &keys, ada).await.unwrap().committed();
        let notice = Notice::PasskeyAdded { name: "Yellow key".into() };
        notify(connection, recorder, ada, &notice).await.unwrap().committed();
        assert!(set_announcements(connection, ben, false).await.unwrap());
        self.announce(connection, "The wiki has moved").await;
        rename_group(connection, recorder, staff, "everybody").await.unwrap().committed();
        let from_sql =
            "select postrider.send_webhook('acme', 'invoice.paid', to_jsonb(n)) from generate_series(1, 3) n;
                        select postrider.log_out('ada', session => 'from SQL', client => 'wiki');
                        select postrider.put_account('7', 'dana', 'dana@rcpt.example', 'Dana', 'van Dam', language => 'nl');
                        select postrider.put_group('7', 'millers');
                        select postrider.put_member('7', '7');
                        select postrider.send_mail('{dana@rcpt.example}', 'In clear', 'No secret.', account => '7');
                        select postrider.send_mail('{dana@rcpt.example}', 'With a file', 'See it.', reference => 'invoice 7',
                            attachments => jsonb_build_array(jsonb_build_object('filename', 'a.txt', 'content', 'YQ==')))";
        sqlx::raw_sql(from_sql).execute(connection).await.unwrap();
    }
}

fn operator() -> Operator {
    Operator::new("olga").unwrap()
}
