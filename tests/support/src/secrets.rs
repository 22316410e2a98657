//! Searches stored data for a secret. A plain search misses it in a `bytea`, which PostgreSQL prints in hex, and in base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// How many of a token's random bytes identify it.
const TOKEN_PREFIX_BYTES: usize = 12;

/// Whether `text` has the secret in clear, in hex or in base64. A secret that is base64 itself is also found by its bytes in hex.
pub fn reveals(text: &str, secret: &str) -> bool {
    let has_secret = |bytes: &Vec<u8>| bytes.windows(secret.len()).any(|window| window == secret.as_bytes());
    let is_in_hex = |bytes: &[u8]| text.contains(&String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))));
    text.contains(secret)
        || is_in_hex(secret.as_bytes())
        || decode_base64_runs(text).iter().any(has_secret)
        || decode_base64_runs(secret).iter().filter_map(|bytes| bytes.get(..TOKEN_PREFIX_BYTES)).any(is_in_hex)
}

/// Decodes each run of base64 or base64url from each of its first four characters, because its true start is unknown.
fn decode_base64_runs(text: &str) -> Vec<Vec<u8>> {
    let text = text.replace('\n', "").replace('-', "+").replace('_', "/");
    let mut decoded = Vec::new();
    for run in text.split(|c: char| !c.is_ascii_alphanumeric() && c != '+' && c != '/') {
        for start in 0..run.len().min(4) {
            let rest = &run[start..];
            let padding = "A".repeat(rest.len().next_multiple_of(4) - rest.len());
            decoded.push(STANDARD.decode(format!("{rest}{padding}")).unwrap());
        }
    }
    decoded
}
