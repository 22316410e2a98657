//! The page's own login, by a password or a one-time link. Sessions are in memory, bounded in time and number.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use axum::Router;
use axum::extract::{DefaultBodyLimit, NestedPath, RawForm, RawQuery, Request, State};
use axum::http::header::{HOST, REFERER, REFRESH, SET_COOKIE};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response_with_state};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::json;
use tracing::field::display;
use url::form_urlencoded::{Serializer, parse};

use super::context::{cookie, is_same_origin, secure_attribute};
use super::link::{self, random_secret};
use super::login_throttle::{LoginAttempt, LoginError, LoginThrottle, TrustLevel};
use super::view::render;
use super::{Admin, MAX_BODY_BYTES, Role, Visitor, middleware};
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
/// Tells the sign-in page that a form came without a session.
const UNSAVED_PARAMETER: &str = "unsaved";
const UNSAVED_MESSAGE: &str = "Nothing was saved, because your session had ended. Sign in, and make the change again.";

struct Session {
    visitor: Visitor,
    since: Instant,
}

/// Returns the stored hash of a name's password.
pub(super) type PasswordHashLookup = dyn Fn(&str) -> Option<String> + Send + Sync;

pub(super) enum LoginMethod {
    Password(Box<LoginThrottle>),
    Link,
}

pub(super) struct Login {
    method: LoginMethod,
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

impl Login {
    pub(super) fn new(method: LoginMethod) -> Self {
        Self { method, sessions: Mutex::default(), secret: random_secret() }
    }

    /// A browser shares cookies among the ports of a host, and links lead to several replicas or tunnels on 127.0.0.1.
    /// With one name, each link would end the session of the one before.
    fn session_cookie_name(&self, headers: &HeaderMap) -> String {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        let port = host.and_then(|host| host.rsplit_once(':')).and_then(|(_, port)| port.parse::<u16>().ok());
        match (&self.method, port) {
            (LoginMethod::Link, Some(port)) => format!("{SESSION_COOKIE}_{port}"),
            _ => SESSION_COOKIE.to_owned(),
        }
    }

    /// The visitor whose session the request belongs to, and the time at which it began.
    pub(super) fn session(&self, headers: &HeaderMap) -> Option<(Visitor, Instant)> {
        let sessions = self.sessions.locked();
        let session = sessions.get(cookie(headers, &self.session_cookie_name(headers))?)?;
        (session.since.elapsed() < SESSION_LIFETIME).then(|| (session.visitor.clone(), session.since))
    }

    fn start_session(&self, visitor: Visitor) -> String {
        let mut sessions = self.sessions.locked();
        sessions.retain(|_, session| session.since.elapsed() < SESSION_LIFETIME);
        if sessions.len() >= MAX_SESSIONS {
            let oldest = sessions.iter().min_by_key(|(_, session)| session.since).map(|(token, _)| token.clone());
            oldest.and_then(|token| sessions.remove(&token));
        }
        let token = random_secret();
        sessions.insert(token.clone(), Session { visitor, since: Instant::now() });
        token
    }

