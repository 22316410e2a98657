//! The login of [`Admin::with_login`]: sessions in memory, bounded in time and number.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use axum::Router;
use axum::extract::{DefaultBodyLimit, NestedPath, RawForm, Request, State};
use axum::http::header::SET_COOKIE;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response_with_state};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::json;
use tracing::field::display;
use url::form_urlencoded::{Serializer, parse};
use uuid::Uuid;

use super::context::{cookie, is_same_origin, secure_attribute};
use super::login_throttle::{LoginAttempt, LoginError, LoginThrottle, TrustLevel, VerifyPasswordFn};
use super::view::render;
use super::{Admin, MAX_BODY_BYTES, Visitor, middleware};
use crate::channels::body_limit::add_limit_message;
use crate::model::mutex::IgnorePoison;

const SESSION_COOKIE: &str = "postrider_admin_session";
/// From signing in.
const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// With one more, the oldest ends.
const MAX_SESSIONS: usize = 1000;
/// Shows that a browser has signed in under a name before. It is no session.
const BROWSER_COOKIE: &str = "postrider_admin_browser";
const BROWSER_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

struct Session {
    visitor: Visitor,
    since: Instant,
}

/// Returns the stored hash of a name's password.
pub(super) type PasswordHashLookup = dyn Fn(&str) -> Option<String> + Send + Sync;

pub(super) struct Login {
    throttle: LoginThrottle,
    sessions: Mutex<HashMap<String, Session>>,
    /// Marks browsers if the host names no password hashes.
    secret: String,
}

/// The page, and the login that its forms need.
#[derive(Clone)]
struct LoginState {
    admin: Admin,
    login: Arc<Login>,
}

/// Puts `login` in front of the page's routes.
pub(super) fn protect_routes(pages: Router, admin: Admin, login: Arc<Login>) -> Router {
    let state = LoginState { admin, login };
    let forms = Router::new().route("/login", get(show_form).post(log_in)).route("/logout", post(log_out));
    let forms = forms
        .layer(from_fn(middleware::add_security_headers))
        .layer((DefaultBodyLimit::max(MAX_BODY_BYTES), map_response_with_state(MAX_BODY_BYTES, add_limit_message)))
        .with_state(state.clone());
    pages.layer(from_fn_with_state(state, require_login)).merge(forms)
}

/// Two UUIDs: 244 random bits.
fn random_token() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

impl Login {
    pub(super) fn new(verify: Arc<VerifyPasswordFn>) -> Self {
        Self { throttle: LoginThrottle::new(verify), sessions: Mutex::default(), secret: random_token() }
    }

    /// The visitor whose session the request belongs to, and the time at which it began.
    pub(super) fn session(&self, headers: &HeaderMap) -> Option<(Visitor, Instant)> {
        let sessions = self.sessions.locked();
        let session = sessions.get(cookie(headers, SESSION_COOKIE)?)?;
        (session.since.elapsed() < SESSION_LIFETIME).then(|| (session.visitor.clone(), session.since))
    }

    fn start_session(&self, visitor: Visitor) -> String {
        let mut sessions = self.sessions.locked();
        sessions.retain(|_, session| session.since.elapsed() < SESSION_LIFETIME);
        if sessions.len() >= MAX_SESSIONS {
            let oldest = sessions.iter().min_by_key(|(_, session)| session.since).map(|(token, _)| token.clone());
            oldest.and_then(|token| sessions.remove(&token));
        }
        let token = random_token();
        sessions.insert(token.clone(), Session { visitor, since: Instant::now() });
        token
    }
}

impl LoginState {
    /// The value of [`BROWSER_COOKIE`] for a name, or `None` if there is no such name.
    ///
    /// A password's hash is the same in every process, and changes with the password. The salt keeps the value from
    /// helping to guess the password.
    fn browser_cookie_value(&self, name: &str) -> Option<String> {
        let key =
            self.admin.0.password_hashes.as_ref().map_or_else(|| Some(self.login.secret.clone()), |of| of(name))?;
        let mark =
            hmac::sign(&hmac::Key::new(HMAC_SHA256, key.as_bytes()), format!("{BROWSER_COOKIE} {name}").as_bytes());
        Some(BASE64_URL_SAFE_NO_PAD.encode(mark))
    }

