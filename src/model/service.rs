//! Describes how one process serves a channel, so that other processes and operators can compare it with theirs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One process's service in one channel. Other releases read it from the database.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ChannelServingState {
    /// The operator has switched sending off.
    pub(crate) is_off: bool,
    /// The thing without which the process cannot send, and the flag that supplies it.
    pub(crate) lacks: Option<String>,
    /// It claims deliveries although it lacks something, and fails them.
    pub(crate) drops: bool,
    /// Receivers could not verify what it signs, so it claims nothing, whatever other processes do.
    #[serde(skip)]
    pub(crate) has_wrong_key: bool,
    /// The process's directory reads the host's own tables.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) reads_host_tables: bool,
    /// The process has a directory at all. Only the process itself needs to know.
    #[serde(skip)]
    pub(crate) has_directory: bool,
    pub(crate) settings: Vec<SharedSetting>,
    /// Named lists, such as senders' domains. The channel's SQL function refuses a value that no running process lists.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) offers: BTreeMap<String, Vec<String>>,
    /// The [revision](super::functions::REVISION) of the process's release. Only 0.12.0 reads it, which assigns no
    /// SCIM groups while a replica stores none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<i32>,
    /// Why the process's claims or recordings fail now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<String>,
}

impl ChannelServingState {
    pub(crate) fn can_send(&self) -> bool {
        !self.is_off && self.lacks.is_none()
    }

    /// Pairs each setting with that of `other` if the two have no value in common.
    pub(crate) fn conflicting_settings<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a SharedSetting, &'a SharedSetting)> {
        self.settings.iter().filter_map(|own| {
            let theirs = other.settings.iter().find(|theirs| theirs.flag == own.flag)?;
            (!own.values.iter().any(|value| theirs.values.contains(value))).then_some((own, theirs))
        })
    }
}

/// A setting that all processes of a channel should share. One value in common is enough, so keys can be rotated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedSetting {
    /// The flag of `postrider serve` that sets it.
    pub(crate) flag: String,
    /// Never a secret: a key appears as its fingerprint.
    pub(crate) values: Vec<String>,
    /// Receivers would refuse the messages of one side, so the process that started later waits.
    pub(crate) is_binding: bool,
}

impl SharedSetting {
    pub(crate) fn must_match(flag: &str, value: impl Into<String>) -> Self {
        Self { flag: flag.to_owned(), values: vec![value.into()], is_binding: true }
    }

    pub(crate) fn should_match(flag: &str, values: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { flag: flag.to_owned(), values: values.into_iter().map(Into::into).collect(), is_binding: false }
    }
}
