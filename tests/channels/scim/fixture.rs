//! An identity provider, and the SCIM destinations that receive its accounts and groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Scim;
use postrider::channels::scim::{Comparison, DestinationSettings, Destinations, Repaired, Synchronised, synchronise};
use postrider::identity::directory::ProvisioningDirectory;
use postrider::identity::{
    AccountId, ActError, Acted, DestinationId, GroupId, ReferenceDirectory, account_changed, add_address,
    create_account, create_group, delete_account, join_group, leave_group,
};
use postrider::internal::{NewDestination, add_destination};
use postrider::keys::secrets::{SecretError, SecretRef, SecretText, Secrets};
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::queue::Operator;
use postrider::queue::{self, DeliveryRow, Listing, Reads};
use postrider::receivers::{self, AccessChange, Change, ReceiverError};
use postrider::{Channel, Channels, Recorder, Subsystem, SubsystemConfig};
use postrider_actors::EngineConfig;
use serde_json::{Value, json};
use sqlx::{PgConnection, PgPool};

use crate::clock::patient_engine;
use crate::scim::front::{Behind, Front};
use crate::scim::mock::{Mock, Profile};
use crate::scim::server::{Everything, ScimServer, TOKEN};
use support::outbound::{Ca, NEVER, config, loopback};
use support::{TestDatabase, eventually};

pub const SOON: Duration = Duration::from_secs(60);

/// Knows a single secret, `test:app`.
pub struct OneSecret;

impl Secrets for OneSecret {
    fn resolve(&self, reference: &SecretRef) -> Result<SecretText, SecretError> {
        if reference.as_str() != "test:app" {
            return Err(SecretError::NotConfigured);
        }
        SecretText::new(&format!("Bearer {TOKEN}"))
    }
}

pub struct ScimFixture {
    pub database: TestDatabase,
    pub ca: Ca,
    pub recorder: Recorder,
    /// For the channels that are made from now on.
    pub linking_by_name: Vec<DestinationId>,
}

impl ScimFixture {
    pub async fn new() -> Self {
        let channel: Arc<dyn Channel> = Arc::new(Scim::recording(Arc::new(ReferenceDirectory)));
        let recorder = Recorder::new(Channels::new(vec![channel]).unwrap());
        Self { linking_by_name: Vec::new(), database: support::granted_database().await, ca: Ca::new(), recorder }
    }

    pub fn pool(&self) -> &PgPool {
        self.database.pool()
    }

    pub fn channel(&self) -> Scim {
        self.channel_over(Arc::new(ReferenceDirectory))
    }

    pub fn channel_over(&self, directory: Arc<dyn ProvisioningDirectory>) -> Scim {
        self.channel_within(directory, NEVER)
    }

    fn channel_within(&self, directory: Arc<dyn ProvisioningDirectory>, total_timeout: Duration) -> Scim {
        let client = HttpsClient::new(HttpsConfig { total_timeout, ..config(&self.ca) }).unwrap();
        Scim::new(directory, client, Arc::new(OneSecret)).linking_by_name(self.linking_by_name.clone())
    }

    pub fn reads(&self) -> Reads {
        Reads::new(self.pool().clone())
    }

    pub async fn front(&self, behind: Behind) -> Front {
        Front::start(&self.ca, behind).await
    }

    pub async fn destination(&self, name: &str, url: &str) -> DestinationId {
        let secret = "test:app".parse().unwrap();
        let destination = NewDestination { name, base_url: url, secret: &secret };
        add_destination(&mut self.database.pool().acquire().await.unwrap(), &destination, &loopback()).await.unwrap()
    }

    pub async fn change_destination(
        &self,
        id: DestinationId,
        settings: DestinationSettings,
    ) -> Result<(), ReceiverError> {
        let connection = &mut *self.pool().acquire().await.unwrap();
        let receiver = receivers::get(&Destinations, connection, &id.to_string()).await.unwrap().unwrap();
        let mut change = Change::default();
        change.settings = settings;
        let by = Operator::new("olga").unwrap();
        receivers::change(&Destinations, connection, &receiver, &change, &loopback(), &by).await.map(drop)
    }

