//! Reads from an owner's deliveries whether a permanent refusal may be due to the load of another replica, or of an
//! earlier process. `scheduler/refusals.rs` has the rule.

use postrider_actors::{Lease, QueueError, Reason, ReplyCode};

use crate::model::cause::ErrorCause;
use crate::queue::reads::Reads;
use crate::queue::scheduler::RefusalJudgement;
use crate::queue::sql::{count_in_flight, estimate_in_flight, is_ready, last_attempt};

/// The most deliveries that each half of the statement reads, so that a backlog does not slow each refusal down.
const SAMPLE_SIZE: i64 = 256;

impl Reads {
    /// Whether the receiver may have refused the delivery only because it got too many requests at once.
    pub(crate) async fn is_refusal_doubted(&self, lease: &Lease, code: ReplyCode) -> Result<bool, QueueError> {
        let delivery = &lease.delivery;
        let state = self.queue().channel_state(&delivery.channel);
        let judgement = state.with_scheduler(|scheduler, now| scheduler.judge_refusal(lease.token, code.get(), now));
        let RefusalJudgement::AskDatabase { doubted_after, max_in_flight } = judgement else {
            return Ok(judgement == RefusalJudgement::Doubted);
        };

        let statement = sqlx::query_scalar::<_, bool>(concat!(
            "select exists (
                    select from (select d.history from postrider.deliveries d
                                  -- Planner hint: the range and the `order by` choose the index deliveries_in_trouble.
                                  where d.channel = $1 and d.status = 'pending' and d.owner = $2
                                    and d.last_error >= $3 and d.last_error <= $3
                                  order by d.last_error
                                  limit $7) d
                     where case when ",
            last_attempt!(detail),
            " = $4
                                then ",
            last_attempt!(ended_at_millis),
            "::bigint >= $5 end)
                 or ($6::bigint is not null and ",
            estimate_in_flight!("$1", "$2", "$7"),
            " > $6)",
        ))
        .bind(delivery.channel.as_str())
        .bind(delivery.owner.as_str())
        .bind(Reason::Code(code).to_string())
        .bind(ErrorCause::RefusedUnderLoad.as_str())
        .bind(doubted_after.timestamp_millis())
        .bind(max_in_flight.map(i64::from))
        .bind(SAMPLE_SIZE);

        let is_doubted = self.with_kept_plans(async |connection| statement.fetch_one(connection).await).await?;
        if is_doubted {
            state.with_scheduler(|scheduler, now| scheduler.begin_doubt(lease.token, now));
        }
        Ok(is_doubted)
    }
}
