//! Reads the seal keys, and refuses settings that would store messages in clear by accident.
//!
//! The refusal comes at the start or the reload, because a refusal in `send` would show only when a reset is lost.

use super::HostComponents;
use crate::channels::mail::SealKey;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys::{self, Key};
use crate::service::settings::naming::SettingNameStyle;

impl Settings {
    /// Returns no keys for `none`.
    pub(crate) fn read_seal_keys(&self) -> Result<Vec<SealKey>, Failure> {
        if self.seal_keys.iter().all(Key::is_none) {
            return Ok(Vec::new());
        }
        if self.seal_keys.iter().any(Key::is_none) {
            let what = format!("{} has both `none` and a key, so it is unclear whether to seal", self.seal_setting());
            return Err(Failure::new(Exit::Usage, what).advise("remove `none` to seal messages, or else every key"));
        }

        let secrets = given_keys::read_secrets(&self.seal_keys).map_err(|error| {
            let file = error.path.display();
            let problem = error.problem;
            Failure::new(Exit::Usage, format!("cannot use --seal-key (POSTRIDER_SEAL_KEYS): {file} {problem}"))
                .advise("create one with `postrider keys generate-secret FILE`, and give your application the same key")
        })?;
        secrets.iter().map(|secret| SealKey::new(secret).map_err(|error| Failure::of(Exit::Failed, &error))).collect()
    }

    /// The ids of the seal keys; none if one cannot be read.
    #[doc(hidden)]
    pub fn seal_key_ids(&self) -> Vec<String> {
        self.read_seal_keys().unwrap_or_default().iter().map(SealKey::id).collect()
    }

    pub(in crate::service) fn has_seal_key(&self) -> bool {
        !self.seal_keys.iter().all(Key::is_none)
    }

    /// Refuses a reload that would end the sealing, unless the settings say `none`.
    pub(in crate::service) fn check_sealing_continues(&self, had_seal_key: bool) -> Result<(), Failure> {
        if !had_seal_key || !self.seal_keys.is_empty() {
            return Ok(());
        }
        let what = "the new settings have no seal key, so new messages would be stored in clear, and sealed ones \
                    could not be sent";
        Err(Failure::new(Exit::Usage, what)
            .advise(format!("keep the key in {}", self.seal_setting()))
            .advise(self.clear_text_advice()))
    }

    /// Refuses a process that sends mail or simple messages, and has neither a key nor `none`.
    pub(in crate::service) fn check_sealing(&self, parts: &HostComponents) -> Result<(), Failure> {
        let has_content = self.has_relay() || parts.has_simple_channel;
        if !has_content || !self.seal_keys.is_empty() || self.is_for_tests()? {
            return Ok(());
        }
        let what = "there is no seal key, so the database and its backups would show the links and codes in waiting \
                    messages";
        Err(Failure::new(Exit::Usage, what)
            .advise(format!(
                "create a key once with `openssl rand -hex 32`, and give it to every replica in {}",
                self.seal_setting()
            ))
            .advise(self.clear_text_advice()))
    }

    /// Whether all relays are mocks on this machine. Without a relay, whether receivers may be such mocks.
    fn is_for_tests(&self) -> Result<bool, Failure> {
        if !self.has_relay() {
            return Ok(!self.networks.allow_network_for_tests_and_demos.is_empty());
        }
        Ok(self.real_relay_names()?.is_empty())
    }

    /// The usual renaming of flags would give the plural variable, which cannot hold a key.
    const fn seal_setting(&self) -> &'static str {
        match self.naming {
            SettingNameStyle::Flags => "--seal-key or POSTRIDER_SEAL_KEY(S)",
            SettingNameStyle::Variables => "POSTRIDER_SEAL_KEY",
            SettingNameStyle::Fields => "Settings.seal_keys",
            SettingNameStyle::VariablesOrFields => "POSTRIDER_SEAL_KEY (Settings.seal_keys)",
        }
    }

    fn clear_text_advice(&self) -> &'static str {
        match self.naming {
            SettingNameStyle::Fields => "to store messages in clear, set Settings.seal_keys to [Key::text(\"none\")]",
            _ => "to store messages in clear, set POSTRIDER_SEAL_KEY=none",
        }
    }
}
