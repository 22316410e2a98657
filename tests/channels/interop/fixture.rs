//! An identity provider with one client: an application of another project, which signs users in through it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use postrider::identity::{AccountId, NewClient, SessionId, create_session, register_client};
use postrider::internal::FORM_CONTENT_TYPE;
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::outbound::HeaderMap;
use postrider::outbound::header::{CONTENT_TYPE, HeaderValue};

use crate::interop::browser::{Browser, Page};
use crate::interop::provider::{CLIENT_ID, Provider, SESSION_COOKIE};
use crate::logout::fixture::LogoutFixture;
use support::outbound::{Ca, Receiver, Step, client, destination, http, loopback};

/// The page at `/protected`, which only signed-in users see.
pub const PROTECTED: &str = "for those who are signed in\n";

/// An application that accepts logout tokens.
pub trait RelyingParty: Sized {
    /// Starts an application that trusts `ca`. It is given only the provider's issuer and finds the rest by discovery.
    fn start(ca: &Ca, issuer: &str, algorithm: SigningAlgorithm) -> impl Future<Output = Self>;

    /// The absolute URL of a path on this server.
    fn url(&self, path: &str) -> String;

    /// The URL that accepts logout tokens.
    fn backchannel_logout_uri(&self) -> String;
}

/// The provider and the application.
pub struct RelyingPartyFixture<R> {
    pub world: LogoutFixture,
    provider: Provider,
    pub application: R,
}

impl<R: RelyingParty> RelyingPartyFixture<R> {
    /// The provider signs tokens with this algorithm. It also publishes a key of every other one.
    pub async fn new(algorithm: SigningAlgorithm) -> Self {
        let mut world = LogoutFixture::new().await;
        world.keys = SigningKeys::new(SigningAlgorithm::ALL.map(generate).into()).unwrap();
        let provider = Provider::start(&world.ca, world.database.pool().clone(), world.keys.clone(), algorithm).await;
        provider.issuer().clone_into(&mut world.issuer);
        let application = R::start(&world.ca, provider.issuer(), algorithm).await;
        let uri = application.backchannel_logout_uri();
        let client = NewClient {
            id: CLIENT_ID,
            name: "Application",
            backchannel_logout_uri: Some(&uri),
            session_required: true,
            algorithm,
        };
        register_client(&mut world.database.connect().await, &client, &loopback()).await.unwrap();
        Self { world, provider, application }
    }

    /// Creates a session of the account at the provider, and a browser that the application signs in through it.
    pub async fn signed_in(&self, account: AccountId) -> (SessionId, Browser) {
        let session = create_session(&mut self.world.database.connect().await, account).await.unwrap();
        let mut browser = Browser::new(&self.world.ca);
        browser.remember(self.provider.issuer(), SESSION_COOKIE, &session.0.to_string());
        let (visited, page) = browser.follow(&self.application.url("/protected")).await;
        assert_eq!(page, Page::Shown(PROTECTED.into()), "after {visited:?}");
        assert_eq!(visited.len(), 4, "the page, the provider, back with a code, the page: {visited:?}");
        self.assert_signed_in(&mut browser).await;
        (session, browser)
    }

    pub async fn assert_signed_in(&self, browser: &mut Browser) {
        assert_eq!(browser.get(&self.application.url("/protected")).await, Page::Shown(PROTECTED.into()));
    }

    pub async fn assert_signed_out(&self, browser: &mut Browser) {
        let page = browser.get(&self.application.url("/protected")).await;
        let Page::Redirect(location) = page else { panic!("no sign-in is asked for: {page:?}") };
        assert!(location.starts_with(&format!("{}/authorize?", self.provider.issuer())), "{location}");
    }

    /// Signs out of the session and waits until the delivery to the application has the status `ends_as`. Returns its last
    /// error.
    pub async fn revoke(&self, session: SessionId, ends_as: &str) -> Option<String> {
        let subsystem = self.world.start().await;
        let mut transaction = self.world.database.pool().begin().await.unwrap();
        let deliveries = self.world.sign_out(&mut transaction, session).await;
        transaction.commit().await.unwrap();
        assert_eq!(deliveries, 1, "the application has tokens from the session");
        let row = self.world.becomes(CLIENT_ID, ends_as).await;
        subsystem.shut_down().await;
        assert_eq!(row.attempts, 1);
        row.last_error
    }
}

pub fn generate(algorithm: SigningAlgorithm) -> SigningKey {
    SigningKey::generate(algorithm).unwrap()
}

/// A gateway that passes each logout on to the application, and loses the first answer.
pub async fn losing_the_first_answer<R: RelyingParty>(site: &RelyingPartyFixture<R>) -> Receiver {
    let (client, uri) = (client(&site.world.ca), destination(&site.application.backchannel_logout_uri()));
    let is_lost = AtomicBool::new(false);
    let answer = Step::Answer(Arc::new(move |request| {
        let (_, body) = request.split_once("\r\n\r\n").unwrap();
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(FORM_CONTENT_TYPE))]);
        let posted = client.post(&uri, headers, body.to_owned().into());
        let reply = tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(posted));
        let status = reply.unwrap().status.get().to_string();
        is_lost.swap(true, Ordering::Relaxed).then(|| http(&status, &["Content-Length: 0"], ""))
    }));
    Receiver::start(site.world.ca.certify(&["127.0.0.1"]), vec![answer]).await
}
