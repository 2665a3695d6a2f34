//! `civilhub dispute open|list|show|answer|waive`

mod display;

use std::process::ExitCode;

use serde_json::{Value, json};

use super::{Global, control::user, output};
use display::{dispute_json, last_day, queue, show};
use disputes::{
    Claim, Disputant, DisputeStore, DisputeTarget, INVALID_TEXT, NOT_RECEIVED,
    list::{self, Filter},
    open,
    ruling::{self, Answer, AnswerOutcome},
};
use errors::{Fault, Faults};
use model::{
    agreements::Agreements,
    event::{in_groups, without_groups},
};
use runtime::SecretsPolicy;
use settings::{Config, keys::Keys};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Dispute a field of a delivery, or of a record identified by its key in the source system.
    Open {
        #[arg(long, conflicts_with_all = ["system", "dataset", "subject", "event"])]
        delivery: Option<String>,
        /// The system that owns the record.
        #[arg(long, requires_all = ["dataset", "subject"])]
        system: Option<String>,
        #[arg(long)]
        dataset: Option<String>,
        #[arg(long)]
        subject: Option<String>,
        /// The event that contains the error. Default: the record's latest event.
        #[arg(long)]
        event: Option<String>,
        /// JSON pointer to the disputed field, such as /amount.
        #[arg(long)]
        field: String,
        /// Description of the problem. It is stored encrypted.
        #[arg(long)]
        problem: String,
        /// The correct value, as JSON or plain text. It is stored encrypted.
        #[arg(long)]
        proposed: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// List the disputes for a system, most urgent first. Exit code 1 if any is overdue.
    List {
        #[arg(long)]
        system: Option<String>,
        /// Filter by state. `open` selects all disputes that are not closed.
        #[arg(long, default_value = "open", value_parser = ["open", "opened", "sent", "answered", "closed", "all"])]
        state: String,
        /// Only disputes whose owner has missed the deadline.
        #[arg(long)]
        overdue: bool,
        #[arg(long, default_value_t = 200, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show a dispute, and which receivers have the corrected value.
    Show {
        id: String,
        /// Also show the problem description and the proposed value. The access is recorded in the ledger.
        #[arg(long, requires = "reason")]
        plain: bool,
        /// Reason for viewing the unmasked details.
        #[arg(long)]
        reason: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Answer a dispute on behalf of the system that owns the record.
    Answer {
        id: String,
        /// Uphold the dispute: the value is wrong, and a corrected record has been or will be sent.
        #[arg(long, required_unless_present = "reject", conflicts_with = "reject")]
        uphold: bool,
        /// Reject the dispute: the value is correct.
        #[arg(long, requires = "reason")]
        reject: bool,
        /// Reason for the rejection. The partner can read it.
        #[arg(long)]
        reason: Option<String>,
        /// The office that answers.
        #[arg(long)]
        by: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Stop waiting for a receiver that can no longer be reached.
    Waive {
        id: String,
        #[arg(long)]
        receiver: String,
        #[arg(long)]
        reason: String,
    },
}

/// The configuration, dispute storage and keys that the dispute commands share.
struct DisputeContext {
    config: Config,
    disputes: DisputeStore,
    keys: Keys,
}

impl DisputeContext {
    fn agreements(&self) -> anyhow::Result<Agreements> {
        let registry = runtime::registry(&self.config).map_err(Faults)?;
        Ok(runtime::agreements(&self.config, &self.keys, SecretsPolicy::Optional, &registry).map_err(Faults)?)
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let context = DisputeContext { config, disputes: DisputeStore { store, keys: keys.clone(), officer: Some(user()) }, keys };
    match args.command {
        Command::Open { delivery, system, dataset, subject, event, field, problem, proposed, format } => {
            let target = match (delivery, system.zip(dataset).zip(subject)) {
                (Some(delivery), _) => DisputeTarget::Delivery(delivery),
                (None, Some(((system, dataset), subject))) => record(&context, &system, &dataset, subject, event)?,
                _ => {
                    return Err(Fault::new(INVALID_TEXT, "no delivery or record is specified")
                        .expected("--delivery, or --system, --dataset and --subject")
                        .into());
                }
            };
            open_dispute(&context, &target, &Claim { pointer: field, problem, proposed: proposed.map(value) }, format).await
        }
        Command::List { system, state, overdue, limit, format } => {
            let state = (state != "all").then_some(state);
            let filter = Filter { system, state, overdue, limit, ..Filter::default() };
            queue(&context.disputes, &context.config.paths.adapters, &filter, format).await
        }
        Command::Show { id, plain, reason, format } => {
            show(&context.disputes, &id, plain.then(|| reason.unwrap_or_default()), format).await
        }
        Command::Answer { id, uphold, reason, by, format, .. } => {
            // Drop the reason for upholding. It is likely to contain the correct value, and would stay in the ledger
            // permanently.
            let (verdict, reason) = if uphold { (Answer::Upheld, None) } else { (Answer::Rejected, reason) };
            answer_dispute(&context, &id, verdict, &by, &reason.unwrap_or_default(), format).await
        }
        Command::Waive { id, receiver, reason } => {
            ruling::waive(&context.disputes, &id, &receiver, &reason).await?;
            output::say!("the dispute no longer waits for `{receiver}`");
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Parses `text`, the corrected field value that a dispute proposes. Valid JSON gives that JSON value, and other text gives a
/// string. A number stays a string if parsing would change it, or if it is longer than 15 characters, which JSON parsers may
/// not preserve.
fn value(text: String) -> Value {
    match serde_json::from_str::<Value>(&text) {
        Ok(Value::Number(number)) if text.trim().len() > 15 || number.to_string() != text.trim() => Value::String(text),
        Ok(value) => value,
        Err(_) => Value::String(text),
    }
}

/// Returns a copy of the disputed record `target` without the spaces that group digits in its key: `1234 5678 9012 3456`
/// becomes `1234567890123456`. Returns `None` if the target has no key grouped that way. `civilhub trace` and the audit log
/// show long numbers in groups, and users copy keys from there.
fn ungrouped(target: &DisputeTarget) -> Option<DisputeTarget> {
    let DisputeTarget::Record { source, dataschema, subject, event } = target else { return None };
    let plain = without_groups(subject);
    let is_grouped = plain != *subject && in_groups(&plain) == *subject;
    is_grouped.then(|| DisputeTarget::Record {
        source: source.clone(),
        dataschema: dataschema.clone(),
        subject: plain,
        event: event.clone(),
    })
}

/// Builds the dispute target for the record whose key in `system` is `subject`, using the latest schema of `dataset`. `event`
/// selects a version of the record, by default the latest. Fails if the dataset is unknown.
fn record(
    context: &DisputeContext,
    system: &str,
    dataset: &str,
    subject: String,
    event: Option<String>,
) -> anyhow::Result<DisputeTarget> {
    let registry = runtime::registry(&context.config).map_err(Faults)?;
    let schema = registry
        .latest(&dataset.into())
        .ok_or_else(|| Fault::new(NOT_RECEIVED, "unknown dataset").hint("a dataset that `civilhub schema list` shows"))?;
    Ok(DisputeTarget::Record { source: format!("/systems/{system}"), dataschema: schema.id(), subject, event })
}

async fn open_dispute(
    context: &DisputeContext,
    target: &DisputeTarget,
    claim: &Claim,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let days = context.config.exchange.dispute_workdays;
    let agreements = context.agreements()?;
    // Try the key as typed first, because a system's keys may really contain spaces.
    let mut opened = open::open(&context.disputes, &agreements, &Disputant::Office, target, claim, days).await;
    let is_unknown = opened.as_ref().is_err_and(|fault| fault.code == NOT_RECEIVED);
    if let Some(plain_target) = ungrouped(target).filter(|_| is_unknown) {
        opened = open::open(&context.disputes, &agreements, &Disputant::Office, &plain_target, claim, days).await;
    }
    let opened = opened.map_err(reword_for_operator)?;
    let dispute = list::find(&context.disputes.store, &opened.id).await?;
    if format.is_json() {
        output::json(&dispute_json(&dispute))?;
    } else if opened.created {
        output::say!("{} is assigned to {}, due {}", dispute.id, dispute.system, last_day(&dispute));
    } else {
        output::say!("{} already exists: {}", dispute.id, dispute.state);
    }
    Ok(ExitCode::SUCCESS)
}

/// Rewords a `NOT_RECEIVED` error for an operator, because its original text addresses a partner and refers to that partner's
/// deliveries and API routes. Returns other errors unchanged.
fn reword_for_operator(fault: Fault) -> Fault {
    if fault.code != NOT_RECEIVED {
        return fault;
    }
    Fault::new(NOT_RECEIVED, "no such record was delivered to any receiver")
        .hint("`civilhub trace` shows its system, dataset and subject")
}

async fn answer_dispute(
    context: &DisputeContext,
    id: &str,
    verdict: Answer,
    by: &str,
    reason: &str,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let outcome = ruling::answer(&context.disputes, &context.agreements()?, id, verdict, by, reason).await?;
    if format.is_json() {
        output::json(&json!({ "dispute": id, "done": outcome }))?;
        return Ok(ExitCode::SUCCESS);
    }
    match outcome {
        AnswerOutcome::Answered => output::say!("{id} is answered"),
        AnswerOutcome::Awaited => output::say!("{id} is upheld: it counts as answered once the corrected record arrives"),
        AnswerOutcome::Unchanged => {
            output::say!(
                "{id} is upheld, but the latest record has the same value: it counts as answered once a record with \
                 another value arrives"
            )
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 500.10 must not become 500.1, and a long number must not become 2.2e20.
    #[test]
    fn proposed_value_keeps_its_digits() {
        for text in ["500.10", "220171197001010053", "220171197001010053123", "007", "王芳"] {
            assert_eq!(value(text.to_owned()), json!(text));
        }
        assert_eq!(["1.5", "14000001234"].map(|text| value(text.to_owned())), [json!(1.5), json!(14_000_001_234_i64)]);
        assert_eq!(["3", "true", "\"3\""].map(|text| value(text.to_owned())), [json!(3), json!(true), json!("3")]);
    }

    /// `trace` shows long keys in groups of four digits.
    #[test]
    fn accepts_a_key_with_digit_grouping() {
        let other = |subject: &str| {
            ungrouped(&DisputeTarget::Record {
                source: String::new(),
                dataschema: String::new(),
                subject: subject.to_owned(),
                event: None,
            })
        };
        let plain = other("220171UD2017 0701 0000 0001");
        std::assert_matches!(plain, Some(DisputeTarget::Record { subject, .. }) if subject == "220171UD2017070100000001");
        assert!(other("12 34").is_none() && other("1234").is_none());
    }
}
