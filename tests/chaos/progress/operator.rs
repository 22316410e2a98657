//! Performs the acts of a plan, and notes the waits that each one excuses.

use std::ops::Range;
use std::time::Duration;

use postrider::channels::logout::Clients;
use postrider::channels::ssf::Streams;
use postrider::channels::webhook::{self, EndpointId, Endpoints, replay_accepted, rotate_endpoint_secret};
use postrider::queue::{self, Operator, Period};
use postrider::receivers::{self, ReceiverKind};
use postrider_actors::{ChannelName, ChildId, SenderIndex};
use tokio::time::sleep;

use super::fixture::{Fallible, ProgressFixture};
use super::plan::{Act, Kind};
use super::replicas::{BACKOFF, webhook_key};

/// The manual promises that deliveries go out "within seconds" of a release.
const UNTIL_RELEASE_IS_SEEN: Duration = Duration::from_secs(2);
/// The longest wait for a send to interrupt.
const UNTIL_A_SEND: Duration = Duration::from_secs(1);

pub async fn perform(world: &ProgressFixture, at: Duration, act: Act) {
    world.log.until(at).await;
    let done = match act {
        Act::Hold(receiver, time) => hold(world, receiver, time).await,
        Act::Replay(receiver) => replay(world, receiver).await,
        Act::Rotate(receiver) => rotate(world, receiver).await,
        Act::Remove(receiver) => match world.plan.receivers[receiver].kind {
            Kind::Endpoint => remove(world, &Endpoints, receiver).await,
            Kind::Client => remove(world, &Clients, receiver).await,
            _ => remove(world, &Streams, receiver).await,
        },
        Act::KillSenders(kind) => {
            kill(world, kind, &SenderIndex::BOTH.map(|index| ChildId::Sender(channel(kind), index))).await
        }
        Act::KillClaimers(kind) => kill(world, kind, &[ChildId::Claimer(channel(kind))]).await,
    };
    world.history.borrow_mut().errors.extend(done.err().map(|error| format!("{act:?}: {error:?}")));
}

fn channel(kind: Kind) -> ChannelName {
    kind.channel().parse().unwrap()
}

pub fn operator() -> Operator {
    Operator::new("progress").unwrap()
}

fn excuse(world: &ProgressFixture, receiver: usize, period: Range<Duration>) {
    world.history.borrow_mut().receivers[receiver].excused.push(period);
}

async fn hold(world: &ProgressFixture, receiver: usize, time: Duration) -> Fallible<()> {
    let (channel, owner) = (channel(world.plan.receivers[receiver].kind), &world.receivers[receiver].owner);
    let start = world.log.now();
    queue::hold(&mut *world.pool.acquire().await?, &channel, owner, &operator()).await?;
    world.log.until(world.log.planned() + time).await;
    let aged = age(world, &channel, owner).await?;
    world.history.borrow_mut().aged += aged;
    queue::release(&mut *world.pool.acquire().await?, &channel, owner, &operator()).await?;
    excuse(world, receiver, start..world.log.now() + UNTIL_RELEASE_IS_SEEN);
    Ok(())
}

/// Makes the waiting deliveries two days older, as if the hold had lasted that long. A maximum age of seconds would
/// instead expire deliveries whenever the machine is busy. The removal of an endpoint may have ended the hold.
async fn age(world: &ProgressFixture, channel: &ChannelName, owner: &str) -> Fallible<u64> {
    let age = sqlx::query(
        "update postrider.deliveries
            set created_at = created_at - interval '2 days', status_since = status_since - interval '2 days'
          where id in (select id from postrider.deliveries
                        where channel = $1 and owner = $2 and status = 'pending' and claim_token is null
                          for update skip locked)
            and exists (select from postrider.delivery_holds where channel = $1 and owner = $2)",
    );
    Ok(age.bind(channel.as_str()).bind(owner).execute(&world.pool).await?.rows_affected())
}

fn endpoint(world: &ProgressFixture, receiver: usize) -> EndpointId {
    EndpointId(world.receivers[receiver].owner.parse().unwrap())
}

/// The copies take their time. An ordered endpoint also waits for the lease of an attempt that the replay cancels.
async fn replay(world: &ProgressFixture, receiver: usize) -> Fallible<()> {
    let start = world.log.now();
    let copies =
        replay_accepted(&mut *world.pool.acquire().await?, endpoint(world, receiver), Period::default()).await?;
    let lease = if world.plan.receivers[receiver].is_ordered { world.timing.lease } else { Duration::ZERO };
    let mut history = world.history.borrow_mut();
    let service = &mut history.receivers[receiver];
    service.excused.push(start..world.log.now() + lease);
    service.copies.push((start, copies as u32));
    Ok(())
}

async fn rotate(world: &ProgressFixture, receiver: usize) -> Fallible<()> {
    let connection = &mut *world.pool.acquire().await?;
    let id = endpoint(world, receiver);
    rotate_endpoint_secret(connection, &webhook_key(false), id, &operator()).await?;
    if let Some(rotated) = webhook::endpoint(connection, id).await? {
        world.receivers[receiver].generation.set(rotated.generation);
    }
    Ok(())
}

async fn remove(world: &ProgressFixture, kind: &impl ReceiverKind, receiver: usize) -> Fallible<()> {
    let connection = &mut *world.pool.acquire().await?;
    let found = receivers::get(kind, connection, &world.receivers[receiver].owner).await?.ok_or("not found")?;
    world.history.borrow_mut().receivers[receiver].removed_at = Some(world.log.now());
    receivers::remove(kind, connection, &found, &operator()).await?;
    Ok(())
}

/// Kills the actors in every replica, if possible while a slow receiver has a message and has not answered yet.
async fn kill(world: &ProgressFixture, kind: Kind, actors: &[ChildId]) -> Fallible<()> {
    let (start, receivers) = (world.log.now(), world.plan.of_kind(kind));
    let is_sending = || {
        let receipts = world.log.receipts.lock().unwrap();
        let mut own = receipts.iter().filter(|receipt| receivers.contains(&receipt.receiver));
        own.any(|receipt| world.log.now() < receipt.at + world.plan.receivers[receipt.receiver].answers_after)
    };
    while !is_sending() && world.log.now() < start + UNTIL_A_SEND {
        sleep(Duration::from_millis(10)).await;
    }
    world.replicas.iter().for_each(|replica| actors.iter().for_each(|actor| replica.kill(actor)));
    let now = world.log.now();
    // An ordered key waits for the aborted attempt's deadline, and an unanswered mail for the longest backoff.
    let healed = now + world.timing.timeout + BACKOFF.cap;
    receivers.iter().for_each(|&receiver| excuse(world, receiver, now..healed));
    Ok(())
}
