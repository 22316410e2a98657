//! The OpenAPI document in the repository says the same as the program.

use serde_json::Value;

use super::{ApiServer, Client};

async fn served() -> Value {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    Client { serve: &serve, token: &site.token(&["backend"]).await }.ask("GET /openapi.json").await.is(200)
}

#[tokio::test]
async fn the_document_in_the_manual_is_current() {
    let (file, served) = (support::repository("docs/openapi.json"), format!("{:#}\n", served().await));
    if std::env::var_os("POSTRIDER_RENEW_OPENAPI").is_some() {
        std::fs::write(&file, &served).unwrap();
    }
    assert!(std::fs::read_to_string(file).unwrap() == served, "docs/openapi.json is stale: run `make openapi`");
}

#[tokio::test]
async fn every_body_and_answer_has_a_name() {
    let document = served().await;
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let messages = operation["responses"].as_object().unwrap().values().chain([&operation["requestBody"]]);
            for content in messages.filter_map(|message| message["content"].get("application/json")) {
                assert!(content["schema"]["$ref"].is_string(), "{method} {path}: {content}");
            }
        }
    }
}
