//! Builds the channels of security events.

use std::sync::Arc;

use super::{GENERATE_KEY_HINT, build_client};
use crate::channels::ssf::StreamKey;
use crate::channels::{SsfPoll, SsfPush};
use crate::host::channel::Channel;
use crate::identity::ReferenceDirectory;
use crate::keys::signing::SigningKeys;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::{Settings, given_keys};

impl Settings {
    /// `None` without `--ssf-key`. A replica that only sends needs the key too.
    pub(crate) fn read_stream_key(&self) -> Result<Option<StreamKey>, Failure> {
        let keys = given_keys::read_secrets(&self.ssf_keys).map_err(|error| {
            Failure::new(Exit::Usage, "cannot use --ssf-key (POSTRIDER_SSF_KEYS)")
                .because(&error)
                .advise(GENERATE_KEY_HINT)
        })?;
        Ok(keys.iter().map(StreamKey::new).reduce(StreamKey::and))
    }
}

pub(super) fn build_channels(
    settings: &Settings,
    issuer: &str,
    keys: &SigningKeys,
) -> Result<[Arc<dyn Channel>; 2], Failure> {
    let directory = Arc::new(ReferenceDirectory);
    let secrets = Arc::new(settings.local_secrets());
    let push = SsfPush::new(directory.clone(), build_client(settings)?, issuer.to_owned(), keys.clone(), secrets)
        .with_limits(settings.shared_limits());
    let push = settings.read_stream_key()?.into_iter().fold(push, SsfPush::with_stream_key);
    Ok([Arc::new(push), Arc::new(SsfPoll::new(directory))])
}
