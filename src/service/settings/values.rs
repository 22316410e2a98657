//! Parses switches, signing keys, a relay's rate, statuses, and settings of single channels.

use std::num::{NonZeroU32, ParseIntError};
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{EnumValueParser, OsStringValueParser, TypedValueParser};
use postrider_actors::{Backoff, ChannelName};

use super::given_keys::Key;
use crate::channels::built_in;
use crate::keys::signing::KeyFile;
use crate::model::time::duration;

/// The value of an on/off flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnOff {
    #[value(aliases = ["true", "yes", "1"])]
    On,
    #[value(aliases = ["false", "no", "0"])]
    Off,
}

pub(super) fn on_off_parser() -> impl TypedValueParser<Value = bool> {
    EnumValueParser::<OnOff>::new().map(|switch| switch == OnOff::On)
}

pub(super) fn signing_key_parser() -> impl TypedValueParser<Value = Key> {
    OsStringValueParser::new().try_map(|name| KeyFile::parse(&name).map(|_| Key::from(name)))
}

/// Parses a whole number. The error for a fraction gives the same rate by the minute.
pub(super) fn parse_smtp_per_second(text: &str) -> Result<NonZeroU32, Box<dyn std::error::Error + Send + Sync>> {
    const PER_MINUTE_FLAG: &str = "--smtp-per-minute (POSTRIDER_SMTP_PER_MINUTE)";
    let Some(fraction) = text.parse::<f64>().ok().filter(|rate| rate.fract() > 0.0) else {
        return Ok(text.parse()?);
    };
    // Rounding up would exceed the relay's limit. The small addition keeps 0.333 from becoming 19.
    let per_minute = (fraction * 60.0 + 0.05).floor();
    let advice = if per_minute < 1.0 {
        format!("for the slowest possible rate, set {PER_MINUTE_FLAG} to 1 instead")
    } else {
        format!("for this rate, set {PER_MINUTE_FLAG} to {per_minute} instead")
    };
    Err(format!("it must be a whole number; {advice}").into())
}

pub(crate) fn parse_retry_status(text: &str) -> Result<u16, &'static str> {
    match text.trim().parse() {
        Ok(status @ 400..=499) => Ok(status),
        Ok(500..=599) => Err("every 5xx is retried already, so name only statuses from 400 to 499"),
        _ => Err("expected HTTP statuses from 400 to 499, such as 403,404"),
    }
}

/// Parses `CHANNEL=VALUE`; `read` parses the value.
fn parse_channel_value<T>(
    text: &str,
    example: &str,
    read: impl FnOnce(&str) -> Result<T, String>,
) -> Result<(ChannelName, T), String> {
    let Some((channel, value)) = text.split_once('=') else {
        return Err(format!("expected CHANNEL=VALUE, such as {example}"));
    };
    let names: Vec<ChannelName> = built_in().into_iter().map(|policy| policy.name).collect();
    match names.iter().find(|name| name.as_str().eq_ignore_ascii_case(channel.trim())) {
        Some(name) => Ok((name.clone(), read(value)?)),
        None => {
            let names = names.iter().map(ChannelName::as_str).collect::<Vec<_>>().join(", ");
            Err(format!("there is no channel {channel:?}: use one of {names}"))
        }
    }
}

/// Parses `N` for all channels, or `CHANNEL=N` for one.
pub fn parse_channel_number<T: FromStr<Err = ParseIntError>>(
    text: &str,
) -> Result<(Option<ChannelName>, T), Box<dyn std::error::Error + Send + Sync>> {
    if !text.contains('=') {
        return Ok((None, text.trim().parse()?));
    }
    let (channel, number) = parse_channel_value(text, "email=32", |number| Ok(number.trim().parse()))?;
    Ok((Some(channel), number?))
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|error| error.to_string())
}

/// Parses a value such as `email=12h`.
pub fn parse_max_age(text: &str) -> Result<(ChannelName, Duration), String> {
    parse_channel_value(text, "email=12h", parse_duration)
}

pub(super) fn parse_backoff(text: &str) -> Result<(ChannelName, Backoff), String> {
    parse_channel_value(text, "email=30s..2h", |bounds| {
        let (first, cap) =
            bounds.split_once("..").ok_or("expected the first and the largest limit, such as 30s..2h")?;
        let backoff = Backoff { first: parse_duration(first)?, cap: parse_duration(cap)? };
        if backoff.first.is_zero() || backoff.first > backoff.cap {
            return Err("in FIRST..CAP, FIRST must be longer than zero and not longer than CAP".to_owned());
        }
        Ok(backoff)
    })
}
