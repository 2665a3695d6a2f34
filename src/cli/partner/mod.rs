//! `civilhub partner …`: commands for managing partners, their agreements, keys and deliveries.

mod access;
mod agreement;
mod backfill;
mod call;
mod conformance;
mod dataschema;
mod ddl;
mod explain;
mod keys;
mod list;
mod listen;
mod rekey;
mod sandbox;
mod trigger;

pub(super) use list::warnings;

use std::{path::PathBuf, process::ExitCode};

use super::{Global, control, output};
use ::control::PauseTarget;
use errors::{Code, Fault, Faults};
use model::agreements::Agreements;
use runtime::HubDefinitions;
use settings::{Config, keys::Keys};

/// There is no partner of this name.
pub const NO_SUCH_PARTNER: Code = Code::new(6601);
/// The input record of `partner explain` is unreadable or invalid.
pub const NOT_EXPLAINED: Code = Code::new(6602);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List all partners with their transport, agreements and upcoming expiries. Exit code 1 if a partner file is invalid.
    List(output::Format),
    /// Generate a key pair. Writes the private key to a file and prints the public key.
    Keygen {
        /// File for the private key, written as PEM if the name ends in `.pem`. An existing file is not overwritten.
        #[arg(long)]
        out: PathBuf,
        /// Signature algorithm: ed25519, ecdsa-p256-sha256 or sm2-sm3.
        #[arg(long, default_value = "ed25519")]
        algorithm: String,
    },
    /// Register, list and retire a partner's public keys, or export its data key.
    Key(keys::Args),
    /// Send one signed request to the partner API and print the response.
    Call(call::Args),
    /// Print a complete example client that signs requests, fetches events, answers queries and acknowledges.
    Client {
        #[arg(value_parser = ["python", "java", "rust"])]
        language: String,
    },
    /// Fetch your events and forward each to a local program as a webhook call.
    Listen(listen::Args),
    /// Trigger a scenario in a sandbox: an event, a forced outcome, a clock jump or a failing bank.
    Trigger(trigger::Args),
    /// Resend one delivery by its id, or all deliveries in a time range.
    Resend(trigger::ResendArgs),
    /// Pause deliveries to a partner. They wait in its queue until it is resumed.
    Pause(control::Decision),
    /// Resume deliveries to a partner.
    Resume(control::Decision),
    /// Send a partner the records from before it joined, or from before its agreement allowed them. Sends the latest version
    /// of each record once.
    Backfill(backfill::Args),
    /// Move a partner to opaque keys: it gets a delete under the old key of each record, and the current version under the new one.
    Rekey(rekey::Args),
    /// Show the URL in `dataschema` of a partner's events, or move the partner to the hub's current URL.
    Dataschema(dataschema::Args),
    /// Print a draft agreement on a dataset, to append to a partner file.
    Agreement(agreement::Args),
    /// Print the SQL that creates the tables of a partner with the transport `sql`.
    Ddl(ddl::Args),
    /// Start a sandbox hub with fictional citizens, simulated banks, and outcomes forced by ID number.
    Sandbox(sandbox::Args),
    /// Check what a partner has demonstrated in the sandbox, and issue a signed certificate if all checks pass. Give the
    /// sandbox's folder with --data.
    Conformance(conformance::Args),
    /// Show which fields of a record a partner would receive, in which form, and why the others are withheld.
    Explain {
        partner: String,
        /// File with a CloudEvent, a plain record, or one of either per line. Use `-` for standard input.
        #[arg(long)]
        record: PathBuf,
        /// Dataset of a plain record. Default: guessed from its fields.
        #[arg(long)]
        dataset: Option<String>,
        /// Evaluate the agreements as of this day, yyyy-mm-dd. Default: today.
        #[arg(long, value_parser = output::day)]
        on: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::Keygen { out, algorithm } => keys::generate(&out, &algorithm),
        Command::Key(args) => keys::run(global, args).await,
        Command::Pause(decision) => {
            control::set_paused(global, PauseTarget::Partner, &decision, true, |name| ensure_partner_exists(global, name)).await
        }
        Command::Resume(decision) => {
            control::set_paused(global, PauseTarget::Partner, &decision, false, |name| ensure_partner_exists(global, name)).await
        }
        Command::Backfill(args) => backfill::run(global, args).await,
        Command::Rekey(args) => rekey::run(global, args).await,
        Command::Dataschema(args) => Box::pin(dataschema::run(global, args)).await,
        Command::Agreement(args) => agreement::run(global, &args),
        Command::Ddl(args) => ddl::run(global, &args),
        Command::Sandbox(args) => sandbox::run(global, args).await,
        Command::Conformance(args) => conformance::run(global, args).await,
        Command::Client { language } => {
            let text = match language.as_str() {
                "java" => include_str!("../../../examples/partner/java/Client.java"),
                "rust" => include_str!("../../../examples/partner/rust/client.rs"),
                _ => include_str!("../../../examples/partner/python/client.py"),
            };
            output::say!("{}", text.trim_end());
            Ok(ExitCode::SUCCESS)
        }
        Command::Call(args) => call::run(args).await,
        Command::Listen(args) => listen::run(args).await,
        Command::Trigger(args) => trigger::run(args).await,
        Command::Resend(args) => trigger::resend(args).await,
        Command::List(format) => {
            let config = global.config()?;
            let (definitions, faults) = HubDefinitions::of_good_partners(&config, &keys_if_any(&config)?).map_err(Faults)?;
            list::run(&definitions, format)?;
            output::report(&faults);
            Ok(output::exit_code_for(!faults.is_empty()))
        }
        Command::Explain { partner, record, dataset, on, format } => {
            let config = global.config()?;
            let mut definitions = load_definitions(&config, &partner)?;
            match doctor::stored_schemes(&config).await {
                Ok(schemes) => definitions.agreements = definitions.agreements.with_schemes(schemes),
                Err(error) => eprintln!("warning: keys are shown as a new partner would receive them: {}", error.fault()),
            }
            explain::run(&definitions, &explain::ExplainRequest { partner, record, dataset, on }, format)
        }
    }
}

