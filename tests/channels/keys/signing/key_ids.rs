//! The id of a key is the one that the issuer publishes: from a JWK, from the setting, or else the thumbprint.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::keys::signing::{InvalidKeyId, KeyFile, KeyProblem, SigningKey, SigningKeys, SigningKeysError};
use serde_json::{Value, json};
use support::{TempDirExt, temp_dir};

use crate::keys::support::{KEY_FILES, key, key_path, key_text, token};
use crate::logout::token::checker::{Expected, failed_checks, take_apart};

/// The JWK of each PEM file, with its `kid`.
const JWKS: [(&str, &str, &str); 3] = [
    ("p256.jwk", "p256_pkcs8.pem", "sig-2026/ec"),
    ("rsa2048.jwk", "rsa2048_pkcs8.pem", "sig-2026/rsa"),
    ("ed25519.jwk", "ed25519_pkcs8.pem", "sig-2026/ed"),
];

fn changed(file: &str, change: impl FnOnce(&mut Value)) -> Result<SigningKey, KeyProblem> {
    let mut jwk: Value = serde_json::from_str(&key_text(file)).unwrap();
    change(&mut jwk);
    SigningKey::from_jwk(&jwk.to_string())
}

#[test]
fn a_jwk_is_the_key_of_the_pem_file_under_its_own_id_and_clients_find_it_by_that() {
    for (jwk, pem, kid) in JWKS {
        let (named, thumbprint) = (key(jwk), key(pem));
        assert_eq!(named.kid(), kid);
        let mut expected = thumbprint.jwk();
        expected["kid"] = json!(kid);
        assert_eq!(named.jwk(), expected, "{jwk}");
        let security_event = named.sign_jwt("secevent+jwt", &json!({})).unwrap();
        assert_eq!(take_apart(&security_event).unwrap().header["kid"], kid);
        let algorithm = named.algorithm();
        let keys = SigningKeys::new(vec![named]).unwrap();
        let signed = token().sign(&keys, algorithm).unwrap();
        assert_eq!(take_apart(&signed).unwrap().header["kid"], kid);
        assert!(failed_checks(&signed, &keys.jwks(), &Expected::of(algorithm)).is_empty());
    }
}

#[test]
fn a_jwk_without_a_kid_has_the_thumbprint_and_a_set_of_one_key_is_that_key() {
    let unnamed = changed("p256.jwk", |jwk| drop(jwk.as_object_mut().unwrap().remove("kid"))).unwrap();
    assert_eq!(unnamed.kid(), key("p256_pkcs8.pem").kid());
    assert_eq!(changed("rsa2048.jwk", |jwk| *jwk = json!({ "keys": [jwk.take()] })).unwrap().kid(), "sig-2026/rsa");
    let two = changed("p256.jwk", |jwk| *jwk = json!({ "keys": [jwk.clone(), jwk.take()] }));
    assert_eq!(two.unwrap_err(), KeyProblem::SeveralKeys);
}

