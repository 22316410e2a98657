//! A template can change while mail waits for weeks. So the start and `doctor` build a sample of the waiting mail with
//! today's templates.

use std::collections::BTreeMap;
use std::time::Duration;

use postrider_actors::{DeliveryId, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use super::{StoredMail, build_message};
use crate::channels::mail::Mailer;
use crate::channels::mail::unsent::BuildMessageError;
use crate::model::error_kinds::{MISSING_TEMPLATE, TEMPLATE_FIELDS};
use crate::model::names;

/// The most deliveries that are read at each end of a channel's queue.
const MAX_READ_DELIVERIES: i64 = 10_000;
/// The oldest and the newest mails of each template that are built.
const MAX_MAILS_PER_END: i64 = 25;
const MAX_MAILS: i64 = 500;
/// Larger mail is left out, so that the sample needs little memory.
const MAX_CONTENT_BYTES: i32 = 64 * 1024;

/// A waiting mail with a template. It has no `Debug`, because its fields may be secret.
#[derive(sqlx::FromRow)]
pub(crate) struct WaitingMail {
    id: Uuid,
    template: String,
    payload: String,
    body: Option<Vec<u8>>,
}

/// How the sampled mail of one template fits it.
#[derive(Debug, Default)]
pub(crate) struct TemplateFit {
    /// The mails that were built.
    pub(crate) checked: usize,
    /// Those for which there is no template.
    pub(crate) missing: usize,
    /// Those whose fields the template cannot show.
    pub(crate) unfit: usize,
}

/// Reads a sample of the waiting mail of each template. The cost does not grow with the backlog.
pub(crate) async fn sample_waiting_mail(connection: &mut PgConnection) -> Result<Vec<WaitingMail>, sqlx::Error> {
    let sample = sqlx::query_as(
        "with waiting as materialized (
             select w.id, w.template
               from pg_catalog.unnest($1::text[]) as c (name)
              cross join lateral (
                    (select d.id, d.payload #>> '{message,template}' from postrider.deliveries d
                      where d.channel = c.name and d.status = 'pending' order by d.status_since, d.id limit $2)
                    union
                    (select d.id, d.payload #>> '{message,template}' from postrider.deliveries d
                      where d.channel = c.name and d.status = 'pending' order by d.status_since desc, d.id desc limit $2)
                    ) as w (id, template)
              where w.template is not null),
         ranked as (
             select w.id, w.template,
                    least(pg_catalog.row_number() over (partition by w.template order by w.id),
                          pg_catalog.row_number() over (partition by w.template order by w.id desc)) as nth
               from waiting w)
         select r.id, r.template, m.payload, m.body
           from (select r.id, r.template from ranked r where r.nth <= $3 order by r.nth limit $4) r
          cross join lateral (
                select d.payload::text as payload, b.content as body
                  from postrider.deliveries d
                  left join postrider.bodies b on b.id = d.event_id
                 where d.id = r.id
                   and pg_catalog.octet_length(d.payload::text) + coalesce(pg_catalog.octet_length(b.content), 0) <= $5
                -- Planner hint: with the offset, each delivery is looked up by its id.
                offset 0) m",
    );
    sample
        .bind([names::EMAIL, names::ANNOUNCEMENT].as_slice())
        .bind(MAX_READ_DELIVERIES)
        .bind(MAX_MAILS_PER_END)
        .bind(MAX_MAILS)
        .bind(MAX_CONTENT_BYTES)
        .persistent(false)
        .fetch_all(connection)
        .await
}

/// Builds each mail as its attempt would, and counts the results by template. Mail that fails for another reason, such
/// as a missing seal key, does not count.
pub(crate) fn try_templates(mailer: &Mailer, sample: Vec<WaitingMail>) -> BTreeMap<String, TemplateFit> {
    let mut fits: BTreeMap<String, TemplateFit> = BTreeMap::new();
    for WaitingMail { id, template, payload, body } in sample {
        let Some(stored) = StoredMail::from_payload(&payload) else { continue };
        let (is_missing, is_unfit) =
            match build_message(mailer, DeliveryId::from_uuid(id), Duration::ZERO, stored, body) {
                Ok(_) => (false, false),
                Err(BuildMessageError::MissingSetting(kind, _)) if kind.name() == MISSING_TEMPLATE.name() => {
                    (true, false)
                }
                Err(BuildMessageError::Failed(reason)) if reason == Reason::declared(&TEMPLATE_FIELDS) => (false, true),
                Err(_) => continue,
            };

        let fit = fits.entry(template).or_default();
        fit.checked += 1;
        fit.missing += usize::from(is_missing);
        fit.unfit += usize::from(is_unfit);
    }
    fits
}
