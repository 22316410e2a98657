//! Adds, changes and removes receivers, through the functions that the API and the command line use. A file for each
//! kind only converts between its settings and the inputs of the form.
//!
//! Each transaction waits only briefly for a lock and then starts over, so that no host waits long for the locks that
//! it has.

mod client;
mod destination;
mod endpoint;
mod form;
pub(super) mod secret;
mod stream;

use async_trait::async_trait;
use axum::Router;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use postrider_actors::Reason;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use self::form::{Input, SubmittedForm, ValidationError};
use super::Admin;
use super::context::{ActionRequest, RequestContext};
use super::fields::FormFields;
use super::once::FormResult;
use super::problem::{PageError, describe_receiver_error, retry_on_lock_timeout};
use super::receiver::{edit_path, page_path};
use super::test_message;
use crate::channels::logout::Clients;
use crate::channels::scim::Destinations;
use crate::channels::ssf::Streams;
use crate::channels::webhook::Endpoints;
use crate::outbound::Destination;
use crate::queue;
use crate::receivers::third_party::{BEGIN_SQL, LockRetries, is_lock_or_idle_timeout};
use crate::receivers::{self, Change, Changed, Receiver, ReceiverError, ReceiverKind};

/// The count of unfinished deliveries stops at this number.
const MAX_BACKLOG_COUNT: u32 = 10_000;

pub(super) fn routes() -> Router<Admin> {
    fn routes_for<K: EditableReceiver>() -> Router<Admin> {
        let path = format!("/receivers/{}", K::NOUN);
        Router::new()
            .route(&path, get(show_form::<K>).post(handle_save::<K>))
            .route(&format!("{path}/redirect"), post(redirect_backlog::<K>))
            .route(&format!("{path}/remove"), post(remove_receiver::<K>))
    }
    let all = routes_for::<Endpoints>()
        .merge(routes_for::<Clients>())
        .merge(routes_for::<Streams>())
        .merge(routes_for::<Destinations>());
    all.route("/receivers/endpoint/rotate", get(secret::leave_page).post(secret::handle_rotate))
}

/// A kind of receiver that has a form.
#[async_trait]
trait EditableReceiver: ReceiverKind<Settings: Send> + Default + 'static {
    /// The inputs for a receiver with these details, or for a new one. The input `url` holds its URL.
    fn form_inputs(url: Option<&str>, details: Option<&Self::Details>) -> Vec<Input>;

    /// The settings that the operator changed.
    fn parse_settings(submitted: &SubmittedForm<'_>, admin: &Admin) -> Result<Self::Settings, ValidationError>;

    /// This may read all receivers first, which suits a kind that has few.
    async fn read_details(
        connection: &mut PgConnection,
        receiver: &Receiver,
    ) -> Result<Option<Self::Details>, sqlx::Error> {
        let all = Self::default().details(connection, Some(&receiver.name)).await?;
        Ok(all.into_iter().find(|(id, _)| *id == receiver.id).map(|(_, details)| details))
    }

    fn added_result(receiver: &Receiver) -> FormResult {
        FormResult::Page(page_path(receiver, &[("done", "added")]))
    }
}

enum SaveError {
    /// The operator can correct the form, or send it again later.
    Validation(ValidationError),
    Receiver(ReceiverError),
}

impl From<ValidationError> for SaveError {
    fn from(invalid: ValidationError) -> Self {
        Self::Validation(invalid)
    }
}

impl<E: Into<ReceiverError>> From<E> for SaveError {
    fn from(error: E) -> Self {
        Self::Receiver(error.into())
    }
}

impl SaveError {
    /// The text for the form, and the database's problem if that is the cause.
    fn describe(self) -> (ValidationError, Option<PageError>) {
        let invalid = match self {
            Self::Validation(invalid) => invalid,
            Self::Receiver(ReceiverError::Missing(input)) => ValidationError::missing(input),
            Self::Receiver(ReceiverError::Invalid { setting, why }) => ValidationError::for_input(setting, why),
            Self::Receiver(error @ ReceiverError::WouldRedirect(_)) => {
                ValidationError::for_input("redirect", format!("{error}. Check this box, or wait until they are sent"))
            }
            Self::Receiver(error @ ReceiverError::Unconfirmed(change)) => ValidationError::unconfirmed(change, error),
            Self::Receiver(ReceiverError::Database(error)) => {
                let problem = PageError::from(error);
                problem.log();
                return (ValidationError::new(problem.summary()), Some(problem));
            }
            Self::Receiver(error) => ValidationError::new(describe_receiver_error(&error)),
        };
        (invalid, None)
    }
}

