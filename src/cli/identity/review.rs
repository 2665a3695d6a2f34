//! `civilhub identity review`

use std::{
    io::{BufRead, IsTerminal, Write},
    process::ExitCode,
};

use serde_json::json;

use super::super::{Global, audit, citizen, output, trace::format_timestamp};
use identity::{
    index::review::{Answer, ObsoleteReason, ReviewSides, ReviewTask},
    stewardship::{StewardshipService, citizen::record},
};

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: List,
}

#[derive(clap::Args)]
struct List {
    /// Filter review tasks by state.
    #[arg(long, default_value = "open", value_parser = ["open", "closed", "all"])]
    state: String,
    /// Only review tasks of this kind, such as uncertain-match.
    #[arg(long)]
    about: Option<String>,
    #[arg(long, default_value_t = 50, value_parser = output::limit)]
    limit: i64,
    /// Print a list without prompting, even on a terminal.
    #[arg(long)]
    list: bool,
    /// Show personal values unmasked in interactive mode. The access is recorded in the ledger.
    #[arg(long)]
    plain: bool,
    #[command(flatten)]
    format: output::Format,
}

impl List {
    /// Returns whether the options allow prompting for decisions: they select open review tasks, the only ones that can be
    /// decided, and ask for neither `--list` nor JSON output.
    fn allows_interactive(&self) -> bool {
        self.state == "open" && !self.list && !self.format.is_json()
    }
}

#[derive(clap::Subcommand)]
enum Command {
    /// List review tasks, without personal values.
    List(List),
    /// Show one review task: both sides, and the match weight of each field in bits.
    Show {
        id: String,
        /// Show personal values unmasked. The access is recorded in the ledger.
        #[arg(long)]
        plain: bool,
        #[command(flatten)]
        format: output::Format,
    },
    /// Confirm that both sides are the same person, or that a record that contradicts its person is correct.
    Accept(MergeDecision),
    /// Mark the two sides permanently as different persons, or mark the record as wrong.
    Reject(Decision),
    /// Mark the record's earlier ID number as a mistake, and move the record to the person with its new ID number.
    ///
    /// If one ID number appears under two names, this moves the number from its current holder to the other person. That also
    /// works after `reject`, and `reject` undoes it.
    Correct(MergeDecision),
    /// Move the review task to the end of the queue.
    Later(Decision),
}

#[derive(clap::Args)]
struct Decision {
    id: String,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
}

#[derive(clap::Args)]
struct MergeDecision {
    #[command(flatten)]
    decision: Decision,
    /// Proceed even if an operator previously marked the two as different persons.
    #[arg(long)]
    despite: bool,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    match args.command {
        None => {
            let is_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
            if is_terminal && args.list.allows_interactive() {
                return review_interactively(&service, args.list.about.as_deref(), args.list.plain).await;
            }
            list(&service, &args.list).await
        }
        Some(Command::List(args)) => list(&service, &args).await,
        Some(Command::Show { id, plain, format }) => show(&service, &id, plain, format).await,
        Some(Command::Accept(MergeDecision { decision, despite })) => decide(&service, decision, Answer::Accept, despite).await,
        Some(Command::Reject(decision)) => decide(&service, decision, Answer::Reject, false).await,
        Some(Command::Correct(MergeDecision { decision, despite })) => decide(&service, decision, Answer::Correct, despite).await,
        Some(Command::Later(decision)) => decide(&service, decision, Answer::Later, false).await,
    }
}

async fn list(service: &StewardshipService, args: &List) -> anyhow::Result<ExitCode> {
    let state = (args.state != "all").then_some(args.state.as_str());
    let items = service.index.reviews(state, args.about.as_deref(), args.limit).await.map_err(|error| error.fault())?;
    output::warn_if_limited(items.len(), args.limit);
    if args.format.is_json() {
        output::json(&items)?;
    } else {
        output::say!("{}", table(&items));
    }
    Ok(ExitCode::SUCCESS)
}

fn table(items: &[ReviewTask]) -> comfy_table::Table {
    let row = |item: &ReviewTask| {
        let state = if item.decision.is_empty() { item.state.clone() } else { item.decision.clone() };
        let keys = [item.person_key.as_str().to_owned(), item.other_key.as_str().to_owned()].join("\n");
        [
            item.id.clone(),
            item.reason.clone(),
            item.stake.to_string(),
            format!("{:.1}", item.bits),
            keys,
            item.system.clone(),
            state,
            format_timestamp(item.opened_at),
        ]
    };
    output::table(["id", "about", "at stake", "bits", "persons", "by", "state", "opened"], items.iter().map(row))
}

