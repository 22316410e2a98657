//! Checks that the schema still has the constraints and indexes that Postrider relies on: a finished row holds no claim
//! token, no attempt is counted twice, and no id exists twice. As long as the constraints and indexes exist, the audit
//! need not check any row for these rules.

use postrider_actors::FindingKind;
use sqlx::PgConnection;

use crate::queue::upkeep::audit::Finding;

const REQUIRED_CONSTRAINTS: [&str; 8] = [
    "deliveries_pkey",
    "deliveries_status",
    "deliveries_claimed_are_claimable",
    "deliveries_unordered_are_claimable",
    "deliveries_ordered_have_ordinals",
    "deliveries_attempts",
    "deliveries_error_is_a_kind",
    "delivery_orderings_pkey",
];
const REQUIRED_INDEXES: [&str; 15] = [
    "deliveries_pkey",
    "deliveries_due",
    "deliveries_ready",
    "deliveries_order",
    "deliveries_by_status",
    "deliveries_in_lanes",
    "deliveries_by_owner",
    "deliveries_dedup",
    "deliveries_by_subject",
    "deliveries_period_owner",
    "deliveries_period_reference",
    "deliveries_period_address",
    "deliveries_period_message_id",
    "deliveries_period_subject",
    "delivery_orderings_pkey",
];

pub(super) async fn find_missing_schema_objects(connection: &mut PgConnection) -> Result<Option<Finding>, sqlx::Error> {
    let mut missing: Vec<String> = sqlx::query_scalar(
        "select rule.name
           from pg_catalog.unnest($1::text[]) as rule (name)
          where not exists (select from pg_catalog.pg_constraint c
                             where c.conname = rule.name and c.convalidated
                               and not exists (select from pg_catalog.pg_trigger t
                                                where t.tgconstraint = c.oid and t.tgenabled not in ('O', 'A'))
                               and c.conrelid in (pg_catalog.to_regclass('postrider.deliveries'),
                                                  pg_catalog.to_regclass('postrider.delivery_orderings')))
          union all
         select rule.name
           from pg_catalog.unnest($2::text[]) as rule (name)
          where not exists (select from pg_catalog.pg_index i
                             where i.indexrelid = pg_catalog.to_regclass('postrider.' || rule.name) and i.indisvalid)",
    )
    .bind(REQUIRED_CONSTRAINTS.map(str::to_owned))
    .bind(REQUIRED_INDEXES.map(str::to_owned))
    .fetch_all(connection)
    .await?;
    missing.sort();
    missing.dedup();

    let kind = FindingKind::RuleMissing;
    Ok((!missing.is_empty()).then(|| Finding {
        kind,
        channel: None,
        found: missing.len() as u64,
        more: false,
        examples: Vec::new(),
        rules: missing,
    }))
}
