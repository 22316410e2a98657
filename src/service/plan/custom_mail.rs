//! The flags of `serve` for mail whose content the host chooses: seal keys, senders' domains and templates.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::{DkimSigner, Mailer, SealKey};

use crate::failure::{Exit, Failure};
use crate::given_keys;

#[derive(Debug, Args)]
pub(super) struct CustomMailArguments {
    /// The file with a secret that hosts seal mail with. Repeat it for other keys: each mail names its own. In the
    /// environment, separate files by commas; POSTRIDER_SEAL_KEY may hold the key itself.
    #[arg(long = "seal-key", env = "POSTRIDER_SEAL_KEYS", value_name = "FILE", value_delimiter = ',')]
    seal_keys: Vec<PathBuf>,

    /// A domain that mail may be from, in addition to that of --mail-from. With a selector and the file of a key, its
    /// mail is signed (DKIM); in place of the file, env:NAME takes the key from the variable POSTRIDER_SECRET_ followed by
    /// the name. Repeat it for other domains; in the environment, separate them by commas.
    #[arg(
        long = "mail-domain",
        env = "POSTRIDER_MAIL_DOMAINS",
        value_name = "DOMAIN[:SELECTOR:KEYFILE]",
        value_delimiter = ','
    )]
    mail_domains: Vec<String>,

    /// A folder with templates that replace the built-in ones or add e-mails, and a folder in it for each language.
    #[arg(long, env = "POSTRIDER_MAIL_TEMPLATES", value_name = "DIR")]
    mail_templates: Option<PathBuf>,

    /// Only `postrider dev` sets this.
    #[arg(skip)]
    pub(super) allows_any_domain: bool,
}

impl CustomMailArguments {
    pub(super) fn are_set(&self) -> bool {
        !self.seal_keys.is_empty() || !self.mail_domains.is_empty() || self.mail_templates.is_some()
    }

    pub(super) fn renderer(&self, letterhead: &Letterhead) -> Result<Renderer, Failure> {
        crate::commands::mail::renderer(letterhead, self.mail_templates.as_deref())
    }

    pub(super) fn seal_keys(&self) -> Result<Vec<SealKey>, Failure> {
        let secrets = given_keys::secrets(&self.seal_keys).map_err(|error| {
            let (file, problem) = (error.path.display(), error.problem);
            Failure::new(Exit::Usage, format!("cannot use --seal-key (POSTRIDER_SEAL_KEYS): {file} {problem}"))
                .advise("create one with `postrider keys generate-secret FILE`, and give the host the same")
        })?;
        secrets.iter().map(|secret| SealKey::new(secret).map_err(|error| Failure::of(Exit::Failed, &error))).collect()
    }

    /// Lets `mailer` send from the domains. `adjust` applies the settings that all signatures share.
    pub(super) fn allow_domains(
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
            let (domain, dkim) = match given.splitn(3, ':').map(str::trim).collect::<Vec<_>>()[..] {
                [domain] => (domain, None),
                [domain, selector, file] => {
                    let key = given_keys::private(Path::new(file)).map_err(|error| refused(&error))?;
                    let signer = DkimSigner::new(domain, selector, key).map_err(|error| refused(&error))?;
                    (domain, Some(Arc::new(adjust(signer))))
                }
                _ => return Err(expected()),
            };
            mailer.with_domain(domain, dkim).map_err(|_| expected())
        })
    }
}
