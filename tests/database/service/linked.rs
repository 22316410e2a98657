//! Postrider below a host's own actor, as docs/actors.md shows it.

use postrider::host::testing::{Chaos, Moment, all_mail_sent};
use postrider::local::mailbox::Mailbox;
use postrider::{Mail, Postrider, Settings};
use postrider_actors::ChildId;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, SupervisionEvent as Event};

use super::{connections_close, with_relay};
use support::program::TIMEOUT;
use support::{TestDatabase, eventually};

const ANSWER_TIMEOUT: std::time::Duration = TIMEOUT;

type Done = Result<(), ActorProcessingErr>;

struct Root;

impl Actor for Root {
    type Msg = RpcReplyPort<Postrider>;
    type State = (Postrider, Settings);
    type Arguments = Settings;

    async fn pre_start(&self, me: ActorRef<Self::Msg>, settings: Settings) -> Result<Self::State, ActorProcessingErr> {
        Ok((Postrider::builder(settings.clone()).supervised_by(me.get_cell()).start().await?, settings))
    }

    async fn handle(&self, _: ActorRef<Self::Msg>, reply: Self::Msg, state: &mut Self::State) -> Done {
        // The caller may have timed out. An error here would end this actor, and Postrider with it.
        let _ = reply.send(state.0.clone());
        Ok(())
    }

    async fn handle_supervisor_evt(&self, _: ActorRef<Self::Msg>, event: Event, state: &mut Self::State) -> Done {
        let (post, settings) = state;
        match event {
            Event::ActorFailed(child, _) | Event::ActorTerminated(child, ..)
                if Some(&child) == post.subsystem().linked_actor().as_ref() =>
            {
                Ok(post.reload(settings.clone()).await?)
            }
            _ => Ok(()),
        }
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, (post, _): &mut Self::State) -> Done {
        post.shut_down().await;
        Ok(())
    }
}

async fn start(settings: Settings) -> Result<(ActorRef<RpcReplyPort<Postrider>>, Postrider), ActorProcessingErr> {
    let (root, _) = Actor::spawn(None, Root, settings).await?;
    let post = root.call(|reply| reply, Some(ANSWER_TIMEOUT)).await?.success_or("no answer")?;
    Ok((root, post))
}

async fn a_mail_arrives(database: &TestDatabase, post: &Postrider, relay: &Mailbox) -> Done {
    post.send(&mut database.connect().await, Mail::new("Hello", "Hello.").to("ada@rcpt.example")).await?;
    all_mail_sent(&post.subsystem()).await?;
    assert_eq!(relay.take().len(), 1);
    Ok(())
}

#[tokio::test]
async fn the_parent_restarts_a_dead_supervisor_behind_the_same_handle_and_drains_at_its_end() -> Done {
    let database = support::database().await;
    let (mut settings, relay, _dns) = with_relay(&database).await;
    (settings.send_timeout, settings.shutdown_deadline, settings.lease) = (TIMEOUT, TIMEOUT, TIMEOUT * 10);
    let (root, post) = start(settings).await?;
    let fails = tokio::spawn({
        let post = post.clone();
        async move { post.failed().await }
    });
    let first = post.subsystem();
    // Without a parent, this kill would be healed and succeed.
    assert!(Chaos::new(first.clone()).kill("supervisor").await.is_err());
    eventually(TIMEOUT, "new actors run", async || post.subsystem().replica() != first.replica()).await;
    assert!(post.health_answer("live", "").status == 200 && !fails.is_finished());
    a_mail_arrives(&database, &post, &relay).await?;

    let pause = Chaos::new(post.subsystem()).pause("email", Moment::BeforeSend)?;
    post.send(&mut database.connect().await, Mail::new("Bye", "Bye.").to("ada@rcpt.example")).await?;
    let attempt = pause.reached().await?;
    root.stop(None);
    eventually(TIMEOUT, "it drains", async || post.health_answer("ready", "").body.starts_with("draining")).await;
    drop(attempt);
    root.wait(Some(TIMEOUT)).await?;
    assert_eq!(relay.take().len(), 1);
    connections_close(&database).await;
    Ok(())
}

/// Like any actor of ractor that does not say otherwise, it stops when a child ends.
struct Strict;

impl Actor for Strict {
    type Msg = RpcReplyPort<()>;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Self::Msg>, (): ()) -> Done {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<Self::Msg>, reply: Self::Msg, (): &mut ()) -> Done {
        Ok(reply.send(())?)
    }
}

#[tokio::test]
async fn the_parent_is_notified_of_a_crash_but_not_a_reload_or_shutdown() -> Done {
    let database = support::database().await;
    let (settings, relay, _dns) = with_relay(&database).await;
    let (parent, parent_ends) = Actor::spawn(None, Strict, ()).await?;
    let linked = || Postrider::builder(settings.clone()).supervised_by(parent.get_cell()).start();
    let post = linked().await?;
    post.reload(settings.clone()).await?;
    a_mail_arrives(&database, &post, &relay).await?;
    post.shut_down().await;
    // An actor takes events before messages.
    assert!(parent.call(|reply| reply, Some(TIMEOUT)).await?.is_success());

    let (dies, ends_with_parent) = (linked().await?, linked().await?);
    dies.subsystem().kill(&ChildId::Supervisor);
    tokio::time::timeout(TIMEOUT, parent_ends).await??;
    tokio::time::timeout(TIMEOUT, ends_with_parent.failed()).await?;
    assert_eq!(ends_with_parent.health_answer("live", "").status, 503);
    connections_close(&database).await;
    Ok(())
}