    fn trust_level(&self, mark: Option<&str>, headers: &HeaderMap) -> TrustLevel {
        let Some(mark) = mark else { return TrustLevel::NoSuchName };
        match cookie(headers, BROWSER_COOKIE) {
            Some(shown) if verify_slices_are_equal(shown.as_bytes(), mark.as_bytes()).is_ok() => {
                TrustLevel::KnownBrowser
            }
            _ if self.admin.0.password_hashes.is_some() => TrustLevel::KnownName,
            _ => TrustLevel::UncheckedName,
        }
    }

    fn render_form(&self, base: &str, status: StatusCode, to: &str, error: Option<&str>) -> Response {
        render(&self.admin, (base, None), status, "log_in", "Sign in", &json!({ "wrong": error, "to": to }))
    }
}

/// Sends strangers to the form, whose style they may load.
async fn require_login(State(state): State<LoginState>, base: NestedPath, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let may_pass = state.admin.0.authenticate(&parts).is_some() || parts.uri.path().starts_with("/assets/");
    let request = Request::from_parts(parts, body);
    if may_pass {
        return next.run(request).await;
    }
    let to = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let to = if request.method() == "GET" { to } else { "/" };
    let query = Serializer::new(String::new()).append_pair("to", to).finish();
    Redirect::to(&format!("{}/login?{query}", base.as_str())).into_response()
}

/// Where to after signing in: a path below the page, whatever the link said.
fn return_path(pairs: &[u8]) -> String {
    let to = parse(pairs).find(|(name, _)| name == "to").map(|(_, to)| to.into_owned()).unwrap_or_default();
    let is_path = to.starts_with('/') && to.len() > 1 && to.bytes().all(|byte| byte.is_ascii_graphic());
    if is_path { to } else { String::new() }
}

async fn show_form(State(state): State<LoginState>, base: NestedPath, request: Request) -> Response {
    let to = return_path(request.uri().query().unwrap_or_default().as_bytes());
    state.render_form(base.as_str(), StatusCode::OK, &to, None)
}

async fn log_in(
    State(state): State<LoginState>,
    base: NestedPath,
    headers: HeaderMap,
    RawForm(form): RawForm,
) -> Response {
    let field = |wanted: &str| parse(&form).find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned());
    let name = field("name").unwrap_or_default();
    let password = field("password").unwrap_or_default();
    let return_to = return_path(&form);

    let refused = |status, error| state.render_form(base.as_str(), status, &return_to, Some(error));
    if !is_same_origin(&headers) {
        return refused(StatusCode::FORBIDDEN, "The form did not come from this page. Sign in here.");
    }

    // A browser that has signed in under this name before has this value in a cookie, and the throttle trusts it more.
    let browser_mark = state.browser_cookie_value(&name);
    let trust = state.trust_level(browser_mark.as_deref(), &headers);
    let attempt = LoginAttempt { name: &name, password: &password, trust, address: client_address(&headers) };
    // Anyone can send any text, and people type their password into the field for the name. So the log gets only a
    // known account's name and a parsed address.
    let account = matches!(trust, TrustLevel::KnownBrowser | TrustLevel::KnownName).then_some(name.as_str());
    let address = attempt.address.and_then(parse_address).map(display);

    let visitor = match state.login.throttle.verify(&attempt).await {
        Ok(visitor) => visitor,
        Err(LoginError::TooManyAttempts) => {
            // Nothing limits the rate of these refusals, and no password was checked.
            tracing::debug!(account, address, "too many sign-ins to the admin page are waiting");
            let why = "Too many sign-ins are waiting. Try again in a minute, or in a browser that you have signed in with before.";
            return refused(StatusCode::TOO_MANY_REQUESTS, why);
        }
        Err(LoginError::InvalidCredentials) => {
            tracing::warn!(account, address, "failed login to the admin page");
            return refused(StatusCode::FORBIDDEN, "The name or the password is wrong.");
        }
    };
    tracing::info!(account = visitor.operator.name(), address, "successful login to the admin page");

    let token = state.login.start_session(visitor);
    let secure = secure_attribute(&headers);
    let path = base.as_str();
    let age = SESSION_LIFETIME.as_secs();
    let session_cookie =
        format!("{SESSION_COOKIE}={token}; Path={path}; Max-Age={age}; SameSite=Strict; HttpOnly{secure}");
    let age = BROWSER_LIFETIME.as_secs();
    let browser_cookie = browser_mark.map(|browser_mark| {
        format!("{BROWSER_COOKIE}={browser_mark}; Path={path}/login; Max-Age={age}; SameSite=Strict; HttpOnly{secure}")
    });
    redirect_with_cookies([session_cookie].into_iter().chain(browser_cookie), &format!("{path}{return_to}"))
}