    /// Starts a session on the page at `path`, and returns its cookie.
    fn sign_in(&self, visitor: Visitor, path: &str, headers: &HeaderMap) -> String {
        let name = self.session_cookie_name(headers);
        let token = self.start_session(visitor);
        let age = SESSION_LIFETIME.as_secs();
        format!("{name}={token}; Path={path}; Max-Age={age}; SameSite=Strict; HttpOnly{}", secure_attribute(headers))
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

    fn render_form(&self, base: &str, status: StatusCode, to: &str, name: &str, error: Option<&str>) -> Response {
        let template = match self.login.method {
            LoginMethod::Password(_) => "log_in",
            LoginMethod::Link => "log_in_by_link",
        };
        render(
            &self.admin,
            (base, None),
            status,
            template,
            "Sign in",
            &json!({ "wrong": error, "to": to, "name": name }),
        )
    }

    /// The redirect takes the secret out of the browser's address bar.
    async fn log_in_by_link(&self, base: &str, secret: &str, headers: &HeaderMap) -> Response {
        let refused = |status, error| self.render_form(base, status, "", "", Some(error));
        if matches!(self.login.method, LoginMethod::Password(_)) {
            return refused(StatusCode::FORBIDDEN, "This page has admin accounts, so it accepts no links.");
        }

        match tokio::time::timeout(middleware::REQUEST_TIMEOUT, link::redeem(&self.admin.0.pool, secret)).await {
            Ok(Ok(Some(operator))) => {
                tracing::info!(account = operator.name(), "successful login to the admin page, with a link");
                let visitor = Visitor { operator, role: Role::Operator };
                let cookie = self.login.sign_in(visitor, base, headers);
                if is_same_origin(headers) {
                    return redirect_with_cookies([cookie], base);
                }
                // After a click on another site, such as a web terminal, a redirect would lack the strict cookie.
                ([(SET_COOKIE, cookie), (REFRESH, format!("0; url={base}"))], "You are signed in.\n").into_response()
            }
            // The browser that has used the link opens it again.
            Ok(Ok(None)) if self.login.session(headers).is_some() => Redirect::to(base).into_response(),
            Ok(Ok(None)) => {
                refused(StatusCode::FORBIDDEN, "This link has been used, has expired, or is for another database.")
            }
            Ok(Err(_)) | Err(_) => refused(
                StatusCode::SERVICE_UNAVAILABLE,
                "The link cannot be checked, because the database does not answer or accepts no writes. Reload this \
                 page when it is back.",
            ),
        }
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

    let mut query = Serializer::new(String::new());
    if request.method() == Method::POST {
        let form_page = referring_path(request.headers(), base.as_str());
        query.append_pair("to", form_page.as_deref().unwrap_or("/")).append_pair(UNSAVED_PARAMETER, "yes");
    } else {
        query.append_pair("to", request.uri().path_and_query().map_or("/", |path| path.as_str()));
    }
    let query = query.finish();
    Redirect::to(&format!("{}/login?{query}", base.as_str())).into_response()
}

/// The page that has sent a form, as a path below `base`.
fn referring_path(headers: &HeaderMap, base: &str) -> Option<String> {
    let page: Uri = headers.get(REFERER)?.to_str().ok()?.parse().ok()?;
    Some(page.path_and_query()?.as_str().strip_prefix(base)?.to_owned())
}

/// Where to after signing in: a path below the page, whatever the link said.
fn return_path(pairs: &[u8]) -> String {
    let to = parse(pairs).find(|(name, _)| name == "to").map(|(_, to)| to.into_owned()).unwrap_or_default();
    let is_path = to.starts_with('/') && to.len() > 1 && to.bytes().all(|byte| byte.is_ascii_graphic());
    if is_path { to } else { String::new() }
}

async fn show_form(
    State(state): State<LoginState>,
    base: NestedPath,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> Response {
    let query = query.unwrap_or_default();
    let secret = parse(query.as_bytes()).find(|(name, _)| name == link::PARAMETER).map(|(_, secret)| secret);
    if let Some(secret) = secret {
        return state.log_in_by_link(base.as_str(), &secret, &headers).await;
    }

    let unsaved = parse(query.as_bytes()).any(|(name, _)| name == UNSAVED_PARAMETER).then_some(UNSAVED_MESSAGE);
    state.render_form(base.as_str(), StatusCode::OK, &return_path(query.as_bytes()), "", unsaved)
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

    let refused = |status, error| state.render_form(base.as_str(), status, &return_to, &name, Some(error));
    let LoginMethod::Password(throttle) = &state.login.method else {
        return refused(StatusCode::FORBIDDEN, "This page has no admin accounts.");
    };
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

    let visitor = match throttle.verify(&attempt).await {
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

    let secure = secure_attribute(&headers);
    let path = base.as_str();
    let session_cookie = state.login.sign_in(visitor, path, &headers);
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
    let name = state.login.session_cookie_name(&headers);
    if is_same_origin(&headers)
        && let Some(token) = cookie(&headers, &name)
    {
        state.login.sessions.locked().remove(token);
    }
    let cookie = format!("{name}=; Path={}; Max-Age=0; SameSite=Strict; HttpOnly", base.as_str());
    redirect_with_cookies([cookie], &format!("{}/login", base.as_str()))
}

fn redirect_with_cookies(cookies: impl IntoIterator<Item = String>, to: &str) -> Response {
    (AppendHeaders(cookies.into_iter().map(|cookie| (SET_COOKIE, cookie))), Redirect::to(to)).into_response()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod tests {
    use axum::http::header::{COOKIE as COOKIE_HEADER, HeaderName};
    use axum::http::request::Parts;
    use sqlx::postgres::PgConnectOptions;

    use super::*;
    use crate::queue::Operator;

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
        let LoginMethod::Password(throttle) = &login.method else { panic!("the login takes no password") };

        assert_eq!(admin.0.authenticate(&request(colleague, "ada")), Some(visitor("ada")));
        let attempt =
            |password| LoginAttempt { name: "bob", password, trust: TrustLevel::UncheckedName, address: None };
        assert_eq!(throttle.verify(&attempt("wrong")).await, Err(LoginError::InvalidCredentials));
        let session = login.start_session(throttle.verify(&attempt("right")).await.unwrap());
        let with_session = |session: &str| request(COOKIE_HEADER, &format!("{SESSION_COOKIE}={session}"));
        assert_eq!(admin.0.authenticate(&with_session(&session)), Some(visitor("bob")));
        assert_eq!(admin.0.authenticate(&with_session("another")), None);
        let removed = login.start_session(visitor("removed"));
        assert_eq!(admin.0.authenticate(&with_session(&removed)), None);
    }
}
