//! No SQL function depends on its caller's collation or settings, or on PostgreSQL's md5.
//!
//! `calls.sql` uses every function and trigger. It runs for a plain caller and for unusual ones, and must come to the same.
//! A new function needs a line there, and these parts:
//!
//! - `set search_path`, and [`PLANNER`] if it searches a table that grows.
//! - If it takes text, a first statement that calls it again with the default collation. PL/pgSQL gives the collation of
//!   the arguments to every variable, and the indexes serve only the default one. The initial values of variables come
//!   before that statement, so they must not search a table or a text.
//!
//! A function that is one expression needs neither if it is written as `language sql … return`. PostgreSQL then resolves its
//! names and collations when it is created, and puts the expression in the place of each call.
//!
//! Four functions on a login's way do without both, to save time. The head of `record_one.sql` has their rule.

use sqlx::postgres::PgDatabaseError;
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::surroundings::shadows::SHADOWS;
use support::TestDatabase;
use support::sql::execute;

/// The planner's settings that a function fixes together. Without `jit`, a step that is switched off but needed would be
/// compiled in each call.
const PLANNER: [&str; 5] = ["enable_seqscan", "enable_indexscan", "enable_nestloop", "enable_sort", "jit"];

/// The tables that grow have at least 300 rows each.
const MOST_ROWS_READ: i64 = 100;
/// These calls read a row of each period, or all addresses, for every caller.
const READ_MORE: [&str; 4] = [".deliveries_of(", ".purge_account(", ".erase(", ".erase_accounts("];
/// These need the settings of their callers, so `calls.sql` uses them only through those.
const INNER: [&str; 3] = ["periods", "record_one", "record_webhooks"];
/// These run only inside functions that have fixed the search path and the collation.
const WITHOUT_OWN_PATH: [&str; 4] = ["call_with_json", "call_with_texts", "record_one", "record_webhooks"];
const MISTAKES: usize = 5;

/// Makes md5 an error, as it is on a server in FIPS mode.
const WITHOUT_MD5: &str = "alter function md5(text) rename to refused; alter function md5(bytea) rename to refused";

const OURS: &str = "p.pronamespace in ('postrider'::regnamespace, 'postrider_identity'::regnamespace)";

/// The collation of a caller's text, and the statements that set its session up.
const CALLERS: [(&str, &str); 9] = [
    ("public.caseless", ""),
    ("\"POSIX\"", ""),
    ("\"default\"", "set search_path = shadows, public, pg_catalog"),
    (
        "\"default\"",
        "set timezone = 'Europe/Berlin'; set datestyle = 'German, DMY'; set intervalstyle = sql_standard;
         set bytea_output = escape; set extra_float_digits = -15; set lc_time = 'de_DE.UTF-8';
         set lc_numeric = 'de_DE.UTF-8'; set lc_monetary = 'de_DE.UTF-8'",
    ),
    (
        "\"default\"",
        "set standard_conforming_strings = off; set backslash_quote = off; set array_nulls = off;
         set transform_null_equals = on; set quote_all_identifiers = on; set client_min_messages = error;
         set plpgsql.extra_errors = 'all'; set row_security = off; set postrider.notify = 'perhaps'",
    ),
    (
        "\"default\"",
        "set enable_indexscan = off; set enable_indexonlyscan = off; set enable_bitmapscan = off; set enable_nestloop = off;
         set plan_cache_mode = force_generic_plan; set jit = off",
    ),
    (
        "\"default\"",
        "set enable_sort = off; set enable_hashagg = off; set enable_hashjoin = off; set enable_material = off;
         set enable_seqscan = off; set plan_cache_mode = force_custom_plan; set jit = off",
    ),
    ("\"default\"", "set seq_page_cost = 0; set parallel_setup_cost = 0; set min_parallel_table_scan_size = 0"),
    ("\"default\"", WITHOUT_MD5),
];

fn calls() -> impl Iterator<Item = &'static str> {
    include_str!("calls.sql").lines().filter(|line| !line.is_empty() && !line.starts_with("--"))
}

