//! Signs a request to Amazon SES by AWS Signature Version 4, with a static key. The crate aws-sigv4 would bring four
//! more crates, and need nearly as much code around it.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use chrono::{DateTime, Utc};

use super::provider::{ProviderAccount, ProviderRequest};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The request's path must need no percent-encoding and have no query. Header names must be in lower case.
pub(super) fn sign(
    request: ProviderRequest,
    account: &ProviderAccount,
    region: &str,
    now: DateTime<Utc>,
) -> ProviderRequest {
    let time = now.format("%Y%m%dT%H%M%SZ").to_string();
    let request = request.header("x-amz-date", &time);

    let mut headers = request.headers.clone();
    headers.push(("host", account.host.clone()));
    headers.sort();
    let header_lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    let header_names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
    let body_hash = sha256_hex(&request.body);
    let canonical_request =
        format!("{}\n{}\n\n{header_lines}\n{header_names}\n{body_hash}", request.method, request.path);

    let scope = format!("{}/{region}/ses/aws4_request", now.format("%Y%m%d"));
    let string_to_sign = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256_hex(canonical_request.as_bytes()));
    let mut signing_key = format!("AWS4{}", account.key).into_bytes();
    for part in scope.split('/') {
        signing_key = hmac_sha256(&signing_key, part);
    }
    let signature = hex::encode(hmac_sha256(&signing_key, &string_to_sign));

    let credential = format!("{}/{scope}", account.user);
    request.header(
        "authorization",
        format!("{ALGORITHM} Credential={credential}, SignedHeaders={header_names}, Signature={signature}"),
    )
}

fn hmac_sha256(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}
