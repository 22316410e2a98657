//! A new database and its first statements would cost more than most stories. So stories follow each other in one.

use std::cell::RefCell;
use std::collections::BTreeMap;

use postrider::queue::{self, PgQueue};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;

use super::host::{GROUPS, Subject, all_people};
use crate::scim::fixture::{SOON, ScimFixture};

/// The subject of the delivery that follows a change of the destination's groups.
const REVIEW: Subject = "assignment";

pub struct Stage {
    pub fixture: ScimFixture,
    pub queue: PgQueue,
    /// The connections of attempts.
    pub attempt_pool: RefCell<PgPool>,
    /// Has only the rights that the manual grants.
    pub operator_pool: PgPool,
    /// By the id that Postrider derives from the host's.
    pub subjects: BTreeMap<String, Subject>,
    /// Empties each table that is empty in a new database.
    clearing: String,
}

impl Stage {
    pub async fn new() -> Self {
        let fixture = ScimFixture::new().await;
        let ids = "select postrider.account_id('id-' || name)::text from unnest($1::text[]) name
                   union all select postrider.group_id('id-' || name)::text from unnest($2::text[]) name";
        let ids = sqlx::query_scalar(ids).bind(Vec::from_iter(all_people())).bind(GROUPS);
        let ids: Vec<String> = ids.fetch_all(fixture.pool()).await.unwrap();

        let deletions = "select string_agg(format('delete from %s;', c.oid::regclass), ' ')
                           from pg_class c
                          where c.relkind = 'r' and c.relnamespace::regnamespace::text like 'postrider%'
                            and query_to_xml(format('select 1 from %s', c.oid::regclass), true, true, '')::text = ''";
        let deletions: String = fixture.database.scalar(deletions).await;

        Self {
            queue: PgQueue::new(queue::pool_options(SOON).connect_lazy_with(fixture.database.options())),
            attempt_pool: RefCell::new(new_pool(&fixture)),
            operator_pool: PgPool::connect_lazy(&fixture.database.url()).unwrap(),
            subjects: ids.into_iter().zip(all_people().chain(GROUPS)).chain([(REVIEW.to_owned(), REVIEW)]).collect(),
            // This role turns off triggers and foreign keys.
            clearing: format!("begin; set local session_replication_role = replica; {deletions} commit"),
            fixture,
        }
    }

    pub async fn clear(&mut self) {
        self.fixture.database.execute(&self.clearing).await;
    }

    /// Each further statement of the running attempt fails. A new transport gets new connections.
    pub async fn cut_off_attempt(&self) {
        let old_pool = self.attempt_pool.replace(new_pool(&self.fixture));
        old_pool.close().await;
    }
}

fn new_pool(fixture: &ScimFixture) -> PgPool {
    PgPoolOptions::new().test_before_acquire(false).connect_lazy_with(fixture.database.options())
}
