//! `postrider erase`: finds a person, and erases her as the SQL function does.
//!
//! Only a prompt and a dry run say who she is, because the log of a job would keep the names that were erased.

use clap::{ArgGroup, Args};
use postrider::internal::erase::{Account, Erasure, Key, Person};
use postrider::receivers::refusal;
use serde::Serialize;

use super::deliveries::bulk::{confirm, is_terminal};
use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, COMMAND_TIMEOUT, ReconnectingSession, query_failure, with_locking_session};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::OperatorArgument;
use crate::shell::{escape_controls, shell_quote};
use crate::stderr::print_stderr;

const CONFIRMATION_PROMPT: &str =
    "Erase this person with her mail, and remove her account here and at the SCIM destinations? This cannot be undone.";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("person").required(true).multiple(true)))]
pub(crate) struct EraseArguments {
    /// The person's handle, account id, address or owner id, as a list shows it.
    #[arg(group = "person", conflicts_with_all = ["account", "address"])]
    name: Option<String>,
    /// The id of the person's account in your service, not the handle. Pass it if the person has an account, because a
    /// later run cannot find the account by the address.
    #[arg(long, value_name = "ID", group = "person")]
    account: Option<String>,
    /// The person's e-mail address, such as ada@example.com.
    #[arg(long, value_name = "ADDRESS", group = "person")]
    address: Option<String>,
    /// Also erase the person's deliveries in this channel of your own. The channel must use account ids as subjects.
    /// Repeat it for several.
    #[arg(long = "channel", value_name = "NAME")]
    channels: Vec<String>,
    /// Print who would be erased and the number of deliveries, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation. A handle is then refused, because it can pass to another person.
    #[arg(long)]
    yes: bool,
    /// Print a JSON object with `erased`, `remaining`, `found` and `account`.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    by: OperatorArgument,
}

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Default, Serialize)]
struct ErasureReport {
    #[serde(flatten)]
    erasure: Erasure,
    account: Option<Account>,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &EraseArguments) -> Result<String, Failure> {
    let EraseArguments { dry_run, yes, .. } = *arguments;
    let by = arguments.by.operator_or_uid()?;
    let is_interactive = !dry_run && !yes;
    let may_print_all_names = dry_run || is_interactive;

    let passed_names = [&arguments.name, &arguments.account, &arguments.address];
    let may_print =
        |name: &String| may_print_all_names || passed_names.into_iter().flatten().any(|value| value == name);

    // Without a terminal `confirm` always fails, so the command ends here, before it connects.
    if is_interactive && !is_terminal() {
        confirm(CONFIRMATION_PROMPT, false).await?;
    }
    let timeout = if is_interactive { BULK_TIMEOUT } else { COMMAND_TIMEOUT };
    let report = with_locking_session(timeout, global, "run the command again", async |session| {
        let person = resolve_person(session, arguments).await?;
        let mut account = ignore_permission_denied(person.her_account(session).await)?;
        // The operator may have passed a handle to `--account`. That account is only named in a hint, not erased.
        let account_with_id_as_handle = match (&arguments.account, &account) {
            (Some(id), None) => ignore_permission_denied(Account::find(session, Key::Handle(id)).await)?,
            _ => None,
        };

        if account.is_none() && !is_stored(session, &person).await? {
            report_not_found(&person, account_with_id_as_handle.as_ref())?;
            return Ok(ErasureReport::default());
        }

        if may_print_all_names {
            print_stderr(format!("found {}", describe_person(&person, account.as_ref())));
        }
        account_with_id_as_handle.iter().for_each(|other| print_stderr(handle_as_id_hint(other, &person)));

        if is_interactive {
            confirm(CONFIRMATION_PROMPT, false).await?;
            if ignore_permission_denied(person.her_account(session).await)? != account {
                let message = "nothing was erased, because the account has changed meanwhile";
                return Err(Failure::new(Exit::Failed, message).advise("run the command again"));
            }
        }

        let erasing = session.run_with_retry(async |connection| match dry_run {
            true => person.preview(connection).await,
            false => person.erase(connection, &by).await,
        });
        let erasure = erasing.await.map_err(to_failure)?;

        if erasure.remaining > 0 && !dry_run {
            print_stderr(how_to_erase_the_rest(person, account.as_ref(), may_print));
        }
        if let Some(account) = &mut account {
            withhold_names(account, &erasure, may_print);
        }
        Ok(ErasureReport { erasure, account })
    });
    format_report(&report.await?, arguments)
}

