//! Names the limit in the answer to a body that is too large, which axum's own answer does not.

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_LENGTH;
use axum::response::Response;

/// Goes beside a `DefaultBodyLimit` of `most` bytes.
pub(crate) async fn name_limit(State(most): State<usize>, mut response: Response) -> Response {
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        response.headers_mut().remove(CONTENT_LENGTH);
        *response.body_mut() = format!("the body has more than {most} bytes; send less in one request").into();
    }
    response
}
