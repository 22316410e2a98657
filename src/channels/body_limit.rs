//! Names the limit in the response to a body that is too large, which axum's own answer does not.

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_LENGTH;
use axum::response::Response;

/// Goes beside a `DefaultBodyLimit` of `max_bytes`.
pub(crate) async fn add_limit_message(State(max_bytes): State<usize>, mut response: Response) -> Response {
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        response.headers_mut().remove(CONTENT_LENGTH);
        *response.body_mut() = format!("the body has more than {max_bytes} bytes; send less in one request").into();
    }
    response
}
