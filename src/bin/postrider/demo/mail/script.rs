//! Runs the scenes of the second act and compares the results.

use postrider::host::recorder::Recorder;
use sqlx::PgConnection;

use super::super::DemoError;
use super::super::narrator::Narrator;
use super::expected::Expected;
use super::facts::{Arrival, Facts};
use super::report::MailReport;
use super::scene::Scene;
use super::{MailStage, addresses, announcements, deliveries, notices, outage, people, recoveries};

/// Runs the act. `others` is the number of active accounts that the first act left; they have no address.
pub(in crate::demo) async fn perform(
    stage: &MailStage,
    recorder: &Recorder,
    connection: &mut PgConnection,
    narrator: &mut Narrator<'_>,
    others: usize,
    misbehaving: bool,
) -> Result<MailReport, DemoError> {
    let people = people::make(connection).await?;
    narrator.say(format_args!("started a mailbox with TLS and a login, and created {} more accounts", people.len()))?;
    let mut scene = Scene {
        stage,
        recorder,
        connection,
        narrator,
        people: &people,
        expected: Expected::default(),
        announced: Vec::new(),
        noted: Vec::new(),
    };
    addresses::verify(&mut scene).await?;
    recoveries::recover(&mut scene).await?;
    notices::tell(&mut scene, misbehaving).await?;
    scene.settled("all of these are finished").await?;
    outage::outlast(&mut scene).await?;
    announcements::announce(&mut scene, others).await?;

    let Scene { connection, expected, announced, noted, .. } = scene;
    let deliveries = deliveries::deliveries(connection, &people, &announced).await?;
    let arrivals = stage.mailbox.received().into_iter().map(|letter| Arrival::of(letter, &deliveries)).collect();
    Ok(MailReport::new(&Facts { people, expected, deliveries, arrivals, noted }))
}
