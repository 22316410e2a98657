//! Generated from the manual by scripts/manual/copy-examples.py. Edit the page, and run the script.

// docs/existing-provider.md
pub mod add_client {
use postrider::channels::logout::{ClientSettings, Clients};
use postrider::keys::signing::SigningAlgorithm;
use postrider::receivers::{self, ReceiverError};
use postrider::{Logout, Postrider, SendError, queue::Operator};
use sqlx::PgConnection;

pub async fn add_client(
    post: &Postrider,
    tx: &mut PgConnection,
    uri: &str,
    by: &Operator,
) -> Result<(), ReceiverError> {
    let mut settings = ClientSettings::default();
    settings.id = Some("shop".into());
    settings.algorithm = Some(SigningAlgorithm::Es256); // that of its ID tokens
    receivers::add(&Clients, tx, Some(uri), &settings, &post.address_policy(), by).await?;
    Ok(())
}

pub async fn log_out(post: &Postrider, tx: &mut PgConnection, user: i64, sid: &str) -> Result<(), SendError> {
    post.send(tx, Logout::registered_clients().subject(user).session(sid)).await?;
    Ok(())
}
}

// docs/mail.md
pub mod welcome {
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;

pub async fn welcome(post: &Postrider, tx: &mut PgConnection, user: i64, to: &str) -> Result<(), SendError> {
    let mail = Mail::new("Welcome", "Hello, Ada.")
        .with_html("<p>Hello, Ada.</p>")
        .with_reply_to("help@idp.example")
        .about(user.to_string())
        .to(to);
    post.send(tx, mail).await?;
    Ok(())
}
}

// docs/mail.md
pub mod send_code {
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;
use std::time::Duration;

pub async fn send_code(post: &Postrider, tx: &mut PgConnection, to: &str, code: &str) -> Result<(), SendError> {
    let mail = Mail::new("Your code", format!("It is {code}.")).to(to);
    post.send(tx, mail.with_max_age(Duration::from_secs(600)).replacing("sign-in code")).await?;
    Ok(())
}
}

// docs/mail.md
pub mod remind {
use postrider::send::DeliveryId;
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;
use std::time::Duration;

pub async fn remind(post: &Postrider, tx: &mut PgConnection, to: &str) -> Result<DeliveryId, SendError> {
    let mail = Mail::new("Finish signing up", "One step is left.").after(Duration::from_secs(3600)).to(to);
    Ok(post.send(tx, mail).await?[0])
}
}

// docs/mail.md
pub mod send_invoice {
use postrider::{Attachment, Mail, Postrider, SendError};
use sqlx::PgConnection;

pub async fn send_invoice(post: &Postrider, tx: &mut PgConnection, to: &str, pdf: &[u8]) -> Result<(), SendError> {
    let file = Attachment::new("invoice-7.pdf", "application/pdf", pdf);
    post.send(tx, Mail::new("Invoice 7", "Here is your invoice.").with_attachment(file).to(to)).await?;
    Ok(())
}
}

// docs/mail.md
pub mod send_news {
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;

pub async fn send_news(post: &Postrider, tx: &mut PgConnection, to: &str, token: &str) -> Result<(), SendError> {
    let link = format!("https://shop.example/news/leave/{token}");
    let mail = Mail::new("News", format!("We have moved.\n\nUnsubscribe: {link}"))
        .with_header("List-Unsubscribe", format!("<{link}>"))
        .with_header("List-Unsubscribe-Post", "List-Unsubscribe=One-Click");
    post.send(tx, mail.bulk().to(to)).await?;
    Ok(())
}
}

// docs/mail.md
pub mod announce {
use postrider::Postrider;
use postrider::identity::{AnnouncementDraft, draft_announcement, send_announcement};
use sqlx::PgConnection;
use std::error::Error;

pub async fn announce(post: &Postrider, tx: &mut PgConnection) -> Result<u64, Box<dyn Error>> {
    let draft = AnnouncementDraft { subject: "News", text: "We have moved.", essential: false, created_by: "shop" };
    let id = draft_announcement(tx, &draft).await?;
    Ok(send_announcement(tx, &post.recorder(), id, &mut |_progress| ()).await?.deliveries())
}
}

// docs/off-boarding.md
pub mod off_board {
use sqlx::PgConnection;

pub async fn off_board(tx: &mut PgConnection, id: &str, name: &str, address: &str) -> sqlx::Result<()> {
    let disable = sqlx::query("select postrider.put_account($1, $2, $3, active => false)");
    disable.bind(id).bind(name).bind(address).execute(&mut *tx).await?;
    for call in [
        "select postrider.remove_member('acme', $1)",
        "select postrider.log_out($1)",
        "select postrider.tell_streams('account-disabled', $1)",
    ] {
        sqlx::query(call).bind(id).execute(&mut *tx).await?;
    }
    Ok(())
}
}

