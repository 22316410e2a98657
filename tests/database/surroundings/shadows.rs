//! The search path names a schema before `pg_catalog` whose functions have the names and arguments of PostgreSQL's own.

use postrider::identity::{
    AnnouncementDraft, ReferenceDirectory, RevokedBy, Sessions, create_account, create_session, draft_announcement,
    preview_announcement, revoke_sessions, send_announcement,
};
use postrider::internal::inspect;
use postrider::queue::{self, Filter, Listing, Operator, Relocation};
use postrider::{Recorder, channels::Announcement};
use postrider_actors::Status;
use std::sync::Arc;

use crate::surroundings::job::{Letter, Letters, Written, channel_name, migrate_and_work};
use crate::surroundings::settings::set;
use support::TestDatabase;

/// Each function fails with its name when it is called. An argument type that PL/pgSQL cannot accept becomes text, or
/// the function is left out.
pub const SHADOWS: &str = r#"
    create schema shadows;
    set check_function_bodies = off;
    do $$
    declare
        f record;
    begin
        for f in
            select distinct on (p.proname, a.arguments) p.proname, a.arguments
              from pg_proc p
             cross join lateral (
                    select replace(pg_get_function_identity_arguments(p.oid), '"any"',
                                   case when p.provariadic <> 0 then 'text[]' else 'text' end) as arguments) a
             where p.pronamespace = 'pg_catalog'::regnamespace
               and not exists (select from unnest(p.proargtypes) t (type)
                                 join pg_type y on y.oid = t.type
                                where y.typtype = 'p' and y.typname not like 'any%')
               and a.arguments !~ '(ORDER BY|OUT |any)'
        loop
            begin
                execute format(
                    'create function shadows.%I(%s) returns text language plpgsql as
                     %L', f.proname, f.arguments, format('begin raise exception %L; end', 'captured: ' || f.proname));
            exception when others then
                raise exception '%(%): %', f.proname, f.arguments, sqlerrm;
            end;
        end loop;
    end
    $$;
"#;

async fn shadowed() -> TestDatabase {
    let database = support::empty_database().await;
    sqlx::raw_sql(SHADOWS).execute(&mut database.connect().await).await.unwrap();
    set(&database, &["search_path = shadows, public, pg_catalog"]).await;
    let captured = sqlx::query("select statement_timestamp()").execute(database.pool()).await.unwrap_err();
    assert!(captured.to_string().contains("captured: statement_timestamp"), "{captured}");
    database
}

#[tokio::test]
async fn functions_of_the_same_names_capture_no_call_of_the_queue() {
    let database = shadowed().await;
    migrate_and_work(&database, database.options()).await;
}

/// Hosts and operators call these functions on their own connections, whose settings Postrider does not change.
#[tokio::test]
async fn functions_of_the_same_names_capture_no_call_on_a_hosts_connection() {
    let database = shadowed().await;
    let host = &mut database.connect().await;
    postrider::migrate(host).await.unwrap();
    postrider::check_schema(host).await.unwrap();
    let (by, channel) = (Operator::new("a test").unwrap(), channel_name());
    let recorder = Recorder::new(Letters::default().channels());
    let many = (0..20).map(|_| Letter::to("many")).collect();
    recorder.record(host, &Written(many)).await.unwrap();
    let ids = recorder.record(host, &Written(vec![Letter::to("one"), Letter::to("two")])).await.unwrap().deliveries;

    let listing = Listing { status: None, channel: Some(channel.clone()), limit: 10 };
    assert_eq!(queue::list(host, &listing).await.unwrap().len(), 10);
    let filter = Filter { owner: Some("owner".into()), ..Filter::default() };
    assert_eq!(queue::search(host, &filter, 10).await.unwrap().rows.len(), 10);
    inspect::count(host, &filter).await.unwrap();
    inspect::overview(host, &["letters".to_owned()]).await.unwrap();
    queue::explain(host, ids[0], &[]).await.unwrap();
    let selected = queue::select(host, &filter, &Status::ALL, 10).await.unwrap();
    assert_eq!(queue::cancel_all(host, &selected.ids, selected.at, &by).await.unwrap().done.len(), 10);
    let selected = queue::select(host, &filter, &[Status::Cancelled], 10).await.unwrap();
    assert_eq!(queue::retry_all(host, &selected.ids, selected.at, &by).await.unwrap().done.len(), 10);
    queue::make_all_due(host, &channel, None, queue::Waiting::All, &by).await.unwrap();
    queue::hold(host, &channel, "owner", &by).await.unwrap();
    queue::hold(host, &channel, "owner", &by).await.unwrap();
    queue::holds(host, None, None, 10).await.unwrap();
    let owners = queue::owners(host, &channel, None, 10).await.unwrap();
    queue::count_by_owner(host, &channel, &owners, 10).await.unwrap();
    queue::supersede(host, ids[0]).await.unwrap();
    let other = "other".parse().unwrap();
    queue::relocate(host, (&channel, &other), Relocation::default(), &by).await.unwrap();

    let account = create_account(host, "ada").await.unwrap();
    create_session(host, account).await.unwrap();
    let revoked = revoke_sessions(host, &recorder, Sessions::OfAccount(account), RevokedBy::SignOut).await.unwrap();
    assert_eq!(revoked.sessions(), 1);
    let draft = AnnouncementDraft { subject: "news", text: "text", essential: false, created_by: "a test" };
    let announcement = draft_announcement(host, &draft).await.unwrap();
    preview_announcement(host, announcement).await.unwrap();
    let channel = Announcement::recording(Arc::new(ReferenceDirectory));
    let recorder = Recorder::new(postrider::Channels::new(vec![Arc::new(channel)]).unwrap());
    let sent = send_announcement(host, &recorder, announcement, &mut |_| ()).await.unwrap();
    assert_eq!(sent.value.recipients, 1);

    let path: String =
        sqlx::query_scalar("select pg_catalog.current_setting('search_path')").fetch_one(host).await.unwrap();
    assert_eq!(path, "shadows, public, pg_catalog");
}
