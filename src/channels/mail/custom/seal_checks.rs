//! Checks a mail before it is sealed. `postrider.send_mail` cannot read sealed values, so this module applies that
//! function's rules to them.
//!
//! The sender applies only [`MailParts::check`], because earlier releases sealed mail without checking the other rules.
//!
//! The database can still check a template, if the host passes two things beside `sealed` as Rust and the packages do:
//! the `template`, and its `fields` with every text, number and truth value blanked (`""`, `0`, `false`). The call
//! checks their shape, and stores only the template's name.

use chrono::{DateTime, Datelike, Utc};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::parts::{MailParts, non_empty};
use crate::channels::mail::content::Content;
use crate::identity::directory::SecuringStep;

const MAX_REPLY_TO_BYTES: usize = 998;

impl MailParts {
    /// Returns the first rule that is broken. The database checks the template's name and the shape of its fields.
    pub(super) fn check_before_sealing(&self) -> Result<(), &'static str> {
        self.check()?;
        if non_empty(&self.reply_to).is_some_and(|address| address.len() > MAX_REPLY_TO_BYTES) {
            return Err("reply_to is not an e-mail address: pass at most 998 bytes");
        }
        [&self.text, &self.html, &self.language].into_iter().flatten().try_for_each(|text| check_no_nul(text))?;
        let Some(fields) = &self.fields else { return Ok(()) };
        fields.tokens().try_for_each(check_json_token)?;
        match self.template.as_deref() {
            Some(name) if Content::NAMES.contains(&name) => check_built_in_fields(name, &fields.built_in_fields()),
            _ => Ok(()),
        }
    }
}

fn check_no_nul(text: &str) -> Result<(), &'static str> {
    if text.contains('\0') { Err("the content has a NUL character: remove it") } else { Ok(()) }
}

fn check_json_token(token: &str) -> Result<(), &'static str> {
    match token.as_bytes() {
        [b'"', ..] if token.contains(r"\u0000") => {
            check_no_nul(&serde_json::from_str::<String>(token).unwrap_or_default())
        }
        [b'-' | b'0'..=b'9', _, ..] if token.parse::<f64>().is_ok_and(|number| number.abs() > 1e308) => {
            Err("the fields have a number above 1e308: pass it as a text")
        }
        _ => Ok(()),
    }
}

/// The rules of `postrider.checked_notice` for the fields that are present.
fn check_built_in_fields(template: &str, fields: &Map<String, Value>) -> Result<(), &'static str> {
    let (links, time): (&[&str], _) = match template {
        "verification_link" => (&["link"], None),
        "recovery_link" => (&["link"], Some("expires_at")),
        "announcement" => (&["page", "unsubscribe"], Some("at")),
        _ => (&["page", "undo", "alerts"], Some("at")),
    };
    let field = |name: &str| fields.get(name).filter(|value| !value.is_null());
    if !links.iter().filter_map(|name| field(name)).all(|link| link.as_str().is_some_and(is_link)) {
        return Err("a field of the template, such as page or link, is not a URL: pass one that begins with https://");
    }
    if time.and_then(field).is_some_and(|time| !time.as_str().is_some_and(is_timestamp)) {
        return Err("the field at or expires_at is not a time between the years 1970 and 9999: pass it in RFC 3339");
    }
    if template == "account_secured"
        && field("done").is_some_and(|done| Vec::<SecuringStep>::deserialize(done).is_err())
    {
        return Err("the field done is not a list of steps: pass such as sessions_ended or passkeys_removed");
    }
    Ok(())
}

fn is_link(link: &str) -> bool {
    let rest = link.strip_prefix("https://").or_else(|| link.strip_prefix("http://")).unwrap_or_default();
    !rest.is_empty() && !rest.contains(|character: char| character.is_whitespace() || "<>\"".contains(character))
}

fn is_timestamp(time: &str) -> bool {
    time.parse::<DateTime<Utc>>().is_ok_and(|time| (1970..9999).contains(&time.year()))
}
