//! While one release replaces another, the older one goes on writing to the newer schema.

use sqlx::{AssertSqlSafe, Connection, Row};

use crate::upgrade::{DROPPED_COLUMNS, DUMP, dump};
use support::migrate;
use support::releases::{self, LAST};

/// New columns have defaults, and no constraint refuses the rows of the last release.
#[tokio::test]
async fn every_row_can_be_written_as_the_last_release_writes_it() {
    let file = releases::file(LAST, DUMP);
    let database = dump::restore(&file, 1).await;
    let columns: Vec<(String, String)> = sqlx::query_as(
        "select format('%I.%I', c.table_schema, c.table_name), string_agg(quote_ident(c.column_name), ', ')
           from information_schema.columns c
          where c.table_schema in ('postrider', 'postrider_identity') and c.table_name || '.' || c.column_name <> all ($1)
          group by 1",
    )
    .bind(DROPPED_COLUMNS)
    .fetch_all(database.pool())
    .await
    .unwrap();
    let mut connection = database.connect().await;
    migrate(&mut connection).await;
    // Switch off triggers and foreign keys, because all rows of a table are deleted and inserted at once.
    sqlx::raw_sql("set session_replication_role = replica").execute(&mut connection).await.unwrap();
    for (table, columns) in columns {
        let again = format!(
            "create temporary table before as select {columns} from {table};
             delete from {table};
             insert into {table} ({columns}) overriding system value select {columns} from before;
             drop table before"
        );
        let written = sqlx::raw_sql(AssertSqlSafe(again)).execute(&mut connection).await;
        written.unwrap_or_else(|error| panic!("{LAST} cannot write to {table} any more: {error}"));
    }
    connection.close().await.unwrap();
}

/// The statements record two deliveries of a key, claim and deliver the first, and make the second claimable.
#[tokio::test]
async fn the_central_statements_of_the_last_release_run_beside_todays() {
    let file = releases::file(LAST, ".statements.sql");
    let database = support::database().await;
    let (connection, mut rows) = (&mut database.connect().await, Vec::new());
    // Statements that are sent together share one statement_timestamp.
    for statements in std::fs::read_to_string(file).unwrap().replace("\nexecute ", "\0execute ").split('\0') {
        let answer = sqlx::raw_sql(AssertSqlSafe(statements)).fetch_all(&mut *connection).await;
        rows = answer.unwrap_or_else(|error| panic!("{error}"));
    }
    let delivered = "first succeeded true, second pending true";
    assert_eq!(rows.last().unwrap().get::<String, _>(0), delivered);
}