/// The receiver that the field `owner` names; `None` if there is no such field.
async fn find_receiver<K: EditableReceiver>(
    connection: &mut PgConnection,
    fields: &FormFields,
) -> Result<Option<Receiver>, PageError> {
    let Some(id) = fields.get("owner") else { return Ok(None) };
    receivers::get(&K::default(), connection, id).await?.ok_or(PageError::NoReceiver(K::NOUN)).map(Some)
}

/// A form with the receiver that it changes, or without one to add a receiver.
struct ReceiverForm {
    receiver: Option<Receiver>,
    inputs: Vec<Input>,
    /// The numbers of its pending and of its failed deliveries.
    backlog_counts: [String; 2],
}

impl ReceiverForm {
    async fn load<K: EditableReceiver>(context: &RequestContext, fields: &FormFields) -> Result<Self, PageError> {
        let mut connection = context.connection().await?;
        let Some(receiver) = find_receiver::<K>(&mut connection, fields).await? else {
            return Ok(Self { receiver: None, inputs: K::form_inputs(None, None), backlog_counts: Default::default() });
        };
        let details = K::read_details(&mut connection, &receiver).await?.ok_or(PageError::NoReceiver(K::NOUN))?;
        let owner = [(receiver.channel.as_str(), receiver.id.as_str())];
        let backlog = queue::backlogs(&mut connection, &owner, MAX_BACKLOG_COUNT).await?.pop().unwrap_or_default();
        let mut inputs = K::form_inputs(receiver.url.as_deref(), Some(&details));
        if receiver.url.is_some() {
            let label = "If the URL changes, send its pending and failed deliveries to the new one";
            inputs.insert(1, Input::checkbox("redirect", label, true));
        }
        let unfinished = [backlog.pending.to_string(), backlog.failed.to_string()];
        Ok(Self { receiver: Some(receiver), inputs, backlog_counts: unfinished })
    }

    fn build_page<K: EditableReceiver>(
        &self,
        submitted: Option<&SubmittedForm<'_>>,
        invalid: Option<&ValidationError>,
    ) -> (String, Value) {
        let receiver = self.receiver.as_ref();
        let title = receiver.map_or_else(|| format!("New {}", K::NOUN), |receiver| format!("Edit {}", receiver.name));
        let page = json!({
            "noun": K::NOUN,
            // A refused form stays at this address, which must lead back to the same receiver.
            "action": receiver
                .and_then(|receiver| edit_path(receiver.channel.as_str(), &receiver.id))
                .unwrap_or_else(|| format!("/receivers/{}", K::NOUN)),
            "owner": receiver.map(|receiver| &receiver.id),
            "name": receiver.map(|receiver| &receiver.name),
            "back": receiver.map_or_else(|| "/receivers".to_owned(), |receiver| page_path(receiver, &[])),
            "form": form::form_view(&self.inputs, submitted, invalid),
            "pending": self.backlog_counts[0],
            "failed": self.backlog_counts[1],
            "removal": K::REMOVAL,
        });
        (title, page)
    }
}

/// The form shows the whole URL, so viewers do not get it.
async fn show_form<K: EditableReceiver>(context: RequestContext) -> Response {
    if !context.can_write() {
        return context.error_page(&PageError::ViewerRole);
    }
    match ReceiverForm::load::<K>(&context, &context.query).await.map(|form| form.build_page::<K>(None, None)) {
        Ok((title, page)) => context.respond("edit", &title, Ok(page)),
        Err(problem) => context.error_page(&problem),
    }
}

async fn handle_save<K: EditableReceiver>(request: ActionRequest) -> Response {
    let context = &request.context;
    let form = match ReceiverForm::load::<K>(context, &request.form).await {
        Ok(form) => form,
        Err(problem) => return context.error_page(&problem),
    };
    let submitted = SubmittedForm { form: &request.form, is_new: form.receiver.is_none() };

    let mut retries = LockRetries::default();
    let (receiver, changed) = loop {
        match save_receiver::<K>(&request, &form, &submitted).await {
            Ok(saved) => break saved,
            Err(SaveError::Receiver(ReceiverError::Database(error)))
                if is_lock_or_idle_timeout(&error) && retries.wait().await => {}
            Err(error) => {
                let (invalid, problem) = error.describe();
                let (title, page) = form.build_page::<K>(Some(&submitted), Some(&invalid));
                let render = |status| context.render(status, "edit", &title, &page);
                return match problem {
                    Some(problem) => problem.mark_response(render(problem.status())),
                    None => render(StatusCode::UNPROCESSABLE_ENTITY),
                };
            }
        }
    };

    if submitted.is_new {
        return K::added_result(&receiver).into_response();
    }
    let done = changed.map_or("unchanged", |changed| if changed.redirected > 0 { "redirected" } else { "saved" });

    let mut test_delivery_id = None;
    if request.form.get("act") == Some("test") {
        match test_message::send(&request, &K::default(), &receiver).await {
            Ok(delivery) => test_delivery_id = Some(delivery.to_string()),
            Err(problem) => return FormResult::NotTested(problem.summary()).into_response(),
        }
    }

    let fields: Vec<_> =
        [("done", done)].into_iter().chain(test_delivery_id.as_deref().map(|id| ("tested", id))).collect();
    request.finish(Ok(page_path(&receiver, &fields)))
}

