//! The login of [`Admin::with_login`]: sessions in memory, bounded in time and number.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{NestedPath, RawForm, Request, State};
use axum::http::header::{HeaderName, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use serde_json::json;
use tokio::sync::Semaphore;
use url::form_urlencoded::{Serializer, parse};
use uuid::Uuid;

use super::view::render;
use super::visit::{cookie, is_from_here};
use super::{Admin, Visitor, guard};

const COOKIE: &str = "postrider_admin_session";
/// From signing in.
const LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// With one more, the oldest ends.
const SESSIONS: usize = 1000;
/// So many wrong passwords for a name within [`WINDOW`], and no more are looked at until it is over.
const WRONG: u32 = 5;
const WINDOW: Duration = Duration::from_secs(60);

struct Session {
    visitor: Visitor,
    since: Instant,
}

/// Returns the visitor of a name and a password.
type Verify = dyn Fn(&str, &str) -> Option<Visitor> + Send + Sync;

pub(super) struct Login {
    verify: Arc<Verify>,
    sessions: Mutex<HashMap<String, Session>>,
    /// Wrong passwords by name, since when. Bounded as sessions are.
    wrong: Mutex<HashMap<String, (u32, Instant)>>,
    /// Passwords are looked at one at a time: each takes memory and a core.
    looking: Semaphore,
}

#[derive(Debug, PartialEq, Eq)]
enum Refusal {
    Wrong,
    TooMany,
}

/// The page, and the login that its forms need.
#[derive(Clone)]
struct Door {
    admin: Admin,
    login: Arc<Login>,
}

/// Puts `login` in front of the page's routes.
pub(super) fn before(pages: Router, admin: Admin, login: Arc<Login>) -> Router {
    let door = Door { admin, login };
    let forms = Router::new().route("/login", get(form).post(log_in)).route("/logout", post(log_out));
    let forms = forms.layer(from_fn(guard::headers)).with_state(door.clone());
    pages.layer(from_fn_with_state(door, only_known)).merge(forms)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Login {
    pub(super) fn new(verify: Arc<Verify>) -> Self {
        Self { verify, sessions: Mutex::default(), wrong: Mutex::default(), looking: Semaphore::new(1) }
    }

    /// The visitor whose session the request belongs to, and the time at which it began.
    pub(super) fn session(&self, headers: &HeaderMap) -> Option<(Visitor, Instant)> {
        let sessions = locked(&self.sessions);
        let session = sessions.get(cookie(headers, COOKIE)?)?;
        (session.since.elapsed() < LIFETIME).then(|| (session.visitor.clone(), session.since))
    }

    fn begin(&self, visitor: Visitor) -> String {
        let mut sessions = locked(&self.sessions);
        sessions.retain(|_, session| session.since.elapsed() < LIFETIME);
        if sessions.len() >= SESSIONS {
            let oldest = sessions.iter().min_by_key(|(_, session)| session.since).map(|(token, _)| token.clone());
            oldest.and_then(|token| sessions.remove(&token));
        }
        // Two UUIDs: 244 random bits.
        let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        sessions.insert(token.clone(), Session { visitor, since: Instant::now() });
        token
    }

    fn may_try(&self, name: &str) -> bool {
        let mut wrong = locked(&self.wrong);
        wrong.retain(|_, (_, since)| since.elapsed() < WINDOW);
        wrong.len() < SESSIONS && wrong.get(name).is_none_or(|(count, _)| *count < WRONG)
    }

    async fn verify(&self, name: &str, password: String) -> Result<Visitor, Refusal> {
        // The count is read in turn too, or all guesses that arrive together would pass it.
        let _turn = self.looking.acquire().await.map_err(|_| Refusal::Wrong)?;
        let counted: String = name.chars().take(200).collect();
        if !self.may_try(&counted) {
            return Err(Refusal::TooMany);
        }
        // The guess counts before it is verified, because its sender may hang up meanwhile.
        locked(&self.wrong).entry(counted.clone()).or_insert((0, Instant::now())).0 += 1;
        let (verify, asked) = (Arc::clone(&self.verify), name.to_owned());
        let verified = tokio::task::spawn_blocking(move || verify(&asked, &password)).await;
        let visitor = verified.ok().flatten().ok_or(Refusal::Wrong)?;
        locked(&self.wrong).remove(&counted);
        Ok(visitor)
    }
}

impl Door {
    fn page(&self, base: &str, status: StatusCode, to: &str, wrong: Option<&str>) -> Response {
        render(&self.admin, (base, None), status, "log_in", "Sign in", &json!({ "wrong": wrong, "to": to }))
    }
}

/// Sends strangers to the form, whose style they may load.
async fn only_known(State(door): State<Door>, base: NestedPath, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let may_pass = door.admin.0.visitor(&parts).is_some() || parts.uri.path().starts_with("/assets/");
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
fn destination(pairs: &[u8]) -> String {
    let to = parse(pairs).find(|(name, _)| name == "to").map(|(_, to)| to.into_owned()).unwrap_or_default();
    let is_path = to.starts_with('/') && to.len() > 1 && to.bytes().all(|byte| byte.is_ascii_graphic());
    if is_path { to } else { String::new() }
}

async fn form(State(door): State<Door>, base: NestedPath, request: Request) -> Response {
    let to = destination(request.uri().query().unwrap_or_default().as_bytes());
    door.page(base.as_str(), StatusCode::OK, &to, None)
}

async fn log_in(State(door): State<Door>, base: NestedPath, headers: HeaderMap, RawForm(form): RawForm) -> Response {
    let field = |wanted: &str| parse(&form).find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned());
    let (name, password) = (field("name").unwrap_or_default(), field("password").unwrap_or_default());
    let to = destination(&form);
    let refused = |status, wrong| door.page(base.as_str(), status, &to, Some(wrong));
    if !is_from_here(&headers) {
        return refused(StatusCode::FORBIDDEN, "The form did not come from this page. Sign in here.");
    }
    let visitor = match door.login.verify(&name, password).await {
        Ok(visitor) => visitor,
        Err(Refusal::TooMany) => {
            return refused(StatusCode::TOO_MANY_REQUESTS, "Too many wrong passwords. Try again in a minute.");
        }
        Err(Refusal::Wrong) => {
            tracing::warn!("failed login to the admin page");
            return refused(StatusCode::FORBIDDEN, "The name or the password is wrong.");
        }
    };
    let token = door.login.begin(visitor);
    let secure = if headers.get("x-forwarded-proto").is_some_and(|proto| proto == "https") { "; Secure" } else { "" };
    let (path, age) = (base.as_str(), LIFETIME.as_secs());
    let cookie = format!("{COOKIE}={token}; Path={path}; Max-Age={age}; SameSite=Strict; HttpOnly{secure}");
    with_cookie(cookie, &format!("{path}{to}"))
}

async fn log_out(State(door): State<Door>, base: NestedPath, headers: HeaderMap) -> Response {
    if is_from_here(&headers)
        && let Some(token) = cookie(&headers, COOKIE)
    {
        locked(&door.login.sessions).remove(token);
    }
    let cookie = format!("{COOKIE}=; Path={}; Max-Age=0; SameSite=Strict; HttpOnly", base.as_str());
    with_cookie(cookie, &format!("{}/login", base.as_str()))
}

fn with_cookie(cookie: String, to: &str) -> Response {
    let headers: [(HeaderName, String); 1] = [(SET_COOKIE, cookie)];
    (headers, Redirect::to(to)).into_response()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use axum::http::header::COOKIE as COOKIE_HEADER;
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

        assert_eq!(admin.0.visitor(&request(colleague, "ada")), Some(visitor("ada")));
        assert_eq!(login.verify("bob", "wrong".to_owned()).await, Err(Refusal::Wrong));
        let session = login.begin(login.verify("bob", "right".to_owned()).await.unwrap());
        let with_session = |session: &str| request(COOKIE_HEADER, &format!("{COOKIE}={session}"));
        assert_eq!(admin.0.visitor(&with_session(&session)), Some(visitor("bob")));
        assert_eq!(admin.0.visitor(&with_session("another")), None);
        let removed = login.begin(visitor("removed"));
        assert_eq!(admin.0.visitor(&with_session(&removed)), None);
    }

    #[tokio::test]
    async fn of_many_guesses_at_once_only_five_are_verified() {
        let (login, mut guesses) =
            (Arc::new(Login::new(Arc::new(|_: &str, _: &str| None))), tokio::task::JoinSet::new());
        for guess in 0..50 {
            let login = Arc::clone(&login);
            guesses.spawn(async move { login.verify("bob", guess.to_string()).await });
        }
        assert_eq!(guesses.join_all().await.iter().filter(|ended| **ended == Err(Refusal::Wrong)).count(), 5);
    }
}
