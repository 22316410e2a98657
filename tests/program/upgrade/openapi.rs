//! Fetches the OpenAPI document for `make api`, which compares it with those of earlier releases.

use postrider::queue::Operator;
use postrider::web::api::tokens::{self, Scope};
use postrider::web::api::{Api, router};

use crate::upgrade::http;

#[tokio::test]
async fn the_document_of_the_api_can_be_kept_for_later_releases() {
    let database = support::database().await;
    let by = Operator::new("a test").unwrap();
    tokens::add(&mut database.connect().await, "turns the API on", &Scope::default(), &by).await.unwrap();
    let (address, _) = http::serve(router(Api::new(database.options()))).await;
    let (status, _, document) = http::ask(address, "GET /openapi.json", "none", "").await;
    assert_eq!(status, 200, "{document}");
    if let Some(file) = std::env::var_os("POSTRIDER_OPENAPI_FILE") {
        std::fs::write(file, document).unwrap();
    }
}
