//! Checks for `postrider doctor` that the issuer publishes the signing keys, because clients find them only there.

use serde_json::Value;

use super::check::CheckResult;
use crate::keys::signing::{SigningKey, SigningKeys};
use crate::outbound::json::get_json;
use crate::outbound::{Destination, HttpsClient};
use crate::service::plan;
use crate::service::settings::Settings;

const CHECK_NAME: &str = "published keys";
const COMPARE_MANUALLY_HINT: &str = "make the URL reachable from this machine, or compare the issuer's key set yourself with the \
                       output of `postrider keys jwks FILE`";
const SET_JWKS_URI_HINT: &str = "name the URL of the key set with --jwks-uri (POSTRIDER_JWKS_URI)";

/// Returns nothing if the settings lack an issuer or usable keys, because other checks report that.
pub(super) async fn run_checks(settings: &Settings, jwks_uri: Option<&str>) -> Vec<CheckResult> {
    let (Ok(issuer), Ok(keys)) = (plan::validate_issuer(&settings.issuer), plan::read_signing_keys(settings)) else {
        return Vec::new();
    };
    let Ok(client) = plan::build_client(settings) else { return Vec::new() };
    let jwks_uri = match jwks_uri {
        Some(uri) => uri.to_owned(),
        None => match find_jwks_uri(&client, &issuer).await {
            Ok(uri) => uri,
            Err(check) => return vec![check],
        },
    };
    match get_json(&client, &jwks_uri).await {
        Ok(set) => match set.get("keys").and_then(Value::as_array) {
            Some(published) => compare_keys(&keys, published, &jwks_uri),
            None => vec![CheckResult::warn(
                CHECK_NAME,
                format!("{jwks_uri} is no key set: it has no `keys`"),
                SET_JWKS_URI_HINT,
            )],
        },
        Err(why) => {
            vec![CheckResult::warn(CHECK_NAME, format!("{jwks_uri} could not be read: {why}"), COMPARE_MANUALLY_HINT)]
        }
    }
}

/// Reads the URL of the key set from the issuer's metadata (OpenID Connect Discovery 1.0, 4).
async fn find_jwks_uri(client: &HttpsClient, issuer: &str) -> Result<String, CheckResult> {
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let metadata = get_json(client, &url)
        .await
        .map_err(|why| CheckResult::warn(CHECK_NAME, format!("{url} could not be read: {why}"), SET_JWKS_URI_HINT))?;
    let text = |member: &str| metadata.get(member).and_then(Value::as_str);
    match text("issuer") {
        Some(named) if named != issuer => Err(CheckResult::fail(
            CHECK_NAME,
            format!("the issuer calls itself {named:?}, but --issuer is {issuer:?}: clients refuse the tokens"),
            "give --issuer (POSTRIDER_ISSUER) exactly as the issuer's metadata has it",
        )),
        _ => match text("jwks_uri").map(|uri| Destination::parse_with(uri, client.policy())) {
            Some(Ok(destination)) => Ok(destination.as_str().to_owned()),
            Some(Err(error)) => Err(CheckResult::warn(
                CHECK_NAME,
                format!("{url} has a jwks_uri that is refused: {error}"),
                SET_JWKS_URI_HINT,
            )),
            None => Err(CheckResult::warn(CHECK_NAME, format!("{url} names no jwks_uri"), SET_JWKS_URI_HINT)),
        },
    }
}

/// Returns one check for each key with a problem, or one for all keys.
fn compare_keys(keys: &SigningKeys, published: &[Value], jwks_uri: &str) -> Vec<CheckResult> {
    let signs = |key: &SigningKey| keys.signer(key.algorithm()).is_some_and(|signer| signer.kid() == key.kid());
    let problems: Vec<CheckResult> =
        keys.iter().filter_map(|key| check_key(key, signs(key), published, jwks_uri)).collect();
    if problems.is_empty() {
        let kids: Vec<&str> = keys.iter().map(SigningKey::kid).collect();
        return vec![CheckResult::pass(CHECK_NAME, format!("{jwks_uri} has {}", kids.join(", ")))];
    }
    problems
}

/// Returns `None` if the issuer publishes `key` correctly. `signs` is false for a key that is only published.
fn check_key(key: &SigningKey, signs: bool, published: &[Value], jwks_uri: &str) -> Option<CheckResult> {
    let kid = key.kid();
    let algorithm = key.algorithm().as_str();
    let string_member = |jwk: &Value, member: &str| jwk.get(member).and_then(Value::as_str).map(str::to_owned);
    let publish_hint = format!("add this key to the issuer's key set: {}", key.jwk());

    let with_same_id = published.iter().find(|jwk| string_member(jwk, "kid").as_deref() == Some(kid));
    let with_same_key = published.iter().find(|jwk| key.is_published_as(jwk));
    let (found, fix) = match (with_same_id, with_same_key) {
        (Some(jwk), _) if key.is_published_as(jwk) => match string_member(jwk, "alg") {
            Some(other) if other != algorithm => (
                format!("{jwks_uri} has {kid} for the algorithm {other:?}, but it signs with {algorithm}"),
                format!("publish it with \"alg\": \"{algorithm}\""),
            ),
            _ => return None,
        },
        (Some(_), _) => (
            format!("{jwks_uri} has another key with the id {kid}: clients refuse the tokens that Postrider signs"),
            format!(
                "sign with the issuer's key, or give Postrider's key an id of its own (FILE#KID). Then {publish_hint}"
            ),
        ),
        (None, Some(jwk)) => match string_member(jwk, "kid") {
            Some(other) => (
                format!("{jwks_uri} has the key {kid} under another id, {other:?}: clients do not find it"),
                format!("append the published id to the file name: --signing-key 'FILE#{}'", other.escape_default()),
            ),
            None => (format!("{jwks_uri} has the key {kid} without an id: some clients do not find it"), publish_hint),
        },
        (None, None) if signs => {
            (format!("{jwks_uri} lacks {kid}, which signs: clients refuse its tokens"), publish_hint)
        }
        (None, None) => (format!("{jwks_uri} lacks {kid}, which does not sign yet"), publish_hint),
    };

    // A key that does not sign yet does no harm.
    Some(if signs { CheckResult::fail(CHECK_NAME, found, fix) } else { CheckResult::warn(CHECK_NAME, found, fix) })
}