    /// Assigns these groups, or everyone if there is none.
    pub async fn assign(&self, id: DestinationId, groups: &[&str]) {
        let mut settings = DestinationSettings::default();
        settings.groups = (!groups.is_empty()).then(|| groups.iter().map(|id| (*id).to_owned()).collect());
        settings.everyone = groups.is_empty();
        settings.confirmed = AccessChange::new(u64::MAX, u64::MAX);
        self.change_destination(id, settings).await.unwrap();
    }

    /// Compares a destination with all accounts and groups.
    pub async fn sync(&self, destination: DestinationId) -> Synchronised {
        let mut connection = self.database.pool().acquire().await.unwrap();
        let done = synchronise(&mut connection, &self.recorder, &ReferenceDirectory, destination, &mut |_| ()).await;
        done.unwrap()
    }

    /// Reads a destination, and changes nothing.
    pub async fn compare(&self, destination: DestinationId) -> Comparison {
        self.channel().compare(&mut self.database.connect().await, destination, None, &mut |_| ()).await.unwrap()
    }

    pub async fn repair(&self, comparison: &Comparison) -> Repaired {
        self.channel()
            .repair(&mut self.database.connect().await, &self.recorder, comparison, &mut |_| ())
            .await
            .unwrap()
    }

    /// Sends all that is pending.
    pub async fn deliver(&self) {
        let subsystem = self.start().await;
        self.settled().await;
        subsystem.shut_down().await;
    }

    pub async fn start(&self) -> Subsystem {
        self.start_within(NEVER).await
    }

    /// Starts the subsystem with this time for each attempt.
    pub async fn start_within(&self, send_timeout: Duration) -> Subsystem {
        self.start_with(send_timeout, Arc::new(ReferenceDirectory)).await
    }

    /// Starts the subsystem with another directory.
    pub async fn start_over(&self, directory: Arc<dyn ProvisioningDirectory>) -> Subsystem {
        self.start_with(NEVER, directory).await
    }

    /// Starts the subsystem with waits that are short enough for a test.
    async fn start_with(&self, send_timeout: Duration, directory: Arc<dyn ProvisioningDirectory>) -> Subsystem {
        let engine = EngineConfig { send_timeout, ..patient_engine() };
        let channel = self.channel_within(directory, send_timeout);
        let channels = Channels::new(vec![Arc::new(channel) as Arc<dyn Channel>]).unwrap();
        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        Subsystem::spawn(self.database.options(), channels, config).await.unwrap()
    }

    /// Runs `act` in a transaction of its own.
    pub async fn act<T>(&self, act: impl AsyncFnOnce(&mut PgConnection, &Recorder) -> Result<Acted<T>, ActError>) -> T {
        let mut transaction = self.pool().begin().await.unwrap();
        let acted = act(&mut transaction, &self.recorder).await.unwrap();
        transaction.commit().await.unwrap();
        acted.committed()
    }

    /// Changes an account with a statement that has the account's id as `$1`, and records the change.
    pub async fn change(&self, account: AccountId, statement: &'static str) {
        self.act(async |connection, recorder| {
            sqlx::query(statement).bind(account).execute(&mut *connection).await?;
            account_changed(connection, recorder, account).await
        })
        .await;
    }

    /// Creates an account with a verified address.
    pub async fn account(&self, handle: &str) -> AccountId {
        let mut transaction = self.pool().begin().await.unwrap();
        let account = create_account(&mut transaction, handle).await.unwrap();
        let address = format!("{handle}@a.example");
        add_address(&mut transaction, &self.recorder, account, &address).await.unwrap().committed();
        let verified = "update postrider_identity.email_addresses set verified_at = now(), is_primary = true
                         where account_id = $1";
        sqlx::query(verified).bind(account).execute(&mut *transaction).await.unwrap();
        let acted = account_changed(&mut transaction, &self.recorder, account).await.unwrap();
        transaction.commit().await.unwrap();
        acted.committed();
        account
    }

    pub async fn group(&self, name: &str) -> GroupId {
        self.act(async |connection, recorder| create_group(connection, recorder, name).await).await
    }