fn how_to_erase_the_rest(mut person: Person, account: Option<&Account>, may_print: impl Fn(&String) -> bool) -> String {
    // Her account is gone now, so neither its handle nor its address finds the rest.
    person.account = person.account.or_else(|| account.map(|account| account.id.clone()));
    let withheld = person.address.take_if(|address| !may_print(address));
    let command = format_erase_command(&person);
    let addition = withheld.map_or("", |_| " with the person's --address");
    format!("some messages must still be sent, or some rows are in use; run {command}{addition} until nothing remains")
}

/// Removes from `account` the names that the report may not print.
fn withhold_names(account: &mut Account, erasure: &Erasure, may_print: impl Fn(&String) -> bool) {
    account.address.take_if(|address| !may_print(address));
    if !may_print(&account.handle) {
        account.handle.clear();
    }
    // A script needs the id to erase the rest.
    if !may_print(&account.id) && erasure.remaining == 0 {
        account.id.clear();
    }
}

fn format_report(report: &ErasureReport, arguments: &EraseArguments) -> Result<String, Failure> {
    let Erasure { erased, remaining, .. } = report.erasure;
    let deliveries = if erased == 1 { "delivery" } else { "deliveries" };
    if arguments.json {
        to_json(report)
    } else if arguments.dry_run {
        Ok(format!("would erase {erased} {deliveries}; {remaining} would remain\n"))
    } else {
        Ok(format!("erased {erased} {deliveries}; {remaining} remaining\n"))
    }
}

/// The flags are never looked up as handles, because a script that repeats an id would then erase another person.
async fn resolve_person(session: &mut ReconnectingSession<'_>, arguments: &EraseArguments) -> Result<Person, Failure> {
    let EraseArguments { name, account, address, channels, .. } = arguments;
    let Some(name) = name else {
        let mut person = Person::default();
        (person.account, person.address, person.channels) = (account.clone(), address.clone(), channels.clone());
        return Ok(person);
    };
    let people = session.run_with_retry(async |connection| Person::named(connection, name, channels).await).await;
    let is_unconfirmed = arguments.yes && !arguments.dry_run;
    let people = match <[Person; 1]>::try_from(people.map_err(to_failure)?) {
        Ok([person]) if is_unconfirmed => return refuse_handle(session, name).await.map(|()| person),
        Ok([person]) => return Ok(person),
        Err(people) => people,
    };

    let mut failure = Failure::new(
        Exit::Usage,
        format!("nothing was erased, because {} names several people", escape_controls(name)),
    );
    for person in &people {
        let account = ignore_permission_denied(person.her_account(session).await)?;
        failure = failure.advise(match (is_unconfirmed, &account) {
            (true, Some(account)) => pass_the_id_hint(account),
            _ => format!("run {} for {}", format_erase_command(person), describe_person(person, account.as_ref())),
        });
    }
    Err(failure)
}

/// Fails if only an account's handle has this name. An erasure frees the handle, so a script that repeats the command
/// would erase the next person who takes it.
async fn refuse_handle(session: &mut ReconnectingSession<'_>, name: &str) -> Result<(), Failure> {
    let Some(holder) = ignore_permission_denied(Account::find(session, Key::Handle(name)).await)? else {
        return Ok(());
    };
    for key in [Key::Id(name), Key::Address(name)] {
        if ignore_permission_denied(Account::find(session, key).await)?.is_some() {
            return Ok(());
        }
    }

    let handle = escape_controls(name);
    let message = format!("nothing was erased, because {handle} is a handle, which can pass to another person");
    Err(Failure::new(Exit::Usage, message).advise(pass_the_id_hint(&holder)))
}

