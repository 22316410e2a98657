//! Notes in a delivery that its effect failed. The outcome is rolled back with the effect, so operators would otherwise
//! see no reason for the repeats. The lease stays as it is, and the next attempt follows when it has run out.

use postrider_actors::{Ended, Reason};
use sqlx::PgConnection;

use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::write::outcome_columns;

/// Nothing depends on the note, so it waits for no row, and an error is only logged.
pub(super) async fn store_failure(connection: &mut PgConnection, replica: &str, outcomes: &[&Ended<Effect>]) {
    let (ids, _, _, took, codes) = outcome_columns(outcomes);
    let written = sqlx::query(
        "update postrider.deliveries d
            set last_error = $5,
                history = postrider.with_attempt(
                    history => d.history, attempt => d.attempt, took => o.took, outcome => 'retried', replica => $6,
                    error => $5, code => o.code)
           from unnest($1::uuid[], $2::uuid[], $3::integer[], $4::smallint[]) as o (id, token, took, code)
          where d.id = any (array(select free.id from postrider.deliveries free where free.id = any ($1) for no key update skip locked))
            and d.id = o.id and d.claim_token = o.token",
    )
    .bind(ids)
    .bind(outcomes.iter().map(|outcome| outcome.token.as_uuid()).collect::<Vec<_>>())
    .bind(took)
    .bind(codes)
    .bind(Reason::EFFECT_FAILED.to_string())
    .bind(replica)
    .execute(connection)
    .await;
    if let Err(error) = written {
        tracing::debug!(%error, "cannot note in the delivery that its effect failed");
    }
}
