//! Links a delivery to the host's trace that recorded it (W3C Trace Context).

use std::fmt;
use std::num::{NonZeroU64, NonZeroU128};
use std::str::FromStr;

/// A `traceparent` (W3C Trace Context 3.2): the trace that a delivery belongs to, and the span that recorded it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TraceParent {
    trace: NonZeroU128,
    span: NonZeroU64,
    flags: u8,
}

impl TraceParent {
    /// The flags with a defined meaning: sampled, and random trace id. All others are sent as zero.
    const KNOWN_FLAGS_MASK: u8 = 0b11;

    /// Takes the trace's id, the id of a span in it, and the trace's flags.
    pub const fn new(trace: NonZeroU128, span: NonZeroU64, flags: u8) -> Self {
        Self { trace, span, flags: flags & Self::KNOWN_FLAGS_MASK }
    }

    /// The trace's id. It is written as 32 hex digits.
    pub const fn trace_id(&self) -> u128 {
        self.trace.get()
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace, self.span, self.flags)
    }
}

impl fmt::Debug for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TraceParent({self})")
    }
}

/// The error for text that is not a `traceparent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "not a traceparent: expected 00-TRACE-SPAN-FLAGS with 32, 16 and 2 lower-case hex digits and ids other than zero"
)]
pub struct MalformedTraceParent;

impl FromStr for TraceParent {
    type Err = MalformedTraceParent;

    /// Reads the known fields of later versions too (W3C Trace Context 3.2.4).
    fn from_str(text: &str) -> Result<Self, MalformedTraceParent> {
        let mut fields = text.split('-');
        let mut next = |digits: usize| {
            let field = fields.next().filter(|field| field.len() == digits);
            field.filter(|field| field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')))
        };
        let version = next(2);
        let trace = next(32);
        let span = next(16);
        let flags = next(2);
        let more = fields.next().is_some();
        let version = version.filter(|version| *version != "ff" && !(more && *version == "00"));
        let read = || {
            version?;
            let trace = NonZeroU128::new(u128::from_str_radix(trace?, 16).ok()?)?;
            let span = NonZeroU64::new(u64::from_str_radix(span?, 16).ok()?)?;
            Some(Self::new(trace, span, u8::from_str_radix(flags?, 16).ok()?))
        };
        read().ok_or(MalformedTraceParent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn the_trace_id_is_the_second_field_of_a_traceparent() {
        let id = SAMPLE_TRACEPARENT.parse::<TraceParent>().map(|parent| parent.trace_id());
        assert_eq!(id, Ok(0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c));
    }

    #[test]
    fn a_traceparent_is_parsed_and_formatted_as_the_standard_says() {
        let read = |text: &str| text.parse::<TraceParent>().map(|parent| parent.to_string());
        assert_eq!(read(SAMPLE_TRACEPARENT).as_deref(), Ok(SAMPLE_TRACEPARENT));
        let later = SAMPLE_TRACEPARENT.replacen("00", "cc", 1);
        assert_eq!(read(&later).as_deref(), Ok(SAMPLE_TRACEPARENT));
        assert_eq!(read(&format!("{later}-what-will-be")).as_deref(), Ok(SAMPLE_TRACEPARENT));
        assert_eq!(read(&SAMPLE_TRACEPARENT.replace("-01", "-ff")), Ok(SAMPLE_TRACEPARENT.replace("-01", "-03")));
        for wrong in [
            "",
            "00",
            &SAMPLE_TRACEPARENT.to_uppercase(),
            &SAMPLE_TRACEPARENT.replacen("00", "ff", 1),
            &format!("{SAMPLE_TRACEPARENT}-"),
            &SAMPLE_TRACEPARENT[..54],
            &SAMPLE_TRACEPARENT.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
            &SAMPLE_TRACEPARENT.replace("b7ad6b7169203331", &"0".repeat(16)),
            &SAMPLE_TRACEPARENT.replace("b7ad", "+7ad"),
        ] {
            assert_eq!(read(wrong), Err(MalformedTraceParent), "{wrong}");
        }
    }
}
