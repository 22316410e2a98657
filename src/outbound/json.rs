//! Fetches an issuer's metadata and keys.

use serde_json::Value;

use super::header::{ACCEPT, HeaderValue};
use super::{Bytes, Destination, HeaderMap, HttpsClient, MAX_BODY_BYTES, Method, ReplyBody};
use crate::model::diagnosis::error_in_words;

/// Gets a JSON document. The error is a phrase for people.
pub(crate) async fn get_json(client: &HttpsClient, url: &str) -> Result<Value, String> {
    let destination = Destination::parse_with(url, client.policy()).map_err(|error| error.to_string())?;
    let headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static("application/json"))]);
    let reply = client.send(Method::GET, &destination, headers, Bytes::new()).await;
    let reply = reply.map_err(|reason| error_in_words(&reason.to_string()))?;
    if reply.status.get() != 200 {
        return Err(format!("the answer was {}", reply.status.get()));
    }
    match reply.body(MAX_BODY_BYTES).await {
        ReplyBody::Complete(json) => serde_json::from_slice(&json).map_err(|_| "the answer is not JSON".to_owned()),
        ReplyBody::Truncated(_) => Err("the answer broke off, or is over 64 KiB".to_owned()),
    }
}
