//! A destination for the tests of single requests.

use std::sync::{Arc, Mutex};

use postrider::channels::scim::ChangeMethod;
use postrider::internal::set_change_method;

use crate::scim::fixture::Imitated;
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::quirks::remove_all;

pub const DISABLE: &str = "update postrider_identity.accounts set state = 'disabled' where id = $1";
pub const ENABLE: &str = "update postrider_identity.accounts set state = 'active' where id = $1";
pub const RENAME: &str = "update postrider_identity.accounts set handle = 'ida' where id = $1";
pub const RENAME_AND_DISABLE: &str =
    "update postrider_identity.accounts set handle = 'ida', state = 'disabled' where id = $1";

pub const NO_CONTENT: &str = "204 No Content";
pub const HIDDEN_MEMBERS: Profile = Profile { shows_members: false, ..PLAIN };
pub const HIDDEN_ACTIVE: Profile = Profile { rewrites: |_, answer| remove_all(&mut answer.1, "active"), ..PLAIN };

pub type Reply = (String, String);
type Habit = Box<dyn FnMut(&Request, &Mock) -> Option<Reply> + Send>;

/// A destination with the accounts ada, ben and eve, whose habit can change during a test.
pub struct Site {
    imitated: Imitated,
    habit: Arc<Mutex<Habit>>,
}

impl std::ops::Deref for Site {
    type Target = Imitated;

    fn deref(&self) -> &Imitated {
        &self.imitated
    }
}

impl Site {
    /// Its ids are UUIDs, so that no proof of a link comes before the requests of a change.
    pub async fn new(profile: Profile) -> Self {
        Self::with(Profile { gives_uuids: true, ..profile }).await
    }

    pub async fn with_numbered_ids() -> Self {
        Self::with(PLAIN).await
    }

    async fn with(profile: Profile) -> Self {
        let mock = Mock::new(profile);
        let Behind::Script(script) = mock.behind() else { panic!("a script") };
        let habit: Arc<Mutex<Habit>> = Arc::new(Mutex::new(Box::new(|_, _| None)));

        let (current, store) = (Arc::clone(&habit), mock.clone());
        let answer =
            move |request: &Request| current.lock().unwrap()(request, &store).unwrap_or_else(|| script(request));
        Self { imitated: Imitated::behind(Behind::Script(Arc::new(answer)), mock).await, habit }
    }

    /// From now on, the destination does nothing for a request that `habit` answers.
    pub fn take_up(&self, habit: impl FnMut(&Request, &Mock) -> Option<Reply> + Send + 'static) {
        *self.habit.lock().unwrap() = Box::new(habit);
    }

    pub fn answer(&self, applies: fn(&Request) -> bool, head: &'static str) {
        self.take_up(move |request, _| applies(request).then(|| reply(head, "")));
    }

    /// Sends all that is pending, and returns the methods of the requests.
    pub async fn deliver(&self) -> String {
        self.world.deliver().await;
        let methods: Vec<String> = self.front.requests().into_iter().map(|request| request.method).collect();
        methods.join(" ")
    }

    pub async fn last_end(&self) -> String {
        self.world.ends().await.pop().unwrap()
    }

    /// The names at the destination of the users and groups whose access is in doubt.
    pub async fn in_doubt(&self) -> Vec<String> {
        let select = "select unnest(keeps_access) from postrider_identity.scim_links";
        let ids: Vec<String> = sqlx::query_scalar(select).fetch_all(self.world.pool()).await.unwrap();

        let all = [self.mock.resources("Users"), self.mock.resources("Groups")].concat();
        let doubted = all.iter().filter(|resource| ids.iter().any(|id| resource["id"] == **id));
        doubted.map(|one| one.get("userName").unwrap_or(&one["displayName"]).as_str().unwrap().to_owned()).collect()
    }

    pub async fn pin(&self, method: ChangeMethod) {
        set_change_method(&mut self.world.database.connect().await, self.destination, method).await.unwrap();
    }
}

pub fn reply(head: &str, body: &str) -> Reply {
    (head.to_owned(), body.to_owned())
}

pub fn is_change(request: &Request) -> bool {
    request.method != "GET"
}

pub fn is_patch(request: &Request) -> bool {
    request.method == "PATCH"
}

pub fn operation(request: &Request) -> (&str, &str) {
    let operation = &request.body["Operations"][0];
    (operation["op"].as_str().unwrap_or_default(), operation["path"].as_str().unwrap_or_default())
}

pub fn sends_whole_list(request: &Request) -> bool {
    request.target.contains("Groups") && (request.method == "PUT" || operation(request) == ("replace", "members"))
}
