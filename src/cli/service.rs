//! `civilhub service items|view|list|show|act|evaluate|hand-over|separate`

mod display;

use std::{process::ExitCode, sync::Arc};

use serde_json::json;

use super::{Global, control::user, output};
use community::{
    CommunityServices,
    actions::{self, MatterActor, StepInput},
    link, list,
    matter::Matter,
    partners,
};
use display::{department_number, items, matters, show, view};
use errors::Faults;
use model::agreements::Agreements;
use runtime::SecretsPolicy;
use settings::{Config, keys::Keys};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the services that citizens can request, with the department, the promised workdays and the system that handles
    /// the case.
    Items {
        /// Department number or slug.
        #[arg(long)]
        department: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show open, due and overdue requests and the average score per department. Exit code 1 if anything is overdue.
    View {
        /// Division code prefix, 2 to 12 digits.
        #[arg(long, default_value = "22", value_parser = output::division)]
        division: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// List service requests (matters), most urgent first.
    List {
        /// Department number or slug.
        #[arg(long)]
        department: Option<String>,
        /// A state from `config/transitions.csv`, `open` for all unfinished states, or `all`.
        #[arg(long, default_value = "open", value_parser = known_state)]
        state: String,
        #[arg(long, default_value = "22", value_parser = output::division)]
        division: String,
        #[arg(long)]
        overdue: bool,
        /// Only matters that no department holds, because the department returned them or has no partner file.
        #[arg(long)]
        stranded: bool,
        #[arg(long, default_value_t = 200, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show a matter by its id or request number: its requests on each platform, its history and its notifications.
    Show {
        matter: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Perform a step on behalf of a service counter or department that is not connected to the hub.
    Act {
        matter: String,
        /// An event of the `service` state machine in config/transitions.csv, or `progress`.
        step: String,
        /// The office that performs the step.
        #[arg(long)]
        by: String,
        #[arg(long, default_value = "")]
        reason: String,
        /// Number or slug of the department that takes over a returned matter.
        #[arg(long, default_value = "")]
        department: String,
        #[arg(long, default_value = "")]
        decision: String,
        #[arg(long, default_value = "")]
        document: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Record the citizen's rating of a matter, from 1 to 5.
    Evaluate {
        matter: String,
        #[arg(long)]
        score: i64,
        #[arg(long)]
        by: String,
        #[arg(long, default_value = "")]
        comment: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Link a request to an existing matter, so that the department does not receive a duplicate.
    HandOver {
        /// Number of the request.
        request: String,
        #[arg(long)]
        to: String,
        #[arg(long)]
        by: String,
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Undo an incorrect link, so that the request gets its own matter.
    Separate {
        /// Number of the request.
        request: String,
        #[arg(long)]
        by: String,
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        format: output::Format,
    },
}

/// Parses the `--state` filter for community service requests, ignoring case. An empty string means `all`. Unknown names are
/// rejected, because a typo would look like a state without requests.
fn known_state(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok("all".to_owned());
    }
    let mut known = vec!["open", "all", "JOINED"];
    known.extend(model::cases::machines().get("service").into_iter().flat_map(model::cases::StateMachine::states));
    let found = known.iter().find(|state| state.eq_ignore_ascii_case(text));
    found.map(|state| (*state).to_owned()).ok_or_else(|| format!("not one of {}", known.join(", ")))
}

/// Returns the slugs of the partners that have a partner file, or `None` if the partners folder is missing or unreadable. Even
/// with `None`, `service list --stranded` still shows the service requests that are assigned to no partner.
fn partners_with_files(config: &Config) -> Option<Vec<String>> {
    // The empty placeholder for a missing folder does not show which partner files the hub has.
    if assets::has_no_partners(config) {
        return None;
    }
    Agreements::slugs_in(&config.paths.partners).inspect_err(|fault| output::print_stderr(format_args!("warning {fault}"))).ok()
}

/// Removes from `slugs` the partners that handle citizens' service requests (departments and community service platforms) but
/// have no `service-request` agreement in force today. Returns `slugs` unchanged if the partner files cannot be loaded.
fn in_force(config: &Config, keys: &Keys, mut slugs: Vec<String>) -> Vec<String> {
    let agreements = runtime::registry(config)
        .ok()
        .and_then(|registry| runtime::agreements(config, keys, SecretsPolicy::Optional, &registry).ok());
    for lapsed in agreements.iter().flat_map(|agreements| partners::lapsed(agreements, model::clock::today())) {
        slugs.retain(|slug| slug != lapsed);
    }
    slugs
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    if let Command::Items { department, format } = &args.command {
        return items(department.as_deref(), *format);
    }
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    // Read-only commands notify no partner, so an invalid partner file must not block them.
    let agreements = if matches!(args.command, Command::View { .. } | Command::List { .. } | Command::Show { .. }) {
        Agreements::default()
    } else {
        let registry = runtime::registry(&config).map_err(Faults)?;
        runtime::agreements(&config, &keys, SecretsPolicy::Optional, &registry).map_err(Faults)?
    };
    let service = CommunityServices { store, keys, agreements: Arc::new(agreements), officer: Some(user()) };
    match args.command {
        Command::Items { .. } => Ok(ExitCode::SUCCESS),
        Command::View { division, format } => view(&service, &division, format).await,
        Command::List { department, state, division, overdue, stranded, limit, format } => {
            let dept = department_number(department.as_deref())?;
            let state = if state == "all" { String::new() } else { state };
            let stem = model::china::division::stem(&division).to_owned();
            let partners =
                stranded.then(|| partners_with_files(&config)).flatten().map(|slugs| in_force(&config, &service.keys, slugs));
            matters(&service, &list::Filter { dept, state, division_prefix: stem, overdue, stranded, partners, limit }, format)
                .await
        }
        Command::Show { matter, format } => show(&service, &matter, format).await,
        Command::Act { matter, step, by, reason, department, decision, document, format } => {
            let input = StepInput { step, reason, dept: department, decision, document_no: document, ..StepInput::default() };
            act(&service, &matter, by, &input, format).await
        }
        Command::Evaluate { matter, score, by, comment, format } => {
            let input = StepInput { step: "evaluate".to_owned(), score, reason: comment, ..StepInput::default() };
            act(&service, &matter, by, &input, format).await
        }
        Command::HandOver { request, to, by, reason, format } => {
            let to = list::find_matter_for_officer(&service.store, &to).await?.id;
            let matter = link::move_request(&service, &request, &to, &by, &reason).await?;
            print_result(&matter, &format!("{request} is linked to {}", matter.id), format)
        }
        Command::Separate { request, by, reason, format } => {
            let matter = link::separate(&service, &request, &by, &reason).await?;
            print_result(&matter, &format!("{request} now has its own service request, {}", matter.id), format)
        }
    }
}

async fn act(
    service: &CommunityServices,
    name: &str,
    by: String,
    input: &StepInput,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let matter = list::find_matter_for_officer(&service.store, name).await?;
    let outcome = actions::act(service, &matter.id, &MatterActor::Office(by), input).await?;
    let verb = if outcome.repeated { "is already" } else { "is now" };
    print_result(&outcome.matter, &format!("{} {verb} {}", outcome.matter.id, outcome.matter.state), format)
}

fn print_result(matter: &Matter, text: &str, format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&json!(list::summary_json(matter)))?;
    } else {
        output::say!("{text}");
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Run outside the hub's folder, the list must not report every open service request as stranded.
    #[test]
    fn missing_partners_folder_is_not_treated_as_empty() {
        let mut config = Config::load(None, None).unwrap();
        config.paths.partners = assets::examples().unwrap();
        assert!(partners_with_files(&config).unwrap().iter().any(|slug| slug == "dept-hrss"));
        config.paths.partners.set_file_name("nobody");
        assert_eq!(partners_with_files(&config), None);
    }

    #[test]
    fn department_with_an_expired_agreement_is_not_in_force() {
        let (folder, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let office = include_str!("../../config/partners/dept-hrss.toml");
        for (slug, until) in [("old", "2017-12-31"), ("new", "2099-12-31")] {
            let file = office.replace("hrss", slug).replace("valid_to = ", &format!("valid_to = \"{until}\" # "));
            std::fs::write(folder.path().join(format!("dept-{slug}.toml")), file).unwrap();
        }
        config.paths.partners = folder.path().to_owned();
        assert_eq!(in_force(&config, &Keys::dry_run(), partners_with_files(&config).unwrap()), ["dept-new"]);
    }
}
