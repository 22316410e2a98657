//! Formats the output of `--json`.

use serde::Serialize;

use super::failure::Failure;
use super::or_fail::OrFail;

/// Formats a value as indented JSON. docs/cli.md documents the fields of every command, so none may be removed.
pub(super) fn to_json(value: &impl Serialize) -> Result<String, Failure> {
    let json = serde_json::to_string_pretty(value);
    json.map(|json| json + "\n").or_fail("cannot write JSON")
}
