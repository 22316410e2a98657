//! Adds, changes and removes receivers, through the functions that the API and the command line use. A file for each kind
//! only converts between its settings and the inputs of the form.
//!
//! Each transaction waits only briefly for a lock and then starts over, so that no host waits long for the locks that it has.

mod client;
mod destination;
mod endpoint;
mod form;
mod secret;
mod stream;

use async_trait::async_trait;
use axum::Router;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use postrider_actors::Reason;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use self::form::{Input, Mistake, Typed};
use super::Admin;
use super::fields::Fields;
use super::problem::{Problem, despite_locks, in_words};
use super::receiver::page_path;
use super::test_message;
use super::visit::{Acting, Visit};
use crate::channels::logout::Clients;
use crate::channels::scim::Destinations;
use crate::channels::ssf::Streams;
use crate::channels::webhook::Endpoints;
use crate::channels::webhook::has_former_customer_backlog;
use crate::outbound::Destination;
use crate::queue;
use crate::receivers::third_party::{BEGIN_SQL, LockRetries, is_lock_or_idle_timeout};
use crate::receivers::{self, Change, Changed, Receiver, ReceiverError, ReceiverKind};

/// The count of unfinished deliveries stops at this number.
const COUNTED: u32 = 10_000;

pub(super) fn routes() -> Router<Admin> {
    fn of<K: Editable>() -> Router<Admin> {
        let path = format!("/receivers/{}", K::NOUN);
        Router::new()
            .route(&path, get(show::<K>).post(save::<K>))
            .route(&format!("{path}/redirect"), post(redirect::<K>))
            .route(&format!("{path}/remove"), post(remove::<K>))
    }
    let all = of::<Endpoints>().merge(of::<Clients>()).merge(of::<Streams>()).merge(of::<Destinations>());
    all.route("/receivers/endpoint/rotate", post(secret::rotate))
}

/// A kind of receiver that has a form.
#[async_trait]
trait Editable: ReceiverKind<Settings: Send> + Default + 'static {
    /// The inputs for a receiver with these details, or for a new one. The input `url` holds its URL.
    fn inputs(url: Option<&str>, details: Option<&Self::Details>) -> Vec<Input>;

    /// The settings that the operator changed.
    fn settings(typed: &Typed<'_>, admin: &Admin) -> Result<Self::Settings, Mistake>;

    /// This may read all receivers first, which suits a kind that has few.
    async fn read(connection: &mut PgConnection, receiver: &Receiver) -> Result<Option<Self::Details>, sqlx::Error> {
        let all = Self::default().details(connection, Some(&receiver.name)).await?;
        Ok(all.into_iter().find(|(id, _)| *id == receiver.id).map(|(_, details)| details))
    }

    /// The answer after a receiver was added.
    async fn added(visit: &Visit, receiver: &Receiver) -> Response {
        visit.redirect(Ok(page_path(receiver, &[("done", "added")])))
    }
}

/// The reason that a form was not saved.
enum Unsaved {
    /// The operator can correct the form, or send it again later.
    Mistake(Mistake),
    Receiver(ReceiverError),
}

impl From<Mistake> for Unsaved {
    fn from(mistake: Mistake) -> Self {
        Self::Mistake(mistake)
    }
}

impl<E: Into<ReceiverError>> From<E> for Unsaved {
    fn from(error: E) -> Self {
        Self::Receiver(error.into())
    }
}

impl Unsaved {
    fn explained(self) -> (StatusCode, Mistake) {
        let mistake = match self {
            Self::Mistake(mistake) => mistake,
            Self::Receiver(ReceiverError::Missing(input)) => Mistake::missing(input),
            Self::Receiver(ReceiverError::Invalid { setting, why }) => Mistake::at(setting, why),
            Self::Receiver(error @ ReceiverError::WouldRedirect(_)) => {
                Mistake::at("redirect", format!("{error}. Check this box, or wait until they are sent"))
            }
            Self::Receiver(ReceiverError::Database(error)) => {
                let problem = Problem::from(error);
                problem.log();
                return (problem.status(), Mistake::new(problem.in_short()));
            }
            Self::Receiver(error) => Mistake::new(in_words(&error)),
        };
        (StatusCode::UNPROCESSABLE_ENTITY, mistake)
    }
}

