//! Reads what Postrider reports to an operator: who may still have access, and which deliveries are in trouble.

use postrider::internal::diagnosis::AccessReport;
use uuid::Uuid;

use super::host::{Host, Subject, subject_named};
use super::stage::Stage;
use super::store::Store;

/// A person's access to the application, or to one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    pub who: Subject,
    pub group: Option<Subject>,
}

impl Access {
    /// The subject whose deliveries give and take it.
    pub fn subject(self) -> Subject {
        self.group.unwrap_or(self.who)
    }

    pub fn is_wanted(self, host: &Host) -> bool {
        self.group.map_or(host.is_active(self.who), |group| host.is_member(self.who, group))
    }
}

/// The person and the group that one line of a warning names.
#[derive(Debug, PartialEq)]
pub struct Mention {
    pub who: Option<Subject>,
    pub group: Option<Subject>,
}

/// A delivery that has failed, or that waits after an attempt.
#[derive(Debug)]
pub struct Trouble {
    pub id: Uuid,
    pub subject: Subject,
    pub error: String,
    pub has_failed: bool,
    /// Its process has died, and its lease has not lapsed yet.
    pub is_leased: bool,
    /// The id that the subject is linked to.
    pub remote_id: Option<String>,
}

#[derive(Debug)]
pub struct Reports {
    pub mentions: Vec<Mention>,
    pub troubles: Vec<Trouble>,
}

impl Reports {
    pub async fn read(stage: &Stage, store: &Store) -> Self {
        Self { mentions: read_mentions(stage, store).await, troubles: read_troubles(stage).await }
    }

    pub fn names(&self, Access { who, group }: Access, host: &Host) -> bool {
        // The name of a deleted group stands for all its members. So does that of a group whose resource may be
        // another's by now, because no client can know who is in the right one.
        let is_in_doubt = |group| self.troubles_of(group).any(|trouble| trouble.error == "unproven_link");
        let stands_for_all = group.is_some_and(|group| host.removed.contains(group) || is_in_doubt(group));
        self.mentions.contains(&Mention { who: Some(who), group })
            || (stands_for_all && self.mentions.contains(&Mention { who: None, group }))
    }

    pub fn troubles_of(&self, subject: Subject) -> impl Iterator<Item = &Trouble> {
        self.troubles.iter().filter(move |trouble| trouble.subject == subject)
    }

    pub fn has_failure(&self, subject: Subject) -> bool {
        self.troubles_of(subject).any(|trouble| trouble.has_failed)
    }
}

/// `summary`, the page and the API show these warnings.
async fn read_mentions(stage: &Stage, store: &Store) -> Vec<Mention> {
    // A warning can name a subject by one of its names, by the host's id, or by the destination's.
    let subject_of = |name: Option<String>| {
        let name = name?;
        store.resources.get(&name).map_or(subject_named(name.trim_start_matches("id-")), |resource| resource.subject)
    };

    let connection = &mut *stage.operator_pool.acquire().await.unwrap();
    let warnings = AccessReport::read(connection, None).await.unwrap().warnings;
    let holders = warnings.into_iter().flat_map(|warning| warning.holders);
    holders.map(|holder| Mention { who: subject_of(holder.user), group: subject_of(holder.group) }).collect()
}

async fn read_troubles(stage: &Stage) -> Vec<Trouble> {
    let select = "select d.id, d.subject, coalesce(d.last_error, ''), d.status = 'failed', d.claim_token is not null,
                         (select l.remote_id from postrider_identity.scim_links l where l.subject::text = d.subject)
                    from postrider.deliveries d
                   where d.status in ('pending', 'failed') and (d.last_error is not null or d.claim_token is not null)
                   order by d.subject, d.created_at";
    let rows: Vec<(Uuid, String, String, bool, bool, Option<String>)> =
        sqlx::query_as(select).fetch_all(stage.fixture.pool()).await.unwrap();

    let mut troubles = Vec::new();
    for (id, subject, error, has_failed, is_leased, remote_id) in rows {
        troubles.push(Trouble { id, subject: stage.subjects[&subject], error, has_failed, is_leased, remote_id });
    }
    troubles
}