async fn show(service: &StewardshipService, id: &str, plain: bool, format: output::Format) -> anyhow::Result<ExitCode> {
    let sides = service.index.review(id).await?;
    if plain {
        audit_review_access(service, &sides.item).await?;
    }
    let obsolete = service.obsolete_reason(id).await;
    if format.is_json() {
        let records = |side: &[identity::index::person::SourceRecord]| {
            side.iter().map(|source_record| record(source_record, plain)).collect::<Vec<_>>()
        };
        let (person, other) = (records(&sides.person), records(&sides.other));
        output::json(&json!({"review": sides.item, "person": person, "other": other, "lapse": obsolete}))?;
    } else {
        print(&sides, obsolete, plain);
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes to the audit log that the current user views the personal data of the one or two persons in a review task. Must be
/// called before that data is shown unmasked.
async fn audit_review_access(service: &StewardshipService, item: &ReviewTask) -> anyhow::Result<()> {
    let keys = [item.person_key.as_str(), item.other_key.as_str()];
    let subjects = if item.is_about_one() { &keys[..1] } else { &keys[..] };
    let access = audit::DataAccess { kind: "review", subjects, system: &item.system, dataset: "person", reason: "" };
    Ok(audit::record_access(&service.store, &service.keys, &access).await?)
}

/// Formats a person matching weight, given in tenths of a bit of evidence, as a signed decimal: 15 becomes `+1.5`.
fn tenths(tenths: i64) -> String {
    let sign = if tenths < 0 { '-' } else { '+' };
    format!("{sign}{}.{}", tenths.abs() / 10, tenths.abs() % 10)
}

/// Prints an identity review task: each field's values on both sides, their comparison and match weight, then the source
/// records. Values are masked unless `plain` is set. Adds a warning if `obsolete` says why the task is out of date.
fn print(sides: &ReviewSides, obsolete: Option<ObsoleteReason>, plain: bool) {
    let item = &sides.item;
    output::say!("Review {}: {}, {:.1} bits ({})", item.id, item.reason, item.bits, item.model);
    output::say!("{} Benefits, payments and cases at stake: {}.", item.why, item.stake);
    let rows = sides.compare(plain).into_iter().map(|one| {
        let bits = one.tenths.map_or(String::new(), tenths);
        [one.field.to_owned(), one.person.join("\n"), one.other.join("\n"), one.level, bits]
    });
    let names = [
        item.person_key.as_str().to_owned(),
        if item.is_about_one() { "its record".to_owned() } else { item.other_key.as_str().to_owned() },
    ];
    output::say!("{}", output::table(["field", &names[0], &names[1], "comparison", "bits"], rows));
    for (name, side) in names.iter().zip([&sides.person, &sides.other]) {
        let records: Vec<_> = side.iter().map(|source_record| record(source_record, plain)).collect();
        output::say!("{name}\n{}", citizen::records(&records));
    }
    if let Some(latest) = sides.renumbered.as_ref().filter(|_| !item.is_about_one()) {
        output::say!("a record of {} now reads\n{}", names[1], citizen::records(&[record(latest, plain)]));
    }
    if let Some(obsolete) = obsolete {
        output::say!("warning {}", obsolete.fault());
    }
}

async fn decide(service: &StewardshipService, decision: Decision, answer: Answer, despite: bool) -> anyhow::Result<ExitCode> {
    let obsolete =
        if matches!(answer, Answer::Accept | Answer::Correct) { service.obsolete_reason(&decision.id).await } else { None };
    Box::pin(service.answer_despite(&decision.id, answer, &audit::with_user(&decision.reason), despite)).await?;
    if let Some(obsolete) = obsolete {
        output::print_stderr(format_args!("warning {}", obsolete.fault()));
    }
    output::say!("the review is {}", answer.as_str());
    Ok(ExitCode::SUCCESS)
}

/// Shows each open identity review task in turn, prompts for a decision and a reason, and applies the decision. `about` selects
/// one kind of task, and `plain` shows personal values unmasked.
async fn review_interactively(service: &StewardshipService, about: Option<&str>, plain: bool) -> anyhow::Result<ExitCode> {
    let items = service.index.reviews(Some("open"), about, i64::MAX).await.map_err(|error| error.fault())?;
    output::say!("{} review tasks are open", items.len());
    for item in items {
        let sides = service.index.review(&item.id).await?;
        // Another decision may have closed this task in the meantime.
        if sides.item.state != "open" {
            continue;
        }
        if plain {
            audit_review_access(service, &sides.item).await?;
        }
        print(&sides, service.obsolete_reason(&item.id).await, plain);
        let answer = match prompt_line(&format!("{}, (l)ater, (s)kip, (q)uit? ", choices(&sides.item)))?.as_deref() {
            Some("a" | "accept") => Answer::Accept,
            Some("r" | "reject") => Answer::Reject,
            Some("c" | "correct") => Answer::Correct,
            Some("l" | "later") => Answer::Later,
            None | Some("q" | "quit") => break,
            Some(_) => continue,
        };
        let Some(reason) = prompt_line("reason: ")? else { break };
        match service.answer_if_unchanged(&item.id, answer, &audit::with_user(&reason), &sides.stamp).await {
            Ok(_) => output::say!("{}", answer.as_str()),
            Err(fault) => output::report(&[fault]),
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn choices(item: &ReviewTask) -> &'static str {
    if item.is_number_cleared() {
        "(r)eject: the earlier number was right, (c)orrect: it was a mistake"
    } else if item.is_renumbering() {
        "(a)ccept: same person, (r)eject: different persons, (c)orrect: the earlier number was a mistake"
    } else if item.is_claim() {
        "(a)ccept: same person, (r)eject: different persons, (c)orrect: different persons, and the number belongs to the first"
    } else {
        "(a)ccept: same person, (r)eject: different persons"
    }
}

/// Prompts for a line of input. Returns `None` at the end of the input.
fn prompt_line(prompt: &str) -> anyhow::Result<Option<String>> {
    let mut out = std::io::stdout().lock();
    write!(out, "{prompt}").and_then(|()| out.flush())?;
    let mut text = String::new();
    let read = std::io::stdin().lock().read_line(&mut text)?;
    Ok((read > 0).then(|| text.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `--state closed` must not start prompting for the open review tasks.
    #[test]
    fn only_open_review_tasks_are_interactive() {
        let format = output::Format { output: output::Kind::Table };
        let of = |state: &str| List { state: state.to_owned(), about: None, limit: 50, list: false, plain: false, format };
        assert_eq!(["open", "closed", "all"].map(|state| of(state).allows_interactive()), [true, false, false]);
    }
}