/// The address that the nearest proxy saw. The client wrote any earlier ones itself.
fn client_address(headers: &HeaderMap) -> Option<&str> {
    let last = headers.get_all("x-forwarded-for").iter().next_back()?;
    last.to_str().ok()?.rsplit(',').next().map(str::trim)
}

/// Some proxies add the client's port.
fn parse_address(text: &str) -> Option<IpAddr> {
    text.parse().ok().or_else(|| text.parse::<SocketAddr>().ok().map(|socket| socket.ip()))
}

async fn log_out(State(state): State<LoginState>, base: NestedPath, headers: HeaderMap) -> Response {
    if is_same_origin(&headers)
        && let Some(token) = cookie(&headers, SESSION_COOKIE)
    {
        state.login.sessions.locked().remove(token);
    }
    let cookie = format!("{SESSION_COOKIE}=; Path={}; Max-Age=0; SameSite=Strict; HttpOnly", base.as_str());
    redirect_with_cookies([cookie], &format!("{}/login", base.as_str()))
}

fn redirect_with_cookies(cookies: impl IntoIterator<Item = String>, to: &str) -> Response {
    (AppendHeaders(cookies.into_iter().map(|cookie| (SET_COOKIE, cookie))), Redirect::to(to)).into_response()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use axum::http::header::{COOKIE as COOKIE_HEADER, HeaderName};
    use axum::http::request::Parts;
    use sqlx::postgres::PgConnectOptions;

    use super::*;
    use crate::queue::Operator;
    use crate::web::admin::Role;

    fn visitor(name: &str) -> Visitor {
        Visitor { operator: Operator::new(name).unwrap(), role: Role::Viewer }
    }

    fn request(name: HeaderName, value: &str) -> Parts {
        axum::http::Request::get("/").header(name, value).body(()).unwrap().into_parts().0
    }

    #[tokio::test]
    async fn a_visitor_is_known_by_the_host_or_by_a_session_with_the_right_password() {
        let colleague = HeaderName::from_static("x-colleague");
        let by_host = {
            let colleague = colleague.clone();
            move |request: &Parts| request.headers.get(&colleague).map(|name| visitor(name.to_str().unwrap()))
        };
        let by_password = |name: &str, password: &str| (password == "right").then(|| visitor(name));
        let admin = Admin::new(PgConnectOptions::new(), by_host).unwrap().with_login(by_password);
        let admin = admin.with_session_check(|visitor, _| visitor.operator.name() != "removed");
        let login = admin.0.login.clone().unwrap();

        assert_eq!(admin.0.authenticate(&request(colleague, "ada")), Some(visitor("ada")));
        let attempt =
            |password| LoginAttempt { name: "bob", password, trust: TrustLevel::UncheckedName, address: None };
        assert_eq!(login.throttle.verify(&attempt("wrong")).await, Err(LoginError::InvalidCredentials));
        let session = login.start_session(login.throttle.verify(&attempt("right")).await.unwrap());
        let with_session = |session: &str| request(COOKIE_HEADER, &format!("{SESSION_COOKIE}={session}"));
        assert_eq!(admin.0.authenticate(&with_session(&session)), Some(visitor("bob")));
        assert_eq!(admin.0.authenticate(&with_session("another")), None);
        let removed = login.start_session(visitor("removed"));
        assert_eq!(admin.0.authenticate(&with_session(&removed)), None);
    }
}
