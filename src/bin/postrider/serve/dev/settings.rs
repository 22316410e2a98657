//! Makes the settings of `serve` for `postrider dev`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use postrider::internal::settings::{admin_page, parse_max_age};
use postrider::{Key, Settings};

use super::DevArguments;
use super::folder::{DevFolder, LINK_KEY_FILE, SEAL_KEY_FILE, SECRETS_FOLDER, SIGNING_KEY_FILES, WEBHOOK_KEY_FILE};

/// Switches all channels on. Only the arguments of `dev` count, so no variable can name a real relay.
pub(super) fn build_serve_settings(
    dev: &DevArguments,
    folder: &DevFolder,
    listen: SocketAddr,
    mailbox: SocketAddr,
) -> Settings {
    let key_in_folder = |name| Key::file(folder.path(name));
    let given_key = |name: &PathBuf| Key::from(name.clone().into_os_string());
    let mut settings = Settings::default().named_as_flags();
    settings.listen = Some(listen);
    admin_page::open(&mut settings);

    settings.issuer = dev.issuer.clone().unwrap_or_else(|| format!("http://{listen}"));
    settings.signing_keys = match dev.issuer_keys.as_slice() {
        [] => SIGNING_KEY_FILES.map(|(name, _)| key_in_folder(name)).into(),
        files => files.iter().map(given_key).collect(),
    };

    settings.smtp_urls = vec![format!("smtp+plain://{mailbox}")];
    settings.mail_from = Some(dev.mail_from.clone());
    settings.service_name = Some(dev.service_name.clone());
    settings.pages = dev.pages.clone();
    settings.mail_templates = dev.mail_templates.clone();

    // POSTRIDER_MAX_AGE may be set for a service with other channels, so an invalid value only causes a warning.
    for given in &dev.max_age {
        match parse_max_age(given) {
            Ok(age) => settings.max_age.push(age),
            Err(why) => tracing::warn!("--max-age (POSTRIDER_MAX_AGE) {given} is ignored: {why}"),
        }
    }

    settings.allows_any_domain = true;
    let mut application_keys: Vec<Key> = dev.seal_keys.iter().map(given_key).collect();
    // `none` says only that the application does not seal.
    if application_keys.iter().all(Key::is_none) {
        application_keys.clear();
    }
    settings.seal_keys = [key_in_folder(SEAL_KEY_FILE)].into_iter().chain(application_keys).collect();
    settings.link_keys = vec![key_in_folder(LINK_KEY_FILE)];
    settings.webhook_key = vec![key_in_folder(WEBHOOK_KEY_FILE)];
    settings.secrets = Some(folder.path(SECRETS_FOLDER));

    settings.ssf = true;
    settings.scim = true;
    settings.networks.is_confined = true;
    // A developer who restarts a receiver should not wait for an hour.
    settings.backoff_first = Duration::from_secs(1);
    settings.backoff_cap = Duration::from_secs(30);
    // `dev` migrates before the start, because it must mark the database in between.
    settings.migrate = false;
    settings
}