// docs/operations.md
pub mod hold_mail {
use postrider::channels::{Announcement, Email, owners_meant};
use postrider::queue::{self, Operator};
use sqlx::PgConnection;

pub async fn hold_mail(tx: &mut PgConnection, account: &str, address: &str, by: &Operator) -> sqlx::Result<()> {
    for channel in [Announcement::channel_name(), Email::channel_name()] {
        queue::hold(tx, &channel, address, by).await?;
        for owner in owners_meant(tx, &channel, account).await? {
            queue::hold(tx, &channel, &owner, by).await?;
        }
    }
    Ok(())
}
}

// docs/rust-tasks.md
pub mod status_of {
use postrider::queue::{self, OperateError, Operator};
use postrider::send::DeliveryId;
use sqlx::PgConnection;

pub async fn status_of(tx: &mut PgConnection, id: DeliveryId) -> sqlx::Result<Option<String>> {
    Ok(queue::get(tx, id).await?.map(|row| row.status))
}

/// Returns false if the delivery has succeeded, or was already cancelled or deleted.
pub async fn cancel(tx: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<bool, OperateError> {
    match queue::cancel(tx, id, by).await {
        Ok(()) => Ok(true),
        Err(OperateError::NotAllowed { .. } | OperateError::NotFound(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

pub async fn retry(tx: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<(), OperateError> {
    queue::retry(tx, id, by).await
}
}

// docs/rust-tasks.md
pub mod mail_of {
use postrider::channels::{Email, owners_meant};
use postrider::queue::{self, DeliveryRow, Filter};
use sqlx::PgConnection;

pub async fn mail_of(tx: &mut PgConnection, person: &str) -> sqlx::Result<Vec<DeliveryRow>> {
    let mut rows = Vec::new();
    for owner in owners_meant(tx, &Email::channel_name(), person).await? {
        let filter = Filter { channel: Some(Email::channel_name()), owner: Some(owner), ..Filter::default() };
        rows.extend(queue::search(tx, &filter, 50).await?.rows);
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.created_at));
    Ok(rows)
}
}

// docs/rust-tasks.md
pub mod erase {
use sqlx::PgConnection;

pub async fn erase(tx: &mut PgConnection, user: i64, address: &str) -> sqlx::Result<i64> {
    let call = sqlx::query_scalar("select remaining from postrider.erase(account => $1, address => $2)");
    call.bind(user.to_string()).bind(address).fetch_one(tx).await
}
}

// docs/scim.md
pub mod add_destination {
use postrider::channels::scim::{DestinationSettings, Destinations};
use postrider::{outbound::AddressPolicy, queue::Operator, receivers};
use sqlx::PgConnection;
use std::error::Error;

pub async fn add_destination(
    tx: &mut PgConnection,
    policy: &AddressPolicy,
    by: &Operator,
) -> Result<(), Box<dyn Error>> {
    let mut settings = DestinationSettings::default();
    settings.name = Some("app".into());
    settings.authorization = Some("file:app".parse()?);
    receivers::add(&Destinations, tx, Some("https://app.example/scim/v2"), &settings, policy, by).await?;
    Ok(())
}
}

// docs/scim.md
pub mod put_user {
use sqlx::PgConnection;

pub async fn put_user(tx: &mut PgConnection, user: i64, name: &str, address: &str, active: bool) -> sqlx::Result<()> {
    let call = sqlx::query("select postrider.put_account($1, $2, $3, active => $4)");
    call.bind(user.to_string()).bind(name).bind(address).bind(active).execute(tx).await?;
    Ok(())
}
}

// docs/ssf.md
pub mod add_stream {
use postrider::channels::ssf::{StreamSettings, Streams};
use postrider::{Postrider, queue::Operator, receivers};
use sqlx::PgConnection;
use std::error::Error;

pub async fn add_stream(
    post: &Postrider,
    tx: &mut PgConnection,
    url: &str,
    by: &Operator,
) -> Result<(), Box<dyn Error>> {
    let mut settings = StreamSettings::default();
    settings.name = Some("Wiki".into());
    settings.audience = Some("https://wiki.example".into());
    settings.authorization = Some("file:wiki".parse()?);
    receivers::add(&Streams, tx, Some(url), &settings, &post.address_policy(), by).await?;
    Ok(())
}

pub async fn password_changed(tx: &mut PgConnection, user: i64) -> sqlx::Result<()> {
    let details = serde_json::json!({ "credential": "password", "change": "update", "by": "user" });
    let call = sqlx::query("select postrider.tell_streams('credential-change', $1, $2)");
    call.bind(user.to_string()).bind(details).execute(tx).await?;
    Ok(())
}
}

// docs/templates.md
pub mod invite {
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;

#[derive(serde::Serialize)]
struct Invitation<'a> {
    team: Team<'a>,
    roles: &'a [&'a str],
    address: &'a str,
    token: &'a str,
}

#[derive(serde::Serialize)]
struct Team<'a> {
    name: &'a str,
}

pub async fn invite(post: &Postrider, tx: &mut PgConnection, address: &str, token: &str) -> Result<(), SendError> {
    let fields = Invitation { team: Team { name: "Talmühle" }, roles: &[], address, token };
    post.send(tx, Mail::template_from("invitation", &fields)?.in_language("de-CH").to(address)).await?;
    Ok(())
}
}

// docs/templates.md
pub mod notify_of_sign_in {
use postrider::{Mail, Postrider, SendError};
use sqlx::PgConnection;

pub async fn notify_of_sign_in(post: &Postrider, tx: &mut PgConnection, to: &str) -> Result<(), SendError> {
    let fields = serde_json::json!({ "handle": "ada", "device": "Firefox", "page": "https://idp.example/account" });
    post.send(tx, Mail::template_from("new_sign_in", &fields)?.to(to)).await?;
    Ok(())
}
}

// docs/testing.md
pub mod the_link_arrives {
use postrider::host::testing::all_mail_sent;
use postrider::local::mailbox::Mailbox;
use postrider::{Mail, Postrider, Settings};
use sqlx::PgPool;
use std::error::Error;

pub async fn the_link_arrives(pool: PgPool) -> Result<(), Box<dyn Error>> {
    let relay = Mailbox::start(None).await?;
    let mut settings = Settings::default();
    settings.mail_from = Some("no-reply@shop.example".into());
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    let post = Postrider::builder(settings).database_of(&pool).start().await?;

    // Your code sends and commits.
    let mut transaction = pool.begin().await?;
    let text = "Open https://shop.example/confirm?token=Zq71.";
    post.send(&mut transaction, Mail::new("Confirm your address", text).to("ada@example.com")).await?;
    transaction.commit().await?;

    all_mail_sent(&post.subsystem()).await?;
    let mail = &relay.received_by("ada@example.com")[0];
    assert_eq!(mail.subject().unwrap(), "Confirm your address");
    assert_eq!(mail.links(), ["https://shop.example/confirm?token=Zq71"]);
    post.shut_down().await;
    Ok(())
}
}

// docs/testing.md
pub mod assert_no_mail {
use postrider::host::testing::Expected;
use sqlx::PgConnection;

pub async fn assert_no_mail(tx: &mut PgConnection) -> sqlx::Result<()> {
    assert_eq!(Expected::in_channel("email").count(tx).await?, 0);
    Ok(())
}
}

// docs/webhooks.md
pub mod send_paid {
use postrider::{Postrider, WebhookEvent};
use sqlx::PgConnection;
use std::error::Error;

#[derive(serde::Serialize)]
struct Paid {
    invoice: i64,
}

pub async fn send_paid(post: &Postrider, tx: &mut PgConnection, customer: &str) -> Result<(), Box<dyn Error>> {
    let data = serde_json::to_value(Paid { invoice: 7 })?;
    post.send(tx, WebhookEvent::new(customer, "invoice.paid", &data).with_reference("invoice 7")).await?;
    Ok(())
}
}

// docs/webhooks.md
pub mod list_endpoints {
use axum::extract::{Path, State};
use axum::{Extension, Json, Router, http::StatusCode, routing};
use postrider::channels::webhook::{EndpointId, EndpointSettings};
use postrider::{Customer, CustomerError, Postrider, queue::Operator};
use serde_json::{Value, json};

/// Your authentication leaves this in each request.
#[derive(Clone)]
pub struct Session {
    pub customer: String,
    pub user: Operator,
}

#[derive(serde::Deserialize)]
pub struct NewEndpoint {
    url: String,
    event_types: Option<Vec<String>>,
}

type Reply<T> = Result<T, (StatusCode, String)>;

pub fn routes(post: Postrider) -> Router {
    Router::new()
        .route("/endpoints", routing::get(list_endpoints).post(add_endpoint))
        .route("/endpoints/{id}/secret", routing::get(show_secret))
        .route("/endpoints/{id}", routing::delete(remove_endpoint))
        .with_state(post)
}

pub async fn list_endpoints(State(post): State<Postrider>, session: Extension<Session>) -> Reply<Json<Value>> {
    let endpoints = customer(&post, &session)?.list().await.map_err(to_reply)?;
    let rows = endpoints.into_iter().map(|listed| {
        let endpoint = listed.details.endpoint;
        json!({ "id": endpoint.id, "url": endpoint.url, "hold": listed.hold_kind })
    });
    Ok(Json(rows.collect()))
}

async fn add_endpoint(State(post): State<Postrider>, session: Extension<Session>, Json(new): Json<NewEndpoint>) -> Reply<String> {
    let mut settings = EndpointSettings::default();
    settings.event_types = new.event_types; // such as `invoice.*`; `None` means all
    Ok(customer(&post, &session)?.add(&new.url, settings).await.map_err(to_reply)?.to_string())
}

/// Returns the `whsec_…` secret with which the customer verifies each message.
async fn show_secret(State(post): State<Postrider>, session: Extension<Session>, Path(id): Path<EndpointId>) -> Reply<String> {
    Ok(customer(&post, &session)?.secret(id).await.map_err(to_reply)?.to_text())
}

async fn remove_endpoint(State(post): State<Postrider>, session: Extension<Session>, Path(id): Path<EndpointId>) -> Reply<()> {
    customer(&post, &session)?.remove(id).await.map_err(to_reply)
}

fn customer(post: &Postrider, session: &Session) -> Reply<Customer> {
    post.customer(&session.customer, &session.user).map_err(to_reply)
}

fn to_reply(error: CustomerError) -> (StatusCode, String) {
    let status = match &error {
        CustomerError::NotFound => StatusCode::NOT_FOUND, // also for another customer's id
        CustomerError::Forbidden(_) => StatusCode::FORBIDDEN,
        CustomerError::Conflict(_) => StatusCode::CONFLICT,
        CustomerError::Invalid(_) => StatusCode::UNPROCESSABLE_ENTITY,
        CustomerError::Busy => StatusCode::SERVICE_UNAVAILABLE,
        other => {
            eprintln!("{other:?}");
            StatusCode::INTERNAL_SERVER_ERROR
        }
    };
    (status, error.to_string())
}
}

// docs/webhooks.md
pub mod manage_endpoint {
use postrider::channels::webhook::{EndpointId, EndpointSettings};
use postrider::queue::Period;
use postrider::receivers::{Change, Tested};
use postrider::{Customer, CustomerError};

pub async fn manage_endpoint(customer: &Customer, id: EndpointId, new_url: &str) -> Result<String, CustomerError> {
    // Pause it. Its messages wait.
    customer.hold(id).await?;

    // Change its URL, also for the messages that wait. A setting that is `None` stays, so name `*` for all event types.
    let mut change = Change::<EndpointSettings>::default();
    change.url = Some(new_url.into());
    change.settings.description = Some("billing".into());
    customer.change(id, change).await?;

    // Send a test message, which passes the hold, and wait for the answer.
    match customer.test(id).await? {
        Tested::Accepted => println!("It works."),
        Tested::NotAccepted { error, meaning } => println!("It failed: {}", meaning.unwrap_or(error)),
        Tested::NotSent => println!("The test message still waits."),
    }

    // Resume it. This also ends an automatic hold, such as that after a 410.
    customer.release(id).await?;

    // Send all its failed messages again, and count them.
    customer.replay(id, Period::default()).await?;

    // Rotate its secret.
    Ok(customer.rotate(id).await?.to_text())
}
}

// docs/webhooks.md
pub mod deliveries_of {
use postrider::channels::webhook::EndpointId;
use postrider::queue::{DeliveryRow, Filter};
use postrider::{Customer, CustomerError, send::DeliveryId};

pub async fn deliveries_of(customer: &Customer, id: EndpointId) -> Result<Vec<DeliveryRow>, CustomerError> {
    let filter = Filter { owner: Some(id.to_string()), ..Filter::default() };
    Ok(customer.deliveries(&filter, None, 50).await?.rows)
}

/// `id` is the `id` of a row.
pub async fn resend(customer: &Customer, id: uuid::Uuid) -> Result<DeliveryId, CustomerError> {
    customer.resend(DeliveryId::from_uuid(id)).await
}
}

// docs/webhooks.md
pub mod suspend {
use postrider::channels::Webhook;
use postrider::queue::{self, Operator};
use sqlx::PgConnection;

pub async fn suspend(tx: &mut PgConnection, customer: &str, by: &Operator) -> sqlx::Result<bool> {
    queue::hold(tx, &Webhook::channel_name(), customer, by).await
}

pub async fn reinstate(tx: &mut PgConnection, customer: &str, by: &Operator) -> sqlx::Result<bool> {
    queue::release(tx, &Webhook::channel_name(), customer, by).await
}
}
