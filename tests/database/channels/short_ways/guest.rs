//! `record_one` and `record_webhooks` fix no search path. That must not help a role that may only record.
//!
//! `call_with_texts` and `call_with_json` fix none either, but no function with its owner's privileges calls them.

use support::sql::{execute, scalar, try_execute};

use super::{Call, FORMS, prepared};
use crate::surroundings::shadows::SHADOWS;

/// A domain for each of PostgreSQL's simple types, and operators, that fail if another role than the guest uses them.
const TRAPS: &str = r"
    create function shadows.is_guest() returns boolean language plpgsql as $$
    begin
        if not pg_catalog.starts_with(current_user, 'guest_') then
            raise exception 'captured as %', current_user;
        end if;
        return true;
    end $$;
    create function shadows.is_same(text, text) returns boolean return shadows.is_guest();
    create operator shadows.= (leftarg = text, rightarg = text, function = shadows.is_same);
    do $$
    declare
        base name;
    begin
        for base in select typname from pg_type
                     where typnamespace = 'pg_catalog'::regnamespace and typtype = 'b' and typarray <> 0 and typelem = 0
        loop
            execute format('create domain shadows.%I as pg_catalog.%1$I check (shadows.is_guest())', base);
        end loop;
    end $$;
    grant usage on schema shadows to public";

const DIRECT_CALLS: [&str; 3] = [
    "select postrider.record_one('00000000000000000000000000000001', 'webhook', 'a', 'a', 'https://a.example', '1', null, null, null, null, null)",
    "select postrider.record_one('00000000000000000000000000000001', 'email', 'a', 'a', 'a', '1', '1 min', null, null, 'code', null)",
    "select postrider.record_webhooks('a', '{00000000000000000000000000000001}', '{https://a.example}', '{false}', '1', '0', null, null)",
];

#[tokio::test]
async fn a_role_that_may_only_record_gains_nothing_from_the_functions_without_a_search_path() {
    let (database, mut owner) = prepared().await;
    let guest = format!("guest_{}", database.name());
    execute(&mut owner, SHADOWS).await;
    execute(&mut owner, TRAPS).await;
    let grants = format!(
        "create role {guest}; grant usage on schema postrider to {guest};
         grant execute on function postrider.send_mail, postrider.send_webhook, postrider.log_out, postrider.log_out_client to {guest}"
    );
    execute(&mut owner, &grants).await;

    // A new session compiles the functions with the guest's path, and keeps them.
    let session = &mut database.connect().await;
    execute(session, &format!("set role {guest}; set search_path = shadows, public, pg_catalog")).await;
    for call in DIRECT_CALLS {
        assert!(try_execute(session, call).await.is_err(), "{call}");
    }
    let calls = FORMS.iter().map(|form| Call::usual(form).by_any_way());
    for call in calls.chain(["postrider.send_webhook('two', 'invoice.paid', '1')".to_owned()]) {
        execute(session, &format!("select {call}")).await;
    }

    execute(session, "reset search_path").await;
    for call in DIRECT_CALLS {
        let refusal = try_execute(session, call).await.unwrap_err();
        assert!(refusal.to_string().contains("permission denied for table"), "{refusal}");
    }
    assert_eq!(scalar::<i64>(&mut owner, "select count(*) from postrider.deliveries").await, 9);
    execute(session, &format!("reset role; drop owned by {guest}; drop role {guest}")).await;
}
