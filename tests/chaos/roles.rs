//! The database roles of the replicas. A superuser may end any session, and a plain role those that share it.

use sqlx::{AssertSqlSafe, PgConnection};

use support::role::grants_of_the_manual;

/// The place whose replicas have only the manual's grants. The host that logs in shares their role.
pub const PLAIN: usize = 0;

/// The role of the replicas in a place. It tells their backends from those of other places.
pub fn role(place: usize) -> String {
    format!("replica_{place}")
}

pub const fn is_superuser(place: usize) -> bool {
    place != PLAIN
}

pub async fn create_roles(connection: &mut PgConnection, places: usize) {
    for place in 0..places {
        let role = role(place);
        let create = if is_superuser(place) {
            format!("create role {role} superuser login")
        } else {
            format!("create role {role} login; {}", grants_of_the_manual(&role))
        };
        sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut *connection).await.unwrap();
    }
}
