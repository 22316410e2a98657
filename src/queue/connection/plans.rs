//! Decides when the statements of a channel's connections are planned.
//!
//! For a few rows, planning a statement that claims deliveries or records outcomes takes longer than running it, so the
//! plans are kept. But a plan may be made while the table is empty, when every index looks equally cheap. So these
//! statements are written to leave the planner only one access path to each delivery:
//!
//! - They ask for an order that only the right index has. A column that is compared by `=` does not count for the
//!   order, so they compare it by `>=` and `<=` if necessary.
//! - They join by `ctid` or by `= any (array[…])`, which allow only a look-up for each row.
//! - They put other conditions in `(…) is true`, which matches only a partial index that has the very same condition.
//!
//! tests/database/queue/connection/plans.rs checks this.
//!
//! Such a *planner hint* changes no result, so it can look like a mistake. These are common, also in other statements:
//!
//! | hint | effect |
//! | --- | --- |
//! | `flag > false` | Means that the flag is true, but lets the column count for the order. |
//! | `status <> 'succeeded'` beside a narrower condition | Repeats the condition of the partial index `deliveries_by_owner`. |
//! | `status = concat($1)` | Hides the value, so that no partial index matches. |
//! | `limit (select $1)` | Hides the limit, so that the planner prefers a plan that starts fast. |
//! | `id = any (array(select …))` | Runs the subquery first, and then looks up each row. A join could scan the table. |
//! | `offset 0` | Keeps the planner from merging a subquery into the outer query. |

use std::time::Duration;

/// Plans are made anew when calls have spent this long with them. That limits the harm of a plan that its table has
/// outgrown, and adds less than a hundredth to the time of good ones.
pub(super) const REPLAN_INTERVAL: Duration = Duration::from_millis(500);

/// Begins a transaction that plans as [`PlanCacheMode::Custom`] does, on any connection.
pub(in crate::queue) const BEGIN_WITH_CUSTOM_PLANS_SQL: &str = "begin; set local plan_cache_mode = force_custom_plan;
     set local enable_sort = on; set local enable_incremental_sort = on; set local enable_bitmapscan = on";

/// When statements are planned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::queue) enum PlanCacheMode {
    /// Each time, for the actual values, as everywhere else: see [`pool_options`](crate::queue::pool_options).
    #[default]
    Custom,
    /// Once, for all values and all sizes of the table, without sorts and bitmap scans.
    Generic,
}

impl PlanCacheMode {
    pub(super) const fn settings_sql(self) -> &'static str {
        match self {
            Self::Custom => {
                "set plan_cache_mode = force_custom_plan;
                 set enable_sort = on; set enable_incremental_sort = on; set enable_bitmapscan = on"
            }
            Self::Generic => {
                "set plan_cache_mode = force_generic_plan; set enable_seqscan = off;
                 set enable_sort = off; set enable_incremental_sort = off; set enable_bitmapscan = off"
            }
        }
    }
}
