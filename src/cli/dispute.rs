//! `civilhub dispute open|list|show|answer|waive`

mod look;

use std::process::ExitCode;

use serde_json::{Value, json};

use super::{Global, control::user, output};
use affairs::correction::{
    Books, Claim, NO_WORDS, NOT_RECEIVED, What, Who,
    answer::{self, Answer, Done},
    list::{self, Filter},
    open,
};
use base::{
    config::{Config, keys::Keys},
    envelope::{in_groups, without_groups},
    error::{Fault, Faults},
    govern::Agreements,
};
use hub::Secrets;
use look::{last_day, queue, show, shown};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Dispute a field: of a delivery, or of a record by the key that its system has for it.
    Open {
        #[arg(long, conflicts_with_all = ["system", "dataset", "subject", "event"])]
        delivery: Option<String>,
        /// The owning system.
        #[arg(long, requires_all = ["dataset", "subject"])]
        system: Option<String>,
        #[arg(long)]
        dataset: Option<String>,
        #[arg(long)]
        subject: Option<String>,
        /// The event that is wrong; the newest one of the record without it.
        #[arg(long)]
        event: Option<String>,
        /// JSON pointer into the record, like /amount.
        #[arg(long)]
        field: String,
        /// What is wrong, in words; sealed in the store.
        #[arg(long)]
        problem: String,
        /// What it should be, as JSON or plain text; sealed in the store.
        #[arg(long)]
        proposed: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// The queue of a system's desk, the most urgent first. Exit code 1 when something is overdue.
    List {
        #[arg(long)]
        system: Option<String>,
        /// opened, sent, answered, closed; or open for all that are not closed, or all
        #[arg(long, default_value = "open", value_parser = ["open", "opened", "sent", "answered", "closed", "all"])]
        state: String,
        /// Only those whose owner has let its time go by.
        #[arg(long)]
        overdue: bool,
        #[arg(long, default_value_t = 200, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// One dispute, and who of the receivers has the right value.
    Show {
        id: String,
        /// Also what is said to be wrong and what it should be; noted in the ledger.
        #[arg(long, requires = "reason")]
        plain: bool,
        /// Why it is looked at in plain.
        #[arg(long)]
        reason: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Answer a dispute, as the desk of the owning system.
    Answer {
        id: String,
        /// The value is wrong: a corrected record comes, or has come.
        #[arg(long, required_unless_present = "reject", conflicts_with = "reject")]
        uphold: bool,
        /// The value is right.
        #[arg(long, requires = "reason")]
        reject: bool,
        /// Why it is rejected; the partner reads it.
        #[arg(long)]
        reason: Option<String>,
        /// The office that answers.
        #[arg(long)]
        by: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Give up a receiver that cannot be reached any more.
    Waive {
        id: String,
        #[arg(long)]
        receiver: String,
        #[arg(long)]
        reason: String,
    },
}

/// What the commands work with.
struct Desk {
    config: Config,
    books: Books,
    keys: Keys,
}

impl Desk {
    fn agreements(&self) -> anyhow::Result<Agreements> {
        let registry = hub::registry(&self.config).map_err(Faults)?;
        Ok(hub::agreements(&self.config, &self.keys, Secrets::Optional, &registry).map_err(Faults)?)
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let keys = crate::cli::keys_of(&config, &store).await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let desk = Desk { config, books: Books { store, keys: keys.clone(), officer: Some(user()) }, keys };
    match args.command {
        Command::Open { delivery, system, dataset, subject, event, field, problem, proposed, format } => {
            let what = match (delivery, system.zip(dataset).zip(subject)) {
                (Some(delivery), _) => What::Delivery(delivery),
                (None, Some(((system, dataset), subject))) => record(&desk, &system, &dataset, subject, event)?,
                _ => {
                    return Err(Fault::new(NO_WORDS, "nothing is named")
                        .expected("--delivery, or --system, --dataset and --subject")
                        .into());
                }
            };
            begin(&desk, &what, &Claim { pointer: field, problem, proposed: proposed.map(value) }, format).await
        }
        Command::List { system, state, overdue, limit, format } => {
            let state = (state != "all").then_some(state);
            let filter = Filter { system, state, overdue, limit, ..Filter::default() };
            queue(&desk.books, &desk.config.paths.adapters, &filter, format).await
        }
        Command::Show { id, plain, reason, format } => {
            show(&desk.books, &id, plain.then(|| reason.unwrap_or_default()), format).await
        }
        Command::Answer { id, uphold, reason, by, format, .. } => {
            // The reason for upholding would stand in the ledger for ever, and is likely to name the right value.
            let (said, reason) = if uphold { (Answer::Upheld, None) } else { (Answer::Rejected, reason) };
            answered(&desk, &id, said, &by, &reason.unwrap_or_default(), format).await
        }
        Command::Waive { id, receiver, reason } => {
            answer::waive(&desk.books, &id, &receiver, &reason).await?;
            output::say!("the dispute does not wait for `{receiver}` any more");
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// JSON, or else text. So is a number that would not come out as it was typed, or has more digits than a reader of JSON keeps.
fn value(text: String) -> Value {
    match serde_json::from_str::<Value>(&text) {
        Ok(Value::Number(number)) if text.trim().len() > 15 || number.to_string() != text.trim() => Value::String(text),
        Ok(value) => value,
        Err(_) => Value::String(text),
    }
}

/// The record that is meant if its key was copied from `trace` or the ledger, which show long numbers in groups.
fn ungrouped(what: &What) -> Option<What> {
    let What::Record { source, dataschema, subject, event } = what else { return None };
    let whole = without_groups(subject);
    let is_grouped = whole != *subject && in_groups(&whole) == *subject;
    is_grouped.then(|| What::Record {
        source: source.clone(),
        dataschema: dataschema.clone(),
        subject: whole,
        event: event.clone(),
    })
}

/// The record by its system's key, under the newest schema of its dataset.
fn record(desk: &Desk, system: &str, dataset: &str, subject: String, event: Option<String>) -> anyhow::Result<What> {
    let registry = hub::registry(&desk.config).map_err(Faults)?;
    let schema = registry
        .latest(&dataset.into())
        .ok_or_else(|| Fault::new(NOT_RECEIVED, "there is no such dataset").hint("`civilhub schema list` shows them"))?;
    Ok(What::Record { source: format!("/systems/{system}"), dataschema: schema.id(), subject, event })
}

async fn begin(desk: &Desk, what: &What, claim: &Claim, format: output::Format) -> anyhow::Result<ExitCode> {
    let days = desk.config.exchange.dispute_workdays;
    let agreements = desk.agreements()?;
    // As it was typed first: a system may have the spaces in its keys.
    let mut opened = open::open(&desk.books, &agreements, &Who::Office, what, claim, days).await;
    let is_unknown = opened.as_ref().is_err_and(|fault| fault.code == NOT_RECEIVED);
    if let Some(whole) = ungrouped(what).filter(|_| is_unknown) {
        opened = open::open(&desk.books, &agreements, &Who::Office, &whole, claim, days).await;
    }
    let opened = opened.map_err(for_an_officer)?;
    let dispute = list::find(&desk.books.store, &opened.id).await?;
    if format.is_json() {
        output::json(&shown(&dispute))?;
    } else if opened.fresh {
        output::say!("{} lies with the desk of {} until {}", dispute.id, dispute.system, last_day(&dispute));
    } else {
        output::say!("{} is there already: {}", dispute.id, dispute.state);
    }
    Ok(ExitCode::SUCCESS)
}

/// A partner is told of its own deliveries and routes.
fn for_an_officer(fault: Fault) -> Fault {
    if fault.code != NOT_RECEIVED {
        return fault;
    }
    Fault::new(NOT_RECEIVED, "no such record was sent to anybody").hint("`civilhub trace` shows its system, dataset and subject")
}

async fn answered(
    desk: &Desk,
    id: &str,
    said: Answer,
    by: &str,
    reason: &str,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let done = answer::answer(&desk.books, &desk.agreements()?, id, said, by, reason).await?;
    if format.is_json() {
        output::json(&json!({ "dispute": id, "done": done }))?;
        return Ok(ExitCode::SUCCESS);
    }
    match done {
        Done::Answered => output::say!("{id} is answered"),
        Done::Awaited => output::say!("{id} is upheld: it is answered when the corrected record has come"),
        Done::Unchanged => {
            output::say!("{id} is upheld, but the newest record says the same: it is answered when one comes that does not")
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 500.10 became 500.1, and a long number 2.2e20.
    #[test]
    fn what_is_proposed_keeps_its_digits() {
        for text in ["500.10", "220171197001010053", "220171197001010053123", "007", "王芳"] {
            assert_eq!(value(text.to_owned()), json!(text));
        }
        assert_eq!(["1.5", "14000001234"].map(|text| value(text.to_owned())), [json!(1.5), json!(14_000_001_234_i64)]);
        assert_eq!(["3", "true", "\"3\""].map(|text| value(text.to_owned())), [json!(3), json!(true), json!("3")]);
    }

    /// The record was not found by the key that `trace` shows.
    #[test]
    fn a_key_is_taken_as_the_ledger_shows_it() {
        let other = |subject: &str| {
            ungrouped(&What::Record {
                source: String::new(),
                dataschema: String::new(),
                subject: subject.to_owned(),
                event: None,
            })
        };
        let whole = other("220171UD2017 0701 0000 0001");
        std::assert_matches!(whole, Some(What::Record { subject, .. }) if subject == "220171UD2017070100000001");
        assert!(other("12 34").is_none() && other("1234").is_none());
    }
}
