//! The role under which the tests run the program. It has exactly the grants that the manual prints.

use sqlx::{AssertSqlSafe, PgConnection};

pub const NAME: &str = "postrider_test_app";

/// The statements under "Privileges" in the manual, for `role`.
pub fn grants_of_the_manual(role: &str) -> String {
    let (_, rights) = crate::manual_page("docs/install.md").split_once("## Privileges").unwrap();
    let grants = rights.split("```sql").nth(1).unwrap().split("```").next().unwrap();
    grants.replace(" to app;", &format!(" to {role};"))
}

/// Creates the role, unless another test has.
pub async fn create(connection: &mut PgConnection) {
    sqlx::raw_sql(AssertSqlSafe(creation())).execute(connection).await.unwrap();
}

pub(crate) fn creation() -> String {
    format!(
        "do $$ begin create role {NAME} login password '{NAME}';
         exception when duplicate_object or unique_violation then null; end $$"
    )
}

/// Replaces the login of a URL.
pub fn log_in(url: &str) -> String {
    let mut url = url::Url::parse(url).unwrap();
    if url.has_host() && url.set_username(NAME).is_ok() && url.set_password(Some(NAME)).is_ok() {
        return url.into();
    }
    let others = url.query().unwrap_or_default().split('&').filter(|pair| !pair.starts_with("user="));
    let query = format!("{}&user={NAME}&password={NAME}", others.collect::<Vec<_>>().join("&"));
    url.set_query(Some(&query));
    url.into()
}
