//! Reads the settings for mail whose content the host chooses: senders' domains and templates.

use std::path::Path;
use std::sync::Arc;

use crate::channels::mail::content::{Letterhead, Renderer};
use crate::channels::mail::{DkimSigner, Mailer};
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys::Key;

impl Settings {
    pub(crate) fn has_custom_mail(&self) -> bool {
        !self.seal_keys.is_empty() || !self.mail_domains.is_empty() || self.mail_templates.is_some()
    }

    pub(crate) fn build_renderer(&self, letterhead: &Letterhead) -> Result<Renderer, Failure> {
        build_renderer(letterhead, self.mail_templates.as_deref())
    }

    /// The DKIM keys of the default sender's domain and of the others.
    pub(crate) fn dkim_keys(&self) -> impl Iterator<Item = Key> {
        let files = self.mail_domains.iter().filter_map(|given| split_mail_domain(given).get(2).copied());
        self.dkim_key.clone().into_iter().chain(files.map(Key::file))
    }

    /// Lets `mailer` send from the domains. `adjust` applies the settings that all signatures share.
    pub(crate) fn allow_sender_domains(
        &self,
        mailer: Mailer,
        adjust: impl Fn(DkimSigner) -> DkimSigner,
    ) -> Result<Mailer, Failure> {
        let mailer = if self.allows_any_domain { mailer.with_any_domain() } else { mailer };
        self.mail_domains.iter().try_fold(mailer, |mailer, given| {
            // The rest may be a key in place of its file.
            let domain = given.split(':').next().unwrap_or_default();
            let failure =
                || Failure::new(Exit::Usage, format!("cannot use --mail-domain (POSTRIDER_MAIL_DOMAINS) {domain}"));
            let refused = |error: &dyn std::error::Error| failure().because(error);
            let expected = || failure().advise("write it as shop.example, or as shop.example:SELECTOR:KEYFILE");
            let (domain, dkim) = match split_mail_domain(given)[..] {
                [domain] => (domain, None),
                [domain, selector, file] => {
                    let key = Key::file(file).read_signing_key().map_err(|error| refused(&error))?;
                    let signer = DkimSigner::new(domain, selector, key).map_err(|error| refused(&error))?;
                    (domain, Some(Arc::new(adjust(signer))))
                }
                _ => return Err(expected()),
            };
            mailer.with_domain(domain, dkim).map_err(|_| expected())
        })
    }
}

/// Splits `DOMAIN:SELECTOR:KEYFILE`.
fn split_mail_domain(given: &str) -> Vec<&str> {
    given.splitn(3, ':').map(str::trim).collect()
}

/// Checks the templates: the built-in ones, with those of `folder` laid over them.
pub fn build_renderer(letterhead: &Letterhead, folder: Option<&Path>) -> Result<Renderer, Failure> {
    let Some(folder) = folder else {
        return Renderer::new(letterhead).map_err(|error| Failure::of(Exit::Usage, &error));
    };
    Renderer::from_folder(letterhead, folder).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --mail-templates (POSTRIDER_MAIL_TEMPLATES)")
            .because(&error)
            .advise("correct it, and check the folder with `postrider mail preview --mail-templates DIR`")
    })
}
