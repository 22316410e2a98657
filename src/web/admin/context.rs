//! Identifies the visitor of each request and checks that changes come from the page itself.

use std::sync::OnceLock;

use axum::extract::{FromRequest, FromRequestParts, NestedPath, RawForm, Request};
use axum::http::header::{COOKIE, HOST, ORIGIN, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use postrider_actors::ChannelName;
use serde_json::Value;
use sqlx::Postgres;
use sqlx::pool::PoolConnection;
use uuid::Uuid;

use super::fields::FormFields;
use super::mask::mask_sensitive;
use super::problem::PageError;
use super::{Admin, Role, Visitor};
use crate::model::boxed::BoxFuture;
use crate::queue::{HeldChannel, Operator, channels_with_rows, held_channels};

/// The cookie with the token that every form must repeat.
const CSRF_COOKIE: &str = "postrider_admin_token";
const SHOW_ADDRESSES_PARAMS: [(&str, &str); 1] = [("addresses", "shown")];

/// A request with its visitor and the path that the page is mounted at.
#[derive(Clone)]
pub(super) struct RequestContext {
    pub(super) admin: Admin,
    pub(super) visitor: Visitor,
    /// The start of every path on the page.
    pub(super) base: String,
    pub(super) query: FormFields,
    pub(super) csrf_token: String,
    is_new_token: bool,
    /// The end of the token's cookie.
    secure_attribute: &'static str,
    /// For the frame of the page. The first connection of the request reads them.
    pub(super) held_channels: OnceLock<Vec<HeldChannel>>,
}

/// A form that came from the page itself, sent by a visitor who can change things.
#[derive(Clone)]
pub(super) struct ActionRequest {
    pub(super) context: RequestContext,
    pub(super) form: FormFields,
}

impl FromRequestParts<Admin> for RequestContext {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, admin: &Admin) -> Result<Self, Response> {
        let nested: Result<NestedPath, _> = NestedPath::from_request_parts(parts, admin).await;
        let base = nested.map(|path| path.as_str().trim_end_matches('/').to_owned()).unwrap_or_default();
        let Some(visitor) = admin.0.authenticate(parts) else {
            return Err(super::problem::unauthenticated_page(admin, &base, &parts.method));
        };
        let known = cookie(&parts.headers, CSRF_COOKIE).filter(|token| token.len() == 32);
        let is_new_token = known.is_none();
        let csrf_token = known.map_or_else(|| Uuid::new_v4().simple().to_string(), str::to_owned);
        let query = FormFields::parse(parts.uri.query().unwrap_or_default().as_bytes());
        Ok(Self {
            admin: admin.clone(),
            visitor,
            base,
            query,
            csrf_token,
            is_new_token,
            secure_attribute: secure_attribute(&parts.headers),
            held_channels: OnceLock::new(),
        })
    }
}

impl FromRequestParts<Admin> for ActionRequest {
    type Rejection = StatusCode;

    /// Takes the request that [`carry_out_once`](super::once::carry_out_once) has read.
    async fn from_request_parts(parts: &mut Parts, _: &Admin) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::METHOD_NOT_ALLOWED)
    }
}

impl ActionRequest {
    /// Reads the form, or returns the response that refuses it.
    pub(super) async fn read(request: Request, admin: &Admin) -> Result<Self, Response> {
        let (mut parts, body) = request.into_parts();
        let context = RequestContext::from_request_parts(&mut parts, admin).await?;
        if !context.can_write() {
            return Err(context.error_page(&PageError::ViewerRole));
        }
        let same_origin = is_same_origin(&parts.headers);
        let form = RawForm::from_request(Request::from_parts(parts, body), admin).await;
        let form = form.map(|RawForm(body)| FormFields::parse(&body)).map_err(IntoResponse::into_response)?;
        if context.is_new_token || !same_origin || form.get("token") != Some(&context.csrf_token) {
            return Err(context.error_page(&PageError::CsrfCheckFailed));
        }
        Ok(Self { context, form })
    }

    pub(super) fn operator(&self) -> &Operator {
        &self.context.visitor.operator
    }
}

pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let pairs = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok()).flat_map(|all| all.split(';'));
    pairs.filter_map(|pair| pair.trim().split_once('=')).find(|(known, _)| *known == name).map(|(_, value)| value)
}