/// Fails unless a partner called `name` is configured. Its partner file need not be valid. A path is not accepted as `name`,
/// because running processes match control requests, such as a pause, by name.
fn ensure_partner_exists(global: &Global, name: &str) -> anyhow::Result<()> {
    let config = global.config()?;
    if name.contains('/') || !config.paths.partners.join(format!("{name}.toml")).is_file() {
        let definitions = load_definitions(&config, name)?;
        definitions.agreements.partner(name).ok_or_else(|| no_such_partner(name, &definitions.agreements))?;
    }
    Ok(())
}

/// Loads the schemas and partners for a command about one partner.
fn load_definitions(config: &Config, partner: &str) -> anyhow::Result<HubDefinitions> {
    Ok(HubDefinitions::of_partner(config, &keys_if_any(config)?, partner).map_err(Faults)?)
}

/// Loads the hub's keys. If there is no key file yet, returns the fixed placeholder keys that dry runs use.
fn keys_if_any(config: &Config) -> anyhow::Result<Keys> {
    let file = config.key_file();
    Ok(if file.is_file() { Keys::load(&file)? } else { Keys::dry_run() })
}

pub(super) fn no_such_partner(name: &str, agreements: &Agreements) -> Fault {
    let known: Vec<&str> = agreements.partners().iter().map(|partner| partner.slug.as_str()).collect();
    let fault = Fault::new(NO_SUCH_PARTNER, format!("there is no partner `{name}`"));
    match errors::nearest(name, &known) {
        Some(near) => fault.hint(format!("did you mean `{near}`?")),
        None if known.is_empty() => fault.hint("there are no partner files: set their folder with paths.partners"),
        None => fault.expected(format!("one of {}", known.join(", "))),
    }
}
