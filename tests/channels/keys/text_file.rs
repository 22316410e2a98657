//! The errors of files never hold a secret that was given in place of the path.

use std::error::Error;
use std::path::{Path, PathBuf};

use postrider::channels::mail::SealKey;
use postrider::channels::mail::links::LinkKeys;
use postrider::channels::webhook::WebhookKey;
use postrider::internal::text_file::{self, SMALL};
use postrider::keys::signing::{KeyFile, SigningKey, SigningKeys};
use postrider::outbound::{HttpsClient, HttpsConfig};

fn cases(kind: &str) -> Vec<String> {
    let mut all: serde_json::Value = serde_json::from_str(include_str!("../../data/shown_paths.json")).unwrap();
    serde_json::from_value(all[kind].take()).unwrap()
}

/// The error of each function that reads a file at `path`, with its causes, as `Display` and as `Debug`.
fn errors(path: &Path) -> Vec<String> {
    let paths = [path.to_owned()];
    let name_server = Some("127.0.0.1:9".parse().unwrap());
    let roots = HttpsConfig { extra_roots: Some(path.to_owned()), name_server, ..HttpsConfig::default() };
    let errors: [Box<dyn Error>; 8] = [
        text_file::read_line(path, SMALL).unwrap_err().into(),
        SealKey::from_file(path).unwrap_err().into(),
        LinkKeys::from_files(&paths).unwrap_err().into(),
        WebhookKey::from_file(path).unwrap_err().into(),
        SigningKey::from_pem_file(path).unwrap_err().into(),
        SigningKeys::from_pem_files(&paths).unwrap_err().into(),
        KeyFile::parse(path).unwrap().read().unwrap_err().into(),
        HttpsClient::new(roots).map(drop).unwrap_err().into(),
    ];
    let told = |error: &dyn Error| {
        let causes = std::iter::successors(Some(error), |error| (*error).source());
        causes.map(|error| format!("{error} {error:?}")).collect()
    };
    errors.iter().map(|error| told(error.as_ref())).collect()
}

#[test]
fn a_secret_in_place_of_a_path_is_in_no_error() {
    for secret in cases("hidden") {
        let part = secret.split(|c: char| !c.is_ascii_alphanumeric()).max_by_key(|part| part.len()).unwrap();
        let part = if secret.contains("hunter2") { "hunter2" } else { part };
        for told in errors(Path::new(&secret)) {
            // Root certificates may be PEM in place of a path, so their error is about that text.
            let is_inline_root = secret.contains("-----BEGIN") && told.contains("extra root certificates");
            let advice = if is_inline_root { "the PEM text" } else { "give the path of a file" };
            assert!(!told.contains(part) && told.contains(advice), "{told}");
        }
    }
}

#[test]
fn a_mistyped_path_is_named_and_so_is_the_folder_before_a_key() {
    for path in cases("shown") {
        errors(Path::new(&path)).iter().for_each(|told| assert!(told.contains(&path), "{told}"));
    }
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    for told in errors(&folder.join(&cases("hidden")[0])) {
        assert!(told.contains(&format!("{}/[hidden: ", folder.display())), "{told}");
    }
}