/// The attribute that keeps a cookie off plain HTTP, if a proxy has received the request over TLS. Each further proxy
/// may append its own protocol, so the first one is the browser's.
pub(super) fn secure_attribute(headers: &HeaderMap) -> &'static str {
    let protocols = headers.get("x-forwarded-proto").and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_tls = protocols.split(',').next().is_some_and(|first| first.trim().eq_ignore_ascii_case("https"));
    if is_tls { "; Secure" } else { "" }
}

/// Checks the headers that browsers use to name the origin of a request. A request without them passes, so
/// callers also require a form token, a password or the session cookie.
pub(super) fn is_same_origin(headers: &HeaderMap) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    let Some(origin) = headers.get(ORIGIN) else { return true };
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let from = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, host)| host);
    from.is_some() && from == host
}

impl RequestContext {
    pub(super) fn connection(&self) -> BoxFuture<'_, Result<PoolConnection<Postgres>, PageError>> {
        Box::pin(async {
            let mut connection = self.admin.0.pool.acquire().await?;
            if self.held_channels.get().is_none() {
                let held = held_channels(&mut connection).await?;
                self.held_channels.get_or_init(|| held);
            }
            Ok(connection)
        })
    }

    /// Returns whether the visitor may change things.
    pub(super) fn can_write(&self) -> bool {
        self.visitor.role == Role::Operator
    }

    /// Returns whether addresses are shown. Only operators can ask for them.
    pub(super) fn shows_addresses(&self) -> bool {
        self.can_write() && self.query.get("addresses") == Some("shown")
    }

    /// The part of a query that keeps addresses as they are shown now.
    pub(super) fn masking_params(&self) -> &'static [(&'static str, &'static str)] {
        if self.shows_addresses() { &SHOW_ADDRESSES_PARAMS } else { &[] }
    }

    /// The part of a query that shows addresses if they are masked now, and masks them otherwise.
    pub(super) fn toggled_masking_params(&self) -> &'static [(&'static str, &'static str)] {
        if self.shows_addresses() { &[] } else { &SHOW_ADDRESSES_PARAMS }
    }

    pub(super) fn mask(&self, text: &str) -> String {
        if self.shows_addresses() { text.to_owned() } else { mask_sensitive(text) }
    }

    /// Returns every channel that has deliveries or a policy.
    pub(super) async fn channels(&self, connection: &mut sqlx::PgConnection) -> Result<Vec<String>, PageError> {
        let mut channels = channels_with_rows(connection).await?;
        channels.extend(self.admin.0.policies().iter().map(|policy| policy.name.to_string()));
        channels.sort_unstable();
        channels.dedup();
        Ok(channels)
    }

    /// Refuses a channel that does not exist, because its name is probably mistyped.
    pub(super) async fn require_channel(
        &self,
        connection: &mut sqlx::PgConnection,
        name: Option<ChannelName>,
    ) -> Result<ChannelName, PageError> {
        let known = self.channels(connection).await?;
        name.filter(|name| known.iter().any(|channel| channel == name.as_str()))
            .ok_or(PageError::MalformedField("channel"))
    }

    /// Returns the rendered page, or the page of the problem that prevented it.
    pub(super) fn respond(&self, template: &str, title: &str, page: Result<Value, PageError>) -> Response {
        match page {
            Ok(page) => self.with_csrf_cookie(self.render(StatusCode::OK, template, title, &page)),
            Err(error) => self.error_page(&error),
        }
    }

    /// Redirects the browser with a GET to another path of the page, or shows the problem.
    pub(super) fn redirect(&self, to: Result<String, PageError>) -> Response {
        match to {
            Ok(path) => Redirect::to(&format!("{}{path}", self.base)).into_response(),
            Err(error) => self.error_page(&error),
        }
    }

    fn with_csrf_cookie(&self, mut response: Response) -> Response {
        if self.is_new_token {
            let path = if self.base.is_empty() { "/" } else { &self.base };
            let cookie = format!(
                "{CSRF_COOKIE}={}; Path={path}; SameSite=Strict; HttpOnly{}",
                self.csrf_token, self.secure_attribute
            );
            if let Ok(cookie) = HeaderValue::try_from(cookie) {
                response.headers_mut().append(SET_COOKIE, cookie);
            }
        }
        response
    }
}
