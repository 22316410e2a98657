//! Reads why single deliveries wait or have ended, by the same rule that the counts use.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use super::facts;
use super::scene::Scene;
use crate::model::diagnosis::{Diagnosis, Finding};

/// Says why each of `ids` waits or has ended. Ids that do not exist are left out.
///
/// # Errors
/// The database failed.
pub async fn diagnose(connection: &mut PgConnection, ids: &[Uuid]) -> Result<HashMap<Uuid, Diagnosis>, sqlx::Error> {
    Ok(findings(connection, ids).await?.into_iter().filter_map(|one| Some((one.group.id?, one.diagnosis))).collect())
}

pub(in crate::queue) async fn findings(
    connection: &mut PgConnection,
    ids: &[Uuid],
) -> Result<Vec<Finding>, sqlx::Error> {
    let scene = Scene::read(connection).await?;
    let facts = facts::by_id(connection, &scene, ids).await?;
    scene.findings(connection, facts).await
}
