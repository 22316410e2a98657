//! Deliveries that come back from a dead actor, and the warning of a program that cannot heal.

use std::num::NonZeroUsize;
use std::process::Command;
use std::time::Duration;

use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{ActorState, ChildId, EngineConfig, Outcome, Queue, Search, SenderIndex};

use crate::queue::by_hand::LEASE;
use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::{Script, channels, patient};
use support::{TempDirExt, eventually, temp_dir};

const SOON: Duration = Duration::from_secs(60);
/// Puts the deliveries behind the cursor of any later claim, in their order.
const WAITED_LONG: &str = "update postrider.deliveries set ready_at = ready_at - interval '10 minutes'";

/// A replica with the limits of webhooks. It polls once an hour, so only a wake-up can explain a delivery.
async fn replica(postgres: &Postgres, script: &Script) -> Subsystem {
    let channels = channels(script).with_policies(|policy| policy.with_adaptive_limits(true));
    let engine = EngineConfig { poll_interval: Duration::from_secs(3600), ..patient().engine };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap()
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_replica_that_stops_wakes_another_for_its_dead_senders_delivery() {
    let postgres = postgres().await;
    let id = postgres.record(wishes(1, None)).await[0];
    sqlx::query(WAITED_LONG).execute(postgres.database.pool()).await.unwrap();
    let (stalling, answering) = (Script::new(|_| std::future::pending()), Script::new(async |_| Outcome::Succeeded));
    let old = replica(&postgres, &stalling).await;
    eventually(SOON, "it is under way", async || stalling.sent(id) == 1).await;
    let stopping = old.clone();
    let stopping = tokio::spawn(async move { stopping.shut_down().await });
    let drains = async || old.health().tree.actors.iter().any(|actor| actor.state == ActorState::Draining);
    eventually(SOON, "the old replica drains", drains).await;

    let later = postgres.record(wishes(1, None)).await[0];
    let new = replica(&postgres, &answering).await;
    let is_ready = async || new.health().hears_other_processes && answering.sent(later) == 1;
    eventually(SOON, "the new replica has passed the delivery", is_ready).await;
    for index in SenderIndex::BOTH {
        old.kill(&ChildId::Sender(channel().name, index));
    }
    assert_eq!(stopping.await.unwrap().aborted_attempts, 0);
    eventually(SOON, "the new replica sends it", async || answering.sent(id) == 1).await;
    new.shut_down().await;
}

#[tokio::test]
async fn a_lease_that_never_began_keeps_its_place_in_the_line() {
    // With a lane, owners take turns and each has a cursor of its own.
    let lane = "insert into postrider.delivery_holds (channel, owner, held_by) values ('laws', 'another', 'night')";
    for takes_turns in [false, true] {
        let postgres = postgres().await;
        let (queue, pool) = (postgres.queue(), postgres.database.pool());
        if takes_turns {
            sqlx::query(lane).execute(pool).await.unwrap();
        }
        for more in [1, 1, 300] {
            postgres.record(wishes(more, None)).await;
        }
        sqlx::query(WAITED_LONG).execute(pool).await.unwrap();
        let next =
            async || queue.claim(&channel().name, NonZeroUsize::MIN, LEASE, Search::Ahead).await.unwrap().remove(0);
        let (first, _second) = (next().await, next().await);
        queue.give_back(&channel().name, &[(first.delivery.id, first.token)]).await.unwrap();
        assert_eq!(next().await.delivery.id, first.delivery.id, "takes turns: {takes_turns}");
    }
}

/// Compiles only the file that decides, because another panic strategy would build every crate again.
#[test]
fn only_a_program_that_aborts_at_a_panic_gets_the_warning() {
    let (scratch, file) = (temp_dir(), concat!(env!("CARGO_MANIFEST_DIR"), "/actors/src/unwinding.rs"));
    let main =
        format!("#[path = {file:?}] mod it; fn main() {{ print!(\"{{}}\", it::warning().unwrap_or_default()) }}");
    std::fs::write(scratch.join("main.rs"), main).unwrap();
    let [aborting, unwinding] = ["abort", "unwind"].map(|strategy| {
        let (program, flag) = (scratch.arg(strategy), format!("-Cpanic={strategy}"));
        let flags = ["--edition=2024", &flag, "-o", &program, &scratch.arg("main.rs")];
        assert!(Command::new("rustc").args(flags).status().unwrap().success());
        String::from_utf8(Command::new(program).output().unwrap().stdout).unwrap()
    });
    assert!(aborting.contains("panic = \"abort\"") && unwinding.is_empty(), "{aborting:?}, {unwinding:?}");
}