/// Adds or changes the receiver in one transaction, and returns it as it is afterwards. The `Changed` is `None` if
/// the receiver is new or nothing differs.
async fn save_receiver<K: EditableReceiver>(
    request: &ActionRequest,
    form: &ReceiverForm,
    submitted: &SubmittedForm<'_>,
) -> Result<(Receiver, Option<Changed>), SaveError> {
    let kind = K::default();
    let admin = &request.context.admin;
    let by = request.operator();

    submitted.check_required(&form.inputs)?;
    let url = submitted.changed_text("url").filter(|url| !url.is_empty());
    let url = url.map(|url| Destination::parse_with(&url, &admin.0.policy)).transpose();
    let url = url.map_err(|error| ValidationError::for_input("url", error))?.map(|url| url.as_str().to_owned());
    let settings = K::parse_settings(submitted, admin)?;

    let mut connection = admin.0.pool.acquire().await?;
    let mut transaction = connection.begin_with(BEGIN_SQL).await?;
    if form.receiver.is_none()
        && let Some((input, why)) = kind.duplicate(&mut transaction, &settings).await?
    {
        return Err(ValidationError::for_input(input, why).into());
    }

    let (id, changed) = match &form.receiver {
        None => (receivers::add(&kind, &mut transaction, url.as_deref(), &settings, &admin.0.policy, by).await?, None),
        Some(receiver) if form.inputs.iter().all(|input| !input.is_changed(submitted)) => {
            return Ok((receiver.clone(), None));
        }
        Some(receiver) => {
            let redirect_waiting = url.is_some() && submitted.form.get("redirect").is_some();
            let change = Change { url, redirect_waiting, keep_waiting: !redirect_waiting, settings };
            let changed = receivers::change(&kind, &mut transaction, receiver, &change, &admin.0.policy, by).await?;
            (receiver.id.clone(), Some(changed))
        }
    };

    let saved = receivers::get(&kind, &mut transaction, &id).await?;
    let saved = saved.ok_or_else(|| ValidationError::new(format!("the {} was removed meanwhile", K::NOUN)))?;
    transaction.commit().await?;
    Ok((saved, changed))
}

/// Sends the deliveries that keep an earlier URL to the current one.
async fn redirect_backlog<K: EditableReceiver>(request: ActionRequest) -> Response {
    let redirect = || async {
        let mut connection = request.context.connection().await?;
        let mut transaction = connection.begin_with(BEGIN_SQL).await?;
        let receiver =
            find_receiver::<K>(&mut transaction, &request.form).await?.ok_or(PageError::NoReceiver(K::NOUN))?;
        let change = Change { redirect_waiting: true, ..Change::default() };
        let policy = &request.context.admin.0.policy;
        let by = request.operator();
        let changed = receivers::change(&K::default(), &mut transaction, &receiver, &change, policy, by).await?;
        transaction.commit().await?;
        Ok(page_path(&receiver, &[("done", if changed.redirected > 0 { "redirected" } else { "saved" })]))
    };
    request.finish(retry_on_lock_timeout(redirect).await)
}

async fn remove_receiver<K: EditableReceiver>(request: ActionRequest) -> Response {
    let remove = || async {
        let mut connection = request.context.connection().await?;
        let receiver =
            find_receiver::<K>(&mut connection, &request.form).await?.ok_or(PageError::NoReceiver(K::NOUN))?;
        receivers::cancel_excess_backlog(&mut connection, &receiver, Reason::ReceiverRemoved).await?;
        let mut transaction = connection.begin_with(BEGIN_SQL).await?;
        receivers::remove(&K::default(), &mut transaction, &receiver, request.operator()).await?;
        transaction.commit().await?;
        Ok("/receivers?done=removed".to_owned())
    };
    request.finish(retry_on_lock_timeout(remove).await)
}