    pub async fn join(&self, group: GroupId, account: AccountId) -> bool {
        self.act(async |connection, recorder| join_group(connection, recorder, group, account).await).await
    }

    pub async fn leave(&self, group: GroupId, account: AccountId) -> bool {
        self.act(async |connection, recorder| leave_group(connection, recorder, group, account).await).await
    }

    pub async fn purge(&self, account: AccountId) {
        let mut transaction = self.pool().begin().await.unwrap();
        let revoked = delete_account(&mut transaction, &self.recorder, account).await.unwrap();
        transaction.commit().await.unwrap();
        revoked.committed();
    }

    /// Every delivery, oldest first.
    pub async fn rows(&self) -> Vec<DeliveryRow> {
        let mut connection = self.pool().acquire().await.unwrap();
        let listing = Listing { status: None, channel: None, limit: 10_000 };
        let mut rows = queue::list(&mut connection, &listing).await.unwrap();
        rows.sort_by_key(|row| row.id);
        rows
    }

    /// The status and the last error of each delivery, oldest first. Whether a success needed a request often depends on timing.
    pub async fn ends(&self) -> Vec<String> {
        let end = |row: DeliveryRow| match row.last_error {
            Some(error) if error != "up_to_date" => format!("{} {error}", row.status),
            _ => row.status,
        };
        self.rows().await.into_iter().map(end).collect()
    }

    /// Waits until no delivery is pending.
    pub async fn settled(&self) {
        self.settled_within(SOON).await;
    }

    /// Waits until all that is pending waits behind a failure.
    pub async fn settled_or_blocked(&self) {
        if let Err(moving) = self.try_settled_or_blocked().await {
            panic!("still pending: {moving:?}");
        }
    }

    /// The error describes the deliveries that neither ended nor were blocked in time.
    pub async fn try_settled_or_blocked(&self) -> Result<(), Vec<String>> {
        let moving = "select concat_ws(' ', s.name, d.payload #>> '{subject,kind}', d.last_error)
                        from postrider.deliveries d join postrider_identity.scim_destinations s on s.id::text = d.owner
                       where d.status = 'pending' and not exists (
                             select from postrider.deliveries f where f.status = 'failed' and f.ordering_key = d.ordering_key)";
        let moving = async || sqlx::query_scalar::<_, String>(moving).fetch_all(self.pool()).await.unwrap();
        let settled = eventually(2 * SOON, "everything is settled or blocked", async || {
            self.skip_waits_for_evidence().await;
            moving().await.is_empty()
        });
        if tokio::time::timeout(SOON, settled).await.is_err() {
            return Err(moving().await);
        }
        Ok(())
    }

    pub async fn settled_within(&self, deadline: Duration) {
        let waiting = "select count(*) from postrider.deliveries where status = 'pending'";
        let settled = eventually(2 * deadline, "everything is settled", async || {
            self.skip_waits_for_evidence().await;
            sqlx::query_scalar::<_, i64>(waiting).fetch_one(self.pool()).await.unwrap() == 0
        });
        if tokio::time::timeout(deadline, settled).await.is_ok() {
            return;
        }

        let unsent = "select concat_ws(' ', s.name, d.payload -> 'subject', d.status, d.attempt, d.last_error)
                        from postrider.deliveries d
                        left join postrider_identity.scim_destinations s on s.id::text = d.owner
                       where d.status in ('pending', 'failed') order by d.id limit 50";
        let unsent: Vec<String> = sqlx::query_scalar(unsent).fetch_all(self.pool()).await.unwrap();
        panic!("not settled within {deadline:?}: {unsent:#?}");
    }

    /// Ends the time that a destination's reads get to catch up with a revocation.
    async fn skip_waits_for_evidence(&self) {
        let make_due = "
            with due as (
                update postrider.deliveries set due_at = now(), ready_at = now()
                 where status = 'pending' and last_error = 'waiting_for_evidence' and claim_token is null and due_at > now()
             returning owner::uuid, subject::uuid),
            links as (
                update postrider_identity.scim_links
                   set revocation = revocation || jsonb_build_object('accepted_at', (revocation -> 'accepted_at')::bigint - 65)
                 where (destination_id, subject) in (table due))
            update postrider_identity.scim_creations set sent_at = sent_at - interval '65 s'
             where (destination_id, subject) in (table due)";
        sqlx::query(make_due).execute(self.pool()).await.unwrap();
    }