#[test]
fn a_jwk_that_cannot_sign_is_refused_with_the_reason() {
    let without = |file, member: &'static str| changed(file, |jwk| drop(jwk.as_object_mut().unwrap().remove(member)));
    let with = |file, member: &'static str, value: Value| changed(file, |jwk| jwk[member] = value);
    for (refused, problem) in [
        (SigningKey::from_jwk("{"), KeyProblem::Damaged),
        (SigningKey::from_jwk("{}"), KeyProblem::Damaged),
        (SigningKey::from_jwk(r#"{"keys":[]}"#), KeyProblem::Damaged),
        (without("p256.jwk", "d"), KeyProblem::PublicKey),
        (without("rsa2048.jwk", "d"), KeyProblem::PublicKey),
        (without("ed25519.jwk", "d"), KeyProblem::PublicKey),
        (without("rsa2048.jwk", "qi"), KeyProblem::Damaged),
        (with("p256.jwk", "crv", json!("P-384")), KeyProblem::OtherCurve("P-384")),
        (with("ed25519.jwk", "crv", json!("X25519")), KeyProblem::Unsupported),
        (with("p256.jwk", "kty", json!("oct")), KeyProblem::Unsupported),
        (with("p256.jwk", "x", json!("AAAA")), KeyProblem::Damaged),
        (with("p256.jwk", "y", json!("not base64!")), KeyProblem::Damaged),
        (with("p256.jwk", "d", json!("A".repeat(42) + "E")), KeyProblem::Unsupported),
        (with("ed25519.jwk", "d", json!("A".repeat(43))), KeyProblem::Unsupported),
        (with("rsa2048.jwk", "dp", json!("AQAB")), KeyProblem::Unsupported),
        (with("p256.jwk", "kid", json!(7)), KeyProblem::Damaged),
        (with("p256.jwk", "kid", json!("")), KeyProblem::Damaged),
    ] {
        assert_eq!(refused.unwrap_err(), problem);
    }
}

#[test]
fn a_setting_names_the_id_after_the_file() {
    let named = |setting: &str| KeyFile::parse(key_path(setting));
    let file = named("p256_pkcs8.pem#issuer#1").unwrap();
    assert_eq!(file.path(), key_path("p256_pkcs8.pem"));
    assert_eq!(file.read().unwrap().kid(), "issuer#1");
    assert_eq!(named("p256.jwk#other").unwrap().read().unwrap().kid(), "other", "the setting wins");
    for (_, pem) in KEY_FILES {
        assert_eq!(named(pem).unwrap().read().unwrap().kid(), key(pem).kid());
    }
    for refused in [String::new(), "a\nb".to_owned(), "x".repeat(256)] {
        assert_eq!(named(&format!("p256_pkcs8.pem#{refused}")).unwrap_err(), InvalidKeyId, "{refused:?}");
        assert_eq!(key("p256_pkcs8.pem").with_kid(refused).unwrap_err(), InvalidKeyId);
    }

    let folder = temp_dir();
    let with_hash = folder.join("old#1.pem");
    std::fs::copy(key_path("p256_pkcs8.pem"), &with_hash).unwrap();
    let found = KeyFile::parse(&with_hash).unwrap();
    assert_eq!((found.path(), found.read().unwrap().kid()), (&*with_hash, key("p256_pkcs8.pem").kid()));
}

/// A change of the id needs both for a while, like a change of the key.
#[test]
fn a_key_can_be_published_under_two_ids_but_an_id_names_one_key() {
    let file = |setting: &str| KeyFile::parse(key_path(setting)).unwrap();
    let both = SigningKeys::from_key_files(&[file("p256_pkcs8.pem"), file("p256_pkcs8.pem#new")]).unwrap();
    assert_eq!(both.iter().count(), 2);
    let clash = SigningKeys::from_key_files(&[file("p256_pkcs8.pem#a"), file("ed25519_pkcs8.pem#a")]).unwrap_err();
    assert!(matches!(&clash, SigningKeysError::DuplicateFiles { kid, .. } if kid == "a"), "{clash}");
}

#[test]
fn a_published_key_is_recognized_whatever_its_id_and_leading_zeros() {
    for (jwk, pem, _) in JWKS {
        assert!(key(pem).is_published_as(&key(jwk).jwk()));
        for (other, ..) in JWKS.iter().filter(|(other, ..)| *other != jwk) {
            assert!(!key(pem).is_published_as(&key(other).jwk()), "{pem} {other}");
        }
    }
    assert!(!key("p256_pkcs8.pem").is_published_as(&key("p256_second_pkcs8.pem").jwk()));
    let mut padded = key("rsa2048.jwk").jwk();
    let modulus = BASE64_URL_SAFE_NO_PAD.decode(padded["n"].as_str().unwrap()).unwrap();
    padded["n"] = json!(BASE64_URL_SAFE_NO_PAD.encode([&[0], &modulus[..]].concat()));
    assert!(key("rsa2048_pkcs8.pem").is_published_as(&padded));
}
