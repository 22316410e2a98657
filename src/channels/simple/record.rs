//! Records a simple message through `postrider.enqueue`, which writes no event.

use std::any::type_name;

use serde::Serialize;

use super::message::{SimpleMessage, parse_channel_name};
use super::payload::{Payload, describe_json_error};
use crate::keys::seal_key::SealKey;
use crate::queue::interval_text;
use crate::queue::record::{Refusal, Statement};

/// All messages have one owner, because the provider's Retry-After and its outages concern all of them.
/// The trigger `deliveries_erase_sealed_body` knows that owner's name.
const ENQUEUE_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text], statement => '
    select jsonb_build_array(postrider.enqueue(
               channel => m.channel, owner => ''provider'', destination => ''provider'', payload => m.payload,
               subject => m.account, ordering_key => m.ordering_key, max_age => m.max_age, traceparent => m.traceparent))
      from json_to_record($1[1]::json) as m (
               channel text, payload jsonb, account text, ordering_key text, max_age interval, traceparent text)')::pg_catalog.text as result";

/// Only a message with a replacement key calls this function, so a role that may only call `enqueue` can record all
/// others.
const ENQUEUE_REPLACING_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text], statement => '
    select jsonb_build_array(postrider.enqueue_replacing(
               channel => m.channel, owner => ''provider'', destination => ''provider'', payload => m.payload,
               subject => m.account, dedup_key => m.dedup_key, max_age => m.max_age))
      from json_to_record($1[1]::json) as m (
               channel text, payload jsonb, account text, dedup_key text, max_age interval)')::pg_catalog.text as result";

/// The same for a message with a trace, which needs a further grant.
const ENQUEUE_REPLACING_WITHIN_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text], statement => '
    select jsonb_build_array(postrider.enqueue_replacing_within(
               channel => m.channel, owner => ''provider'', destination => ''provider'', payload => m.payload,
               subject => m.account, dedup_key => m.dedup_key, max_age => m.max_age, traceparent => m.traceparent))
      from json_to_record($1[1]::json) as m (
               channel text, payload jsonb, account text, dedup_key text, max_age interval, traceparent text)')::pg_catalog.text as result";

/// SQLSTATE `system_error`.
const SYSTEM_ERROR_SQLSTATE: &str = "58000";

#[derive(Serialize)]
struct EnqueueArguments {
    channel: &'static str,
    payload: Payload,
    account: Option<String>,
    ordering_key: Option<String>,
    dedup_key: Option<String>,
    max_age: Option<String>,
    traceparent: Option<String>,
}

pub(crate) fn build_statement<M: SimpleMessage>(message: &M, key: Option<&SealKey>) -> Result<Statement, Refusal> {
    parse_channel_name::<M>().map_err(|rule| Refusal::new(Refusal::INVALID_SQLSTATE, &rule))?;
    let payload = Payload::new(M::CHANNEL, to_round_trip_json(message)?, key).map_err(|_| {
        Refusal::new(
            SYSTEM_ERROR_SQLSTATE,
            "cannot seal the message, because the operating system provides no randomness",
        )
    })?;
    let arguments = EnqueueArguments {
        channel: M::CHANNEL,
        payload,
        account: message.account(),
        ordering_key: message.ordering_key(),
        dedup_key: dedup_key(message)?,
        max_age: message.max_age().map(interval_text),
        traceparent: message.traceparent().map(|parent| parent.to_string()),
    };
    Refusal::check_no_nul(arguments.account.iter().chain(&arguments.ordering_key).map(String::as_str))?;

    let sql = match (&arguments.dedup_key, &arguments.traceparent) {
        (None, _) => ENQUEUE_SQL,
        (Some(_), None) => ENQUEUE_REPLACING_SQL,
        (Some(_), Some(_)) => ENQUEUE_REPLACING_WITHIN_SQL,
    };
    Statement::new(sql, &arguments)
}

/// Includes the account, so that one person's code never cancels another's.
fn dedup_key<M: SimpleMessage>(message: &M) -> Result<Option<String>, Refusal> {
    let Some(key) = message.replacement_key() else { return Ok(None) };
    let (Some(account), None) = (message.account(), message.ordering_key()) else {
        let rule =
            format!("this {} has a replacement key, so give it an account and no ordering key", type_name::<M>());
        return Err(Refusal::new(Refusal::INVALID_SQLSTATE, &rule));
    };
    Ok(Some(serde_json::json!([account, key]).to_string()))
}

/// Refuses a message that no sender could read, such as one with a NaN or a field that only `Serialize` skips.
fn to_round_trip_json<M: SimpleMessage>(message: &M) -> Result<String, Refusal> {
    let refusal = |problem: &str| {
        let rule = format!("this {} {problem}: check its values and its serde attributes", type_name::<M>());
        Refusal::new(Refusal::INVALID_SQLSTATE, &rule)
    };
    let json = serde_json::to_string(message).map_err(|_| refusal("cannot be written as JSON"))?;
    match serde_json::from_str::<M>(&json) {
        Ok(_) => Ok(json),
        Err(error) => Err(refusal(&format!("cannot be read back from its JSON ({})", describe_json_error(&error)))),
    }
}
