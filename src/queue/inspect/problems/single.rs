//! Reads why single deliveries wait or have ended, by the same rule that the counts use.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use super::context::DiagnosisContext;
use super::facts;
use crate::model::diagnosis::{Diagnosis, Finding};

/// Says why each of `ids` waits or has ended. Ids that do not exist are left out.
///
/// # Errors
/// The database failed.
pub async fn diagnose(connection: &mut PgConnection, ids: &[Uuid]) -> Result<HashMap<Uuid, Diagnosis>, sqlx::Error> {
    Ok(read_findings(connection, ids)
        .await?
        .into_iter()
        .filter_map(|finding| Some((finding.group.id?, finding.diagnosis)))
        .collect())
}

pub(in crate::queue) async fn read_findings(
    connection: &mut PgConnection,
    ids: &[Uuid],
) -> Result<Vec<Finding>, sqlx::Error> {
    let context = DiagnosisContext::read(connection).await?;
    let facts = facts::read_by_ids(connection, &context, ids).await?;
    context.diagnose_groups(connection, facts).await
}