async fn texts(connection: &mut PgConnection, query: &str) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar(AssertSqlSafe(query.to_owned())).persistent(false).fetch_all(connection).await
}

/// The observations of one caller.
#[derive(Default)]
struct Run {
    /// The result of each call, and then the rows that all have written.
    results: Vec<String>,
    /// The rows that each call has read.
    reads: Vec<i64>,
    /// The errors, each with the functions that it passed through.
    errors: Vec<String>,
    /// The functions that have returned.
    called: Vec<String>,
}

impl Run {
    /// The calls that have read more than an index would.
    fn scans(&self, plain: &Self) -> Vec<String> {
        let scan = |(call, (read, plain)): (&str, (&i64, &i64))| {
            let expected = if READ_MORE.iter().any(|name| call.contains(name)) { *plain } else { 0 };
            (*read > expected + MOST_ROWS_READ).then(|| format!("{call}: read {read} rows"))
        };
        calls().zip(self.reads.iter().zip(&plain.reads)).filter_map(scan).collect()
    }
}

/// Makes all calls in a session of its own, so that no plan is cached, and rolls them back.
async fn run(database: &TestDatabase, collation: &str, settings: &str) -> Run {
    let (mut run, connection) = (Run::default(), &mut database.connect().await);
    let begin = format!("begin; set track_functions = 'all'; create domain label as text collate {collation}");
    execute(connection, &format!("{begin}; {settings}")).await;
    let rows_read = async |connection: &mut PgConnection| -> i64 {
        sqlx::query_scalar("select host.rows_read()").fetch_one(connection).await.unwrap()
    };
    for call in calls() {
        let before = rows_read(connection).await;
        let is_query = call.starts_with("select");
        let statement = if is_query { format!("select host.shown(r) from ({call}) r") } else { call.to_owned() };
        execute(connection, "savepoint call").await;
        let result = match texts(connection, &statement).await {
            Ok(rows) => rows.join(" "),
            Err(error) => {
                execute(connection, "rollback to call").await;
                let error = error.as_database_error().unwrap().downcast_ref::<PgDatabaseError>();
                run.errors.push(format!("{call}: {error} in {}", error.r#where().unwrap_or_default()));
                error.message().to_owned()
            }
        };
        run.results.push(format!("{call}: {result}"));
        run.reads.push(rows_read(connection).await - before);
    }
    run.results.extend(texts(connection, "select * from host.written()").await.unwrap());
    run.called = texts(connection, "select funcname::text from pg_stat_xact_user_functions").await.unwrap();
    execute(connection, "rollback").await;
    run
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn every_function_does_the_same_by_its_indexes_whatever_the_callers_collation_and_settings() {
    support::peer::needed(); // the German locale
    let database = support::database().await;
    let connection = &mut database.connect().await;
    execute(connection, SHADOWS).await;
    execute(connection, include_str!("fixture.sql")).await;
    // A server without ICU has no collation that ignores case.
    let caseless = "create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";
    if texts(connection, caseless).await.is_err() {
        execute(connection, "create collation caseless (locale = 'de_DE.UTF-8')").await;
    }

    let plain = run(&database, "\"default\"", "").await;
    assert_eq!(plain.errors.len(), MISTAKES, "{:#?}", plain.errors);
    let mut faults = plain.scans(&plain);
    let all = format!("select proname::text, prorettype = 'trigger'::regtype from pg_proc p where {OURS}");
    let all: Vec<(String, bool)> = sqlx::query_as(AssertSqlSafe(all)).fetch_all(&mut *connection).await.unwrap();
    for (name, is_trigger) in all {
        let call = format!(".{name}(");
        let has_fired = plain.called.contains(&name) || plain.errors.iter().any(|error| error.contains(&call));
        if !(if is_trigger {
            has_fired
        } else {
            INNER.contains(&name.as_str()) || calls().any(|line| line.contains(&call))
        }) {
            faults.push(format!("calls.sql does not use {name}"));
        }
    }
    for (collation, settings) in CALLERS {
        let other = run(&database, collation, settings).await;
        let differs = other.results.iter().zip(&plain.results).find(|(other, plain)| other != plain);
        let mut found = other.scans(&plain);
        found.extend(differs.map(|(other, plain)| format!("{other}\n  and not {plain}")));
        if other.results.len() != plain.results.len() {
            found.push("another number of rows was written".to_owned());
        }
        faults.extend(found.iter().map(|fault| format!("with {collation}, {settings}\n  {fault}")));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// The calls cannot reach every statement of every function. These parts protect all of them.
#[tokio::test]
async fn every_function_fixes_its_search_path_and_its_collation() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let planner = PLANNER.join(",");
    let lacking = format!(
        r#"select p.proname || ' ' || rule.lack
             from pg_proc p
            cross join lateral (select array(select split_part(unnest(p.proconfig), '=', 1))) as fixed (settings)
            cross join lateral (values
                  ('needs set search_path', 'search_path=pg_catalog, pg_temp' = any (p.proconfig)),
                  ('needs all of {planner}', fixed.settings @> '{{{planner}}}' or not fixed.settings && '{{enable_seqscan}}'),
                  ('must begin with the check of its collation',
                   p.prosrc ~ '\nbegin\n    (if|<<short_way>>\s+begin\s+exit short_way when) pg_collation_for\(\w+\) <> ''"default"'' '
                   or p.prosrc ~ '^\nbegin\n    return postrider[.]\w+\([\w\s,]*\)( is null)?;' -- The function that it calls checks.
                   or not exists (select from pg_type t where t.oid = any (p.proargtypes) and t.typcollation <> 0))
                  ) as rule (lack, is_kept)
            where {OURS} and p.prosqlbody is null and rule.is_kept is not true
            order by 1"#
    );
    let exceptions = WITHOUT_OWN_PATH.map(|name| {
        [format!("{name} must begin with the check of its collation"), format!("{name} needs set search_path")]
    });
    // This one takes no text, and has only a name with its schema.
    let without_text = vec!["call_this_database needs set search_path".to_owned()];
    assert_eq!(texts(connection, &lacking).await.unwrap(), [without_text, exceptions.concat()].concat());
    let unqualified = format!(
        r"select p.proname || ': ' || variable
            from pg_proc p, string_to_table(substring(p.prosrc from '(?s)\ndeclare\n(.*?)\nbegin\n'), E'\n') as variable
           where {OURS} and p.proconfig is null and variable !~ '^ *(--|\w+ +(pg_catalog|postrider)[.])'"
    );
    assert_eq!(texts(connection, &unqualified).await.unwrap(), [""; 0]);
    let definers = format!("select proname::text from pg_proc p where {OURS} and prosecdef and proconfig is null");
    assert_eq!(texts(connection, &definers).await.unwrap(), [""; 0]);
}

/// Ids are stored, so they must be the same on every server and in every release.
#[tokio::test]
async fn ids_are_the_same_on_a_server_that_refuses_md5() {
    let database = support::database().await;
    let mut connection = database.connect().await;
    // The lengths cover every padding, in up to five blocks.
    let names = "create table names as
                 select name, md5('postrider account ' || name)::uuid as account, md5('postrider group ' || name)::uuid as team
                   from generate_series(0, 130) n, unnest(array[repeat('x', n), left(repeat('ÿ€' || n, n), n)]) as name";
    execute(&mut connection, names).await;
    let changed = "select name from names
                    where (postrider.account_id(name), postrider.group_id(name)) is distinct from (account, team)";
    assert_eq!(texts(&mut connection, changed).await.unwrap(), [""; 0]);
    execute(&mut connection, WITHOUT_MD5).await;
    connection.close().await.unwrap();

    // Parallel queries cannot catch an error.
    let connection = &mut database.connect().await;
    let parallel = "set parallel_setup_cost = 0; set parallel_tuple_cost = 0; set min_parallel_table_scan_size = 0";
    execute(connection, parallel).await;
    assert!(texts(connection, "select md5('')").await.is_err());
    assert_eq!(texts(connection, changed).await.unwrap(), [""; 0]);
}
