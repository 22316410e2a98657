//! A server on this machine, and one request to it.

use std::net::SocketAddr;

use support::http::Request;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Serves `router` until the task is aborted or the test ends.
pub async fn serve(router: axum::Router) -> (SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (address, tokio::spawn(async move { axum::serve(listener, router).await.unwrap() }))
}

/// Status, head in lower case, and body of the answer to a line like `GET /path` with a body of JSON.
pub async fn ask(address: SocketAddr, line: &str, authorization: &str, body: &str) -> (u16, String, String) {
    let request = Request::new(address, line).http_1_1().header("Authorization", authorization);
    request.header("Content-Type", "application/json").body(body).send().await.into_parts()
}
