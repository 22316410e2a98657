//! Superseded functions that releases have promised.

use postrider_actors::ChannelPolicy;

use super::built_in;

/// The names and maximum ages of the first six.
#[deprecated(note = "use `built_in`, which has all channels")]
#[doc(hidden)]
pub fn policies() -> [ChannelPolicy; 6] {
    let all = built_in();
    std::array::from_fn(|nth| all[nth].clone())
}