    /// The users and groups that a destination should have. These statements are independent of the channel's.
    pub async fn everything(&self) -> Everything {
        let users: Vec<(String, String, bool, Vec<String>)> = sqlx::query_as(
            "select a.id::text, a.handle, a.state = 'active',
                    array(select e.address from postrider_identity.email_addresses e
                           where e.account_id = a.id and e.verified_at is not null and e.removed_at is null
                           order by e.is_primary desc, e.id)
               from postrider_identity.accounts a",
        )
        .fetch_all(self.pool())
        .await
        .unwrap();
        let groups: Vec<(String, String, Vec<String>)> = sqlx::query_as(
            "select g.id::text, g.name,
                    array(select a.handle from postrider_identity.group_members m
                            join postrider_identity.accounts a on a.id = m.account_id
                           where m.group_id = g.id order by a.handle collate \"C\")
               from postrider_identity.groups g",
        )
        .fetch_all(self.pool())
        .await
        .unwrap();
        Everything {
            users: users.into_iter().map(|(id, name, active, emails)| (id, (name, active, emails))).collect(),
            groups: groups.into_iter().map(|(id, name, members)| (id, (name, members))).collect::<BTreeMap<_, _>>(),
        }
    }
}

/// An identity provider, with an imitated destination.
pub struct Imitated {
    pub world: ScimFixture,
    pub mock: Mock,
    pub front: Front,
    pub destination: DestinationId,
}

impl Imitated {
    pub async fn new(profile: Profile) -> Self {
        let mock = Mock::new(profile);
        Self::behind(mock.behind(), mock).await
    }

    /// `behind` passes requests on to `mock`.
    pub async fn behind(behind: Behind, mock: Mock) -> Self {
        let world = ScimFixture::new().await;
        let front = world.front(behind).await;
        let destination = world.destination("app", &front.url()).await;
        Self { world, mock, front, destination }
    }

    /// Sends the accounts ada, ben and eve, and the group Staff with the first two.
    pub async fn staff(&self) -> ([AccountId; 3], GroupId) {
        let world = &self.world;
        let accounts = [world.account("ada").await, world.account("ben").await, world.account("eve").await];
        let staff = world.group("Staff").await;
        assert!(world.join(staff, accounts[0]).await && world.join(staff, accounts[1]).await);
        world.deliver().await;
        self.front.requests();
        (accounts, staff)
    }

    /// The users with these names, as the members of a group.
    pub fn users(&self, names: &[&str]) -> Value {
        names.iter().map(|name| json!({ "value": self.mock.named(name)["id"] })).collect()
    }
}

/// An identity provider, with a real server as its destination. The default is scim2-server.
pub struct ScimServerFixture {
    pub world: ScimFixture,
    pub server: ScimServer,
    pub front: Front,
    pub destination: DestinationId,
}

impl ScimServerFixture {
    pub async fn with(server: ScimServer) -> Self {
        Self::of(ScimFixture::new().await, server).await
    }

    /// Runs `before`, then adds the destination.
    pub async fn before(before: impl AsyncFnOnce(&ScimFixture)) -> Self {
        let world = ScimFixture::new().await;
        before(&world).await;
        Self::of(world, ScimServer::start(None)).await
    }

    pub async fn of(world: ScimFixture, server: ScimServer) -> Self {
        let front = world.front(Behind::Server(server.port)).await;
        let destination = world.destination("app", &front.url()).await;
        Self { world, server, front, destination }
    }

    pub async fn new() -> Self {
        Self::with(ScimServer::start(None)).await
    }

    /// Waits until no delivery is pending. The server must then have exactly the users and groups of the tables.
    pub async fn arrives(&self) {
        self.world.settled().await;
        assert_eq!(self.server.everything().await, self.world.everything().await);
    }
}
