//! Builds the channels of security events.

use std::sync::Arc;

use super::{NEW_KEY, client};
use crate::channels::ssf::StreamKey;
use crate::channels::{SsfPoll, SsfPush};
use crate::host::channel::Channel;
use crate::identity::ReferenceDirectory;
use crate::keys::signing::SigningKeys;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::{Settings, given_keys};

impl Settings {
    /// `None` without `--ssf-key`. A replica that only sends needs the key too.
    pub(crate) fn stream_key(&self) -> Result<Option<StreamKey>, Failure> {
        let keys = given_keys::secrets(&self.ssf_keys).map_err(|error| {
            Failure::new(Exit::Usage, "cannot use --ssf-key (POSTRIDER_SSF_KEYS)").because(&error).advise(NEW_KEY)
        })?;
        Ok(keys.iter().map(StreamKey::new).reduce(StreamKey::and))
    }
}

pub(super) fn channels(
    settings: &Settings,
    issuer: &str,
    keys: &SigningKeys,
) -> Result<[Arc<dyn Channel>; 2], Failure> {
    let (directory, secrets) = (Arc::new(ReferenceDirectory), Arc::new(settings.local_secrets()));
    let push = SsfPush::new(directory.clone(), client(settings)?, issuer.to_owned(), keys.clone(), secrets)
        .with_limits(settings.limits());
    let push = settings.stream_key()?.into_iter().fold(push, SsfPush::with_stream_key);
    Ok([Arc::new(push), Arc::new(SsfPoll::new(directory))])
}
