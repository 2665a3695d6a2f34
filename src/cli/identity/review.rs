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
    /// Returns whether these options allow interactive mode. Only open review tasks can be answered.
    fn is_for_answers(&self) -> bool {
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
    Accept(Joining),
    /// Mark the two sides permanently as different persons, or mark the record as wrong.
    Reject(Decision),
    /// Mark the record's earlier ID number as a mistake, and move the record to the person with its new ID number.
    ///
    /// If one ID number appears under two names, this moves the number from its current holder to the other person. That also
    /// works after `reject`, and `reject` undoes it.
    Correct(Joining),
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
struct Joining {
    #[command(flatten)]
    decision: Decision,
    /// Proceed even if an operator previously marked the two as different persons.
    #[arg(long)]
    despite: bool,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let desk = global.identity_service().await?;
    match args.command {
        None => {
            let asks = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
            if asks && args.list.is_for_answers() {
                return review_interactively(&desk, args.list.about.as_deref(), args.list.plain).await;
            }
            list(&desk, &args.list).await
        }
        Some(Command::List(args)) => list(&desk, &args).await,
        Some(Command::Show { id, plain, format }) => show(&desk, &id, plain, format).await,
        Some(Command::Accept(Joining { decision, despite })) => decide(&desk, decision, Answer::Accept, despite).await,
        Some(Command::Reject(decision)) => decide(&desk, decision, Answer::Reject, false).await,
        Some(Command::Correct(Joining { decision, despite })) => decide(&desk, decision, Answer::Correct, despite).await,
        Some(Command::Later(decision)) => decide(&desk, decision, Answer::Later, false).await,
    }
}

async fn list(desk: &StewardshipService, args: &List) -> anyhow::Result<ExitCode> {
    let state = (args.state != "all").then_some(args.state.as_str());
    let items = desk.index.reviews(state, args.about.as_deref(), args.limit).await.map_err(|error| error.fault())?;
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

async fn show(desk: &StewardshipService, id: &str, plain: bool, format: output::Format) -> anyhow::Result<ExitCode> {
    let sides = desk.index.review(id).await?;
    if plain {
        audit_review_access(desk, &sides.item).await?;
    }
    let lapse = desk.obsolete_reason(id).await;
    if format.is_json() {
        let records =
            |side: &[identity::index::person::SourceRecord]| side.iter().map(|filed| record(filed, plain)).collect::<Vec<_>>();
        let (person, other) = (records(&sides.person), records(&sides.other));
        output::json(&json!({"review": sides.item, "person": person, "other": other, "lapse": lapse}))?;
    } else {
        print(&sides, lapse, plain);
    }
    Ok(ExitCode::SUCCESS)
}

/// Records the access in the audit log. Must be called before the two sides are shown unmasked.
async fn audit_review_access(desk: &StewardshipService, item: &ReviewTask) -> anyhow::Result<()> {
    let keys = [item.person_key.as_str(), item.other_key.as_str()];
    let about = if item.is_about_one() { &keys[..1] } else { &keys[..] };
    let sight = audit::DataAccess { what: "review", about, system: &item.system, dataset: "person", reason: "" };
    Ok(audit::record_access(&desk.store, &desk.keys, &sight).await?)
}

/// Formats a weight in tenths of a bit as signed bits, such as `+1.5`.
fn tenths(tenths: i64) -> String {
    let sign = if tenths < 0 { '-' } else { '+' };
    format!("{sign}{}.{}", tenths.abs() / 10, tenths.abs() % 10)
}

/// Prints a review task field by field: both values, the comparison result and its weight.
fn print(sides: &ReviewSides, lapse: Option<ObsoleteReason>, plain: bool) {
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
        let records: Vec<_> = side.iter().map(|filed| record(filed, plain)).collect();
        output::say!("{name}\n{}", citizen::records(&records));
    }
    if let Some(word) = sides.renumbered.as_ref().filter(|_| !item.is_about_one()) {
        output::say!("a record of {} says now\n{}", names[1], citizen::records(&[record(word, plain)]));
    }
    if let Some(lapse) = lapse {
        output::say!("warning {}", lapse.fault());
    }
}

async fn decide(desk: &StewardshipService, decision: Decision, answer: Answer, despite: bool) -> anyhow::Result<ExitCode> {
    let lapse = if matches!(answer, Answer::Accept | Answer::Correct) { desk.obsolete_reason(&decision.id).await } else { None };
    Box::pin(desk.answer_despite(&decision.id, answer, &audit::with_user(&decision.reason), despite)).await?;
    if let Some(lapse) = lapse {
        output::print_stderr(format_args!("warning {}", lapse.fault()));
    }
    output::say!("the review is {}", answer.as_str());
    Ok(ExitCode::SUCCESS)
}

/// Prompts for a decision on each open review task in turn.
async fn review_interactively(desk: &StewardshipService, about: Option<&str>, plain: bool) -> anyhow::Result<ExitCode> {
    let items = desk.index.reviews(Some("open"), about, i64::MAX).await.map_err(|error| error.fault())?;
    output::say!("{} questions are open", items.len());
    for item in items {
        let sides = desk.index.review(&item.id).await?;
        // Another decision may have closed this task in the meantime.
        if sides.item.state != "open" {
            continue;
        }
        if plain {
            audit_review_access(desk, &sides.item).await?;
        }
        print(&sides, desk.obsolete_reason(&item.id).await, plain);
        let answer = match prompt_line(&format!("{}, (l)ater, (s)kip, (q)uit? ", choices(&sides.item)))?.as_deref() {
            Some("a" | "accept") => Answer::Accept,
            Some("r" | "reject") => Answer::Reject,
            Some("c" | "correct") => Answer::Correct,
            Some("l" | "later") => Answer::Later,
            None | Some("q" | "quit") => break,
            Some(_) => continue,
        };
        let Some(reason) = prompt_line("reason: ")? else { break };
        match desk.answer_if_unchanged(&item.id, answer, &audit::with_user(&reason), &sides.stamp).await {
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
        "(a)ccept: one person, (r)eject: two, (c)orrect: the earlier number was a mistake"
    } else if item.is_claim() {
        "(a)ccept: one person, (r)eject: two, (c)orrect: two, and the number is the first one's"
    } else {
        "(a)ccept: one person, (r)eject: two"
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

    /// `--state closed` on a terminal began to ask the open questions.
    #[test]
    fn closed_questions_are_listed_on_a_terminal_too() {
        let format = output::Format { output: output::Kind::Table };
        let of = |state: &str| List { state: state.to_owned(), about: None, limit: 50, list: false, plain: false, format };
        assert_eq!(["open", "closed", "all"].map(|state| of(state).is_for_answers()), [true, false, false]);
    }
}
