//! The tables that the migrations of the identity schema make.

/// A purge searches every table that refers to the deleted rows, so each foreign key needs an index.
#[tokio::test]
async fn every_foreign_key_of_the_domain_has_an_index_that_begins_with_it() {
    let database = support::database().await;
    let bare: Vec<String> = sqlx::query_scalar(
        "select c.conrelid::regclass || '.' || a.attname
           from pg_constraint c
           join pg_attribute a on a.attrelid = c.conrelid and a.attnum = c.conkey[1]
          where c.contype = 'f' and c.connamespace = 'postrider_identity'::regnamespace
            and not exists (
                select from pg_index i
                 where i.indrelid = c.conrelid and i.indkey[0] = c.conkey[1]
                   and (i.indpred is null or pg_get_expr(i.indpred, i.indrelid) = format('(%I IS NOT NULL)', a.attname)))
          order by 1",
    )
    .fetch_all(database.pool())
    .await
    .unwrap();
    // Clients are few and deleted by hand, so these two need no index.
    let known =
        ["postrider_identity.oidc_authorization_codes.client_id", "postrider_identity.oidc_session_clients.client_id"];
    assert_eq!(bare, known);
}