/// The receiver that the field `owner` names; `None` if there is no such field.
async fn named<K: Editable>(connection: &mut PgConnection, fields: &Fields) -> Result<Option<Receiver>, Problem> {
    let Some(id) = fields.get("owner") else { return Ok(None) };
    receivers::get(&K::default(), connection, id).await?.ok_or(Problem::NoReceiver(K::NOUN)).map(Some)
}

/// A form with the receiver that it changes, or without one to add a receiver.
struct Form {
    receiver: Option<Receiver>,
    inputs: Vec<Input>,
    /// The numbers of its pending and of its failed deliveries.
    unfinished: [String; 2],
}

impl Form {
    async fn read<K: Editable>(visit: &Visit, fields: &Fields) -> Result<Self, Problem> {
        let mut connection = visit.connection().await?;
        let Some(receiver) = named::<K>(&mut connection, fields).await? else {
            return Ok(Self { receiver: None, inputs: K::inputs(None, None), unfinished: Default::default() });
        };
        let details = K::read(&mut connection, &receiver).await?.ok_or(Problem::NoReceiver(K::NOUN))?;
        let owner = [(receiver.channel.as_str(), receiver.id.as_str())];
        let backlog = queue::backlogs(&mut connection, &owner, COUNTED).await?.pop().unwrap_or_default();
        let mut inputs = K::inputs(receiver.url.as_deref(), Some(&details));
        if receiver.url.is_some() {
            let label = "If the URL changes, send its pending and failed deliveries to the new one";
            let is_safe = !has_former_customer_backlog(&mut connection, &receiver).await?;
            let warning = "Some were recorded for an earlier customer, and the current one would get them.";
            inputs.insert(1, Input::check("redirect", label, is_safe).hint(if is_safe { "" } else { warning }));
        }
        let unfinished = [backlog.pending.to_string(), backlog.failed.to_string()];
        Ok(Self { receiver: Some(receiver), inputs, unfinished })
    }

    fn page<K: Editable>(&self, typed: Option<&Typed<'_>>, mistake: Option<&Mistake>) -> (String, Value) {
        let receiver = self.receiver.as_ref();
        let title = receiver.map_or_else(|| format!("New {}", K::NOUN), |receiver| format!("Edit {}", receiver.name));
        let page = json!({
            "noun": K::NOUN,
            "owner": receiver.map(|receiver| &receiver.id),
            "name": receiver.map(|receiver| &receiver.name),
            "back": receiver.map_or_else(|| "/receivers".to_owned(), |receiver| page_path(receiver, &[])),
            "form": form::shown(&self.inputs, typed, mistake),
            "pending": self.unfinished[0],
            "failed": self.unfinished[1],
            "removal": K::REMOVAL,
        });
        (title, page)
    }
}

/// The form shows the whole URL, so viewers do not get it.
async fn show<K: Editable>(visit: Visit) -> Response {
    if !visit.acts() {
        return visit.problem(&Problem::OnlyLooks);
    }
    match Form::read::<K>(&visit, &visit.query).await.map(|form| form.page::<K>(None, None)) {
        Ok((title, page)) => visit.answer("edit", &title, Ok(page)),
        Err(problem) => visit.problem(&problem),
    }
}

async fn save<K: Editable>(acting: Acting) -> Response {
    let visit = &acting.visit;
    let form = match Form::read::<K>(visit, &acting.form).await {
        Ok(form) => form,
        Err(problem) => return visit.problem(&problem),
    };
    let typed = Typed { form: &acting.form, is_new: form.receiver.is_none() };
    let mut retries = LockRetries::default();
    let (receiver, changed) = loop {
        match write::<K>(&acting, &form, &typed).await {
            Ok(saved) => break saved,
            Err(Unsaved::Receiver(ReceiverError::Database(error)))
                if is_lock_or_idle_timeout(&error) && retries.wait().await => {}
            Err(unsaved) => {
                let (status, mistake) = unsaved.explained();
                let (title, page) = form.page::<K>(Some(&typed), Some(&mistake));
                return visit.render(status, "edit", &title, &page);
            }
        }
    };
    if typed.is_new {
        return K::added(visit, &receiver).await;
    }
    let done = changed.map_or("unchanged", |changed| if changed.redirected > 0 { "redirected" } else { "saved" });
    let mut tested = None;
    if acting.form.get("act") == Some("test") {
        match test_message::send(&acting, &K::default(), &receiver).await {
            Ok(delivery) => tested = Some(delivery.to_string()),
            Err(problem) => return visit.problem(&Problem::NotTested(problem.in_short())),
        }
    }
    let fields: Vec<_> = [("done", done)].into_iter().chain(tested.as_deref().map(|id| ("tested", id))).collect();
    visit.redirect(Ok(page_path(&receiver, &fields)))
}

