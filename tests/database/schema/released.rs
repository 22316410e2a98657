//! SQL that hosts and operators wrote for the last release works on an upgraded and on a new database.

use support::releases::{self, LAST};

use crate::schema::fixture::{SchemaFixture, Way};

/// `doctor` prints a grant with the types of any function that a role may not call, so all but triggers are released.
const FUNCTIONS: &str = "
    select format('%s(%s) returns %s', oid::regproc, pg_get_function_arguments(oid), pg_get_function_result(oid)),
           oid::regprocedure::text
      from pg_proc
     where pronamespace::regnamespace::text like 'postrider%' and prorettype <> 'trigger'::regtype";

/// The defaults that were changed on purpose: a part of a released signature, and what it is today.
const NEW_DEFAULTS: [(&str, &str); 1] =
    [("user_name text, address text DEFAULT NULL::text", "user_name text, address text DEFAULT '<unchanged>'::text")];

/// A running statement reads a function's new text in its old language.
const IN_ANOTHER_LANGUAGE: &str =
    "select p.proname::text from pg_proc p join languages l using (oid) where p.prolang <> l.prolang";

/// The part of a release's `.hosts.sql` under a heading.
fn part<'a>(text: &'a str, heading: &str) -> &'a str {
    text.split("\n-- # ").find_map(|part| part.strip_prefix(heading)).unwrap_or_default()
}

async fn functions(site: &mut SchemaFixture) -> Vec<(String, String)> {
    sqlx::query_as(FUNCTIONS).fetch_all(&mut site.connection).await.unwrap()
}

/// Compares the functions, and grants each as `doctor` prints it and as the manual does.
async fn grant_each(site: &mut SchemaFixture, promised: &[(String, String)]) {
    let now = functions(site).await;
    let is_kept = |(signature, types): &(String, String)| {
        let expected = NEW_DEFAULTS.iter().fold(signature.clone(), |text, (old, new)| text.replace(old, new));
        now.contains(&(expected, types.clone()))
    };
    let changed: Vec<_> = promised.iter().filter(|function| !is_kept(function)).collect();
    assert!(changed.is_empty(), "functions of {LAST} have changed; give the new form a new name: {changed:#?}");
    let names = promised.iter().map(|(_, types)| types.split('(').next().unwrap());
    let grants = promised.iter().map(|(_, types)| types.as_str()).chain(names);
    site.run(
        "none",
        &grants.map(|one| format!("grant execute on function {one} to :app;")).collect::<Vec<_>>().concat(),
    )
    .await;
}

#[tokio::test]
async fn the_grants_calls_and_dependent_objects_of_the_last_release_work_on_an_upgraded_and_on_a_new_database() {
    let text = std::fs::read_to_string(releases::file(LAST, ".hosts.sql")).unwrap();
    let [grants, objects, calls] = ["Grants", "Objects", "Calls"].map(|heading| part(&text, heading));
    let mut upgraded = SchemaFixture::restored(LAST).await;
    let promised = functions(&mut upgraded).await;
    // A dump has no privileges, so close the functions as the release did.
    let close = "select format('revoke execute on function %s from public;', oid::regprocedure) from pg_proc
                      where prosecdef and pronamespace::regnamespace::text like 'postrider%'";
    let close = upgraded.texts(close).await.concat();
    upgraded.run(":owner", &close).await;
    upgraded.run(":owner", objects).await;
    let before = "create temporary table languages as select oid, prolang from pg_proc";
    upgraded.run("none", before).await;
    upgraded.migrate(":owner", Way::Migrate).await.unwrap();
    assert_eq!(upgraded.texts(IN_ANOTHER_LANGUAGE).await, [""; 0], "give the new form a new name");

    let mut new = SchemaFixture::of(support::database().await).await;
    new.run("none", objects).await;
    let dumped = "select format('create or replace view %I as %s', viewname, definition) from pg_views where schemaname = 'public'
                       union all select pg_get_functiondef(oid) || ';' from pg_proc where pronamespace = 'public'::regnamespace";
    let dumped = upgraded.texts(dumped).await.concat();
    for mut site in [upgraded, new] {
        site.run("none", grants).await;
        site.run("none", "grant all on all tables in schema public to :app; revoke execute on all functions in schema postrider from :app").await;
        grant_each(&mut site, &promised).await;
        site.run(":app", calls).await;
        site.run("none", &dumped).await;
        site.run(":app", calls).await;
        site.close().await;
    }
}

#[tokio::test]
async fn a_statement_that_began_before_the_upgrade_goes_on_calling_its_functions() {
    let database = support::empty_database().await;
    let (host, operator) = (&mut database.connect().await, &mut database.connect().await);
    sqlx::raw_sql(sqlx::AssertSqlSafe(releases::dump(LAST))).execute(&mut *operator).await.unwrap();
    let begin = "begin;
                 declare running cursor for
                     select postrider.new_id(), postrider.group_id(n::text), postrider.account_id(n::text),
                            postrider.send_webhook('nobody', 'a', '1')
                       from generate_series(1, 2) n";
    sqlx::raw_sql(begin).execute(&mut *host).await.unwrap();
    postrider::migrate(operator).await.unwrap();
    // The session learns of the new functions when it locks a table.
    sqlx::raw_sql("select from postrider.channels; fetch all from running").execute(host).await.unwrap();
}

#[tokio::test]
async fn a_role_that_was_granted_each_table_by_name_gets_the_new_table_of_scim() {
    let mut site = SchemaFixture::restored("0.11.0").await;
    site.run(":owner", "grant select, insert on postrider_identity.scim_links to :app").await;
    site.migrate(":owner", Way::Migrate).await.unwrap();

    let granted = "select a.privilege_type from pg_class c, aclexplode(c.relacl) a
                    where c.relname = 'scim_creations' and a.grantee <> c.relowner order by 1";
    assert_eq!(site.texts(granted).await, ["INSERT", "SELECT"]);
    site.close().await;
}