fn pass_the_id_hint(account: &Account) -> String {
    format!("pass --account {}; --dry-run says who that is", shell_quote(&account.id))
}

async fn is_stored(session: &mut ReconnectingSession<'_>, person: &Person) -> Result<bool, Failure> {
    session.run_with_retry(async |connection| person.is_stored(connection).await).await.map_err(to_failure)
}

/// A role may have the privilege to erase, but not to read accounts.
fn ignore_permission_denied(account: Result<Option<Account>, sqlx::Error>) -> Result<Option<Account>, Failure> {
    match account {
        Err(error) if has_sqlstate(&error, "42501") => Ok(None),
        account => account.map_err(query_failure("reading the account")),
    }
}

/// A second erasure finds no person, and must succeed. But a handle together with its own address is a mistake.
/// `confusable` has the given id as its handle.
fn report_not_found(person: &Person, confusable: Option<&Account>) -> Result<(), Failure> {
    let nobody = format!("found nobody by {}, so nothing was erased or stored", format_identifiers(person));
    let mailbox = |address: &Option<String>| address.as_ref().map(|address| address.trim().to_lowercase());
    if let Some(other) =
        confusable.filter(|other| other.address.is_some() && mailbox(&other.address) == mailbox(&person.address))
    {
        return Err(Failure::new(Exit::Usage, nobody).advise(handle_as_id_hint(other, person)));
    }
    print_stderr(nobody);
    if person.account.is_some() {
        print_stderr("mail that was recorded without an account, or under another one, is found by --address alone");
    }
    confusable.iter().for_each(|other| print_stderr(handle_as_id_hint(other, person)));
    Ok(())
}

fn handle_as_id_hint(other: &Account, person: &Person) -> String {
    let mut meant = other.person(&person.channels);
    meant.address = None;
    let handle = escape_controls(&other.handle);
    let id = escape_controls(&other.id);
    let command = format_erase_command(&meant);
    format!(
        "--account takes an id, so the account {id} with the handle {handle} stays; if you mean that one, run {command}"
    )
}

fn describe_person(person: &Person, account: Option<&Account>) -> String {
    let Some(Account { id, handle, address, .. }) = account else {
        return format!("a person without an account here, known as {}", format_identifiers(person));
    };
    let address = address.as_ref().map_or_else(|| "no address".to_owned(), |address| format!("address {address}"));
    escape_controls(&format!("the account {id}: handle {handle}, {address}"))
}

fn format_identifiers(person: &Person) -> String {
    let names: Vec<&str> = person.account.iter().chain(&person.address).map(String::as_str).collect();
    escape_controls(&names.join(" or "))
}

/// The command that erases this person and no other, between backticks.
fn format_erase_command(Person { account, address, channels, .. }: &Person) -> String {
    let flags = [("account", account.as_slice()), ("address", address.as_slice()), ("channel", channels.as_slice())];
    let flags = flags
        .iter()
        .flat_map(|(flag, values)| values.iter().map(move |value| format!(" --{flag} {}", shell_quote(value))));
    format!("`postrider erase{}`", flags.collect::<String>())
}

fn has_sqlstate(error: &sqlx::Error, wanted: &str) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == wanted)
}

fn to_failure(error: sqlx::Error) -> Failure {
    match refusal(&error) {
        _ if has_sqlstate(&error, "55P03") => Failure::new(
            Exit::Failed,
            "nothing was erased, because another database session has locked one of the person's rows",
        )
        .advise("run the command again"),
        Some((why, next)) => Failure::new(Exit::Usage, why).advise(next.unwrap_or("check the flags")),
        None => query_failure("erasing")(error),
    }
}