/// Adds or changes the receiver in one transaction, and returns it as it is afterwards. Returns no effects if nothing differs.
async fn write<K: Editable>(
    acting: &Acting,
    form: &Form,
    typed: &Typed<'_>,
) -> Result<(Receiver, Option<Changed>), Unsaved> {
    let (kind, admin, by) = (K::default(), &acting.visit.admin, acting.by());
    typed.check_required(&form.inputs)?;
    let url = typed.text("url").filter(|url| !url.is_empty());
    let url = url.map(|url| Destination::parse_with(&url, &admin.0.policy)).transpose();
    let url = url.map_err(|error| Mistake::at("url", error))?.map(|url| url.as_str().to_owned());
    let settings = K::settings(typed, admin)?;
    let mut connection = admin.0.pool.acquire().await?;
    let mut transaction = connection.begin_with(BEGIN_SQL).await?;
    let (id, changed) = match &form.receiver {
        None => {
            if let Some((input, why)) = kind.duplicate(&mut transaction, url.as_deref(), &settings).await? {
                return Err(Mistake::at(input, why).into());
            }
            (receivers::add(&kind, &mut transaction, url.as_deref(), &settings, &admin.0.policy, by).await?, None)
        }
        Some(receiver) if form.inputs.iter().all(|input| !input.is_changed(typed)) => {
            return Ok((receiver.clone(), None));
        }
        Some(receiver) => {
            let redirect_waiting = url.is_some() && typed.form.get("redirect").is_some();
            let change = Change { url, redirect_waiting, settings };
            let changed = receivers::change(&kind, &mut transaction, receiver, &change, &admin.0.policy, by).await?;
            (receiver.id.clone(), Some(changed))
        }
    };
    let saved = receivers::get(&kind, &mut transaction, &id).await?;
    let saved = saved.ok_or_else(|| Mistake::new(format!("the {} was removed meanwhile", K::NOUN)))?;
    transaction.commit().await?;
    Ok((saved, changed))
}

/// Sends the deliveries that keep an earlier URL to the current one.
async fn redirect<K: Editable>(acting: Acting) -> Response {
    let redirect = || async {
        let mut connection = acting.visit.connection().await?;
        let mut transaction = connection.begin_with(BEGIN_SQL).await?;
        let receiver = named::<K>(&mut transaction, &acting.form).await?.ok_or(Problem::NoReceiver(K::NOUN))?;
        let (change, policy) = (Change { redirect_waiting: true, ..Change::default() }, &acting.visit.admin.0.policy);
        receivers::change(&K::default(), &mut transaction, &receiver, &change, policy, acting.by()).await?;
        transaction.commit().await?;
        Ok(page_path(&receiver, &[("done", "redirected")]))
    };
    acting.visit.redirect(despite_locks(redirect).await)
}

async fn remove<K: Editable>(acting: Acting) -> Response {
    let remove = || async {
        let mut connection = acting.visit.connection().await?;
        let receiver = named::<K>(&mut connection, &acting.form).await?.ok_or(Problem::NoReceiver(K::NOUN))?;
        receivers::cancel_excess_backlog(&mut connection, &receiver, Reason::ReceiverRemoved).await?;
        let mut transaction = connection.begin_with(BEGIN_SQL).await?;
        receivers::remove(&K::default(), &mut transaction, &receiver, acting.by()).await?;
        transaction.commit().await?;
        Ok("/receivers?done=removed".to_owned())
    };
    acting.visit.redirect(despite_locks(remove).await)
}
