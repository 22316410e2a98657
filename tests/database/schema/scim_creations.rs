//! An upgrade notes the SCIM creations that releases before 0.12.0 may have sent without a note.

use crate::schema::fixture::{SchemaFixture, WAYS};

/// Each delivery is about a subject of its own, and has its case in `destination`.
const DELIVERIES: &str = "
    insert into postrider.deliveries
           (id, event_id, channel, owner, subject, destination, payload, status, attempt, created_at, history)
    select gen_random_uuid(), gen_random_uuid(), 'scim', s.id,
           case c.name when 'linked' then (select min(l.subject::text) from postrider_identity.scim_links l
                                            where l.destination_id = s.id)
                       when 'no subject' then 'all'
                       else gen_random_uuid()::text end,
           'case ' || c.name, '{}', c.status, 1, c.created_at::timestamptz,
           postrider.with_attempt(null, 1, 7, 'retried', 'replica', c.error, null)
      from postrider_identity.scim_destinations s,
           (values ('timed out', 'pending', 'timeout', '2020-01-01Z'),
                   ('bad gateway', 'failed', '502', '2020-01-01Z'),
                   ('refused', 'failed', '400', '2020-01-01Z'),
                   ('not connected', 'pending', 'connection', '2020-01-01Z'),
                   ('crashed', 'pending', 'sender_died', '2020-01-01Z'),
                   ('finished', 'succeeded', 'timeout', '2020-01-01Z'),
                   ('linked', 'pending', 'timeout', '2020-01-01Z'),
                   ('no subject', 'pending', 'timeout', '2020-01-01Z'),
                   ('since the notes', 'pending', 'timeout', '2100-01-01Z')) as c (name, status, error, created_at)
     where s.name = 'app'";

const NOTED: &str = "
    select d.destination
      from postrider_identity.scim_creations c
      join postrider.deliveries d on d.owner = c.destination_id::text and d.subject = c.subject::text
     where d.destination like 'case %' and c.first_sent_at <= d.created_at
     order by 1";

#[tokio::test]
async fn an_upgrade_notes_only_the_old_attempts_that_may_have_created_a_resource() {
    for (release, way) in ["0.11.0", "0.12.0"].into_iter().flat_map(|release| WAYS.map(|way| (release, way))) {
        let mut site = SchemaFixture::restored(release).await;
        site.run(":owner", DELIVERIES).await;

        site.migrate(":owner", way).await.unwrap();

        assert_eq!(site.texts(NOTED).await, ["case bad gateway", "case timed out"], "{release}, {way:?}");
        let too_late = "select subject::text from postrider_identity.scim_creations where first_sent_at > sent_at";
        assert_eq!(site.texts(too_late).await, [""; 0], "{release}, {way:?}");
        site.close().await;
    }
}
