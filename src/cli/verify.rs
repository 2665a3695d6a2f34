//! `civilhub verify authorise|revoke|request|status|report|appeal|appeals|decide|run`

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::{Value, json};

use super::{Global, audit, control::user, input, output};
use adapter::spec::CompileMode;
use errors::{Fault, Faults};
use model::clock;
use runtime::{Hub, SecretsPolicy};
use verification::{
    NO_AUTHORISATION, NO_REQUEST, UNREADABLE,
    appeal::{self, AppealInput},
    authorisation::{self, Authorisation},
    providers::ProviderRegistry,
    report,
    request::{self, Request, RequestOutcome},
    storage::VerificationStore,
    worker,
};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Store the authorisation that a household has signed.
    Authorise {
        /// JSON file. See docs/verification.md for an example.
        #[arg(long)]
        input: PathBuf,
    },
    /// Revoke a household's authorisation. Queries that have not been sent are cancelled.
    Revoke {
        no: String,
        #[arg(long)]
        reason: String,
    },
    /// Request an asset verification for a household. Creates one query per person and bank, or none if the request is
    /// rejected.
    Request {
        /// JSON file, which may include the authorisation. See docs/verification.md for an example.
        #[arg(long)]
        input: PathBuf,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show the progress of a request, and which providers have not answered.
    Status {
        request: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show the latest report of a request, or an earlier version.
    Report {
        request: String,
        #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
        version: Option<i64>,
        #[command(flatten)]
        format: output::Format,
    },
    /// File a household's appeal against one bank's answer. The query is repeated only after a second person approves.
    Appeal {
        request: String,
        /// Bank code, such as ICBC.
        #[arg(long)]
        provider: String,
        #[arg(long)]
        reason: String,
        /// Name of the person who files the appeal.
        #[arg(long)]
        by: String,
    },
    /// List appeals, undecided ones first. Exit code 1 if any is undecided.
    Appeals {
        /// Only appeals against this request.
        #[arg(long)]
        request: Option<String>,
        /// Also show the household's reason. The access is recorded in the ledger.
        #[arg(long, requires = "request")]
        plain: bool,
        #[command(flatten)]
        format: output::Format,
    },
    /// Approve or reject an appeal. This must be done by someone other than the person who filed it (four-eyes principle).
    Decide {
        appeal: String,
        #[arg(long, required_unless_present = "refuse", conflicts_with = "refuse")]
        approve: bool,
        #[arg(long)]
        refuse: bool,
        /// Name of the person who decides.
        #[arg(long)]
        by: String,
    },
    /// Send due queries and issue finished reports, once. A running hub does this automatically.
    Run {
        #[command(flatten)]
        format: output::Format,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    if let Command::Run { format } = args.command {
        return run_one_pass(global, format).await;
    }
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    // Only commands that create queries need the provider list. The others work without partner files.
    let providers = if matches!(args.command, Command::Request { .. } | Command::Decide { .. }) {
        let registry = runtime::registry(&config).map_err(Faults)?;
        ProviderRegistry::new(&runtime::agreements(&config, &keys, SecretsPolicy::Optional, &registry).map_err(Faults)?)
    } else {
        ProviderRegistry::default()
    };
    let verifications = VerificationStore { store, keys, providers };
    match args.command {
        Command::Authorise { input } => {
            let authorisation: Authorisation = read(&input)?;
            store_authorisation(&verifications, &authorisation).await?;
            output::say!("{}", authorisation.no);
            Ok(ExitCode::SUCCESS)
        }
        Command::Revoke { no, reason } => {
            let revoked = authorisation::revoke(&verifications, &no, &user(), &reason).await.map_err(|error| error.fault())?;
            if !revoked {
                let fault = Fault::new(NO_AUTHORISATION, "there is no valid authorisation with this number");
                return Err(fault.hint("the number is mistyped, or the authorisation was already revoked").into());
            }
            Ok(ExitCode::SUCCESS)
        }
        Command::Request { input, format } => request_verification(&verifications, &input, format).await,
        Command::Status { request, format } => {
            let status = report::status(&verifications, &request).await.map_err(|error| error.fault())?;
            show(&status.ok_or_else(no_request)?, format)
        }
        Command::Report { request, version, format } => {
            let report = report::version(&verifications, &request, version).await.map_err(|error| error.fault())?;
            show(&report.ok_or_else(no_report)?, format)
        }
        Command::Appeal { request, provider, reason, by } => {
            output::say!(
                "{}",
                appeal::file_appeal(&verifications, &request, &provider, AppealInput { by: &by, reason: &reason }).await?
            );
            Ok(ExitCode::SUCCESS)
        }
        Command::Appeals { request, plain, format } => appeals(&verifications, request.as_deref(), plain, format).await,
        Command::Decide { appeal, approve, by, .. } => {
            let queries = appeal::decide(&verifications, &appeal, &by, approve).await?;
            output::say!("{queries} queries will be sent again");
            Ok(ExitCode::SUCCESS)
        }
        Command::Run { .. } => Ok(ExitCode::SUCCESS),
    }
}

async fn appeals(
    verifications: &VerificationStore,
    request: Option<&str>,
    plain: bool,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let mut found = appeal::list(verifications, request).await.map_err(|error| error.fault())?;
    // Warn about an unknown request, so that a mistyped number does not look like a request without appeals.
    if found.is_empty()
        && let Some(request) = request.filter(|request| !request.is_empty())
        && report::status(verifications, request).await.map_err(|error| error.fault())?.is_none()
    {
        output::warn_unknown(&no_request());
    }
    if plain {
        add_reasons(verifications, request.unwrap_or_default(), &mut found).await?;
    }
    output::warn_if_truncated(found.len(), appeal::MAX_LISTED, "name one request");
    if format.is_json() {
        output::json(&found)?;
    } else {
        let headings = ["appeal", "request_no", "provider", "state", "asked_by", "decided_by", "asked_at"];
        let cells = |row: &Value| headings.map(|head| row[head].as_str().unwrap_or_default().to_owned());
        output::say!("{}", output::table(headings, found.iter().map(cells)));
        if plain {
            // Replace control characters, because a partner wrote this text and it must not control the terminal.
            let reason_cells = |row: &Value| {
                ["appeal", "reason"].map(|head| row[head].as_str().unwrap_or("(destroyed)").replace(char::is_control, " "))
            };
            output::say!("{}", output::table(["appeal", "reason"], found.iter().map(reason_cells)));
        }
    }
    Ok(output::exit_code_for(found.iter().any(|row| row["state"] == "OPEN")))
}

/// Adds the household's stated `reason` to each appeal in `found`, the appeals against one asset verification request, after
/// logging the access in the audit log. A reason that has been destroyed is null.
async fn add_reasons(verifications: &VerificationStore, request: &str, found: &mut [Value]) -> Result<(), Fault> {
    let mut reasons = appeal::reasons(verifications, request).await.map_err(|error| error.fault())?;
    if !reasons.is_empty() {
        let access =
            audit::DataAccess { kind: "appeal", subjects: &[request], system: "exchange", dataset: "asset-query", reason: "" };
        audit::record_access(&verifications.store, &verifications.keys, &access).await?;
    }
    for row in found {
        let reason = reasons.remove(row["appeal"].as_str().unwrap_or_default());
        row["reason"] = json!(reason);
    }
    Ok(())
}

fn no_request() -> Fault {
    Fault::new(NO_REQUEST, "no request has this number")
}

fn no_report() -> Fault {
    Fault::new(NO_REQUEST, "there is no request with this number, or it has no report yet")
        .hint("`civilhub verify status` shows its progress")
}

fn read<T: serde::de::DeserializeOwned>(file: &Path) -> Result<T, Fault> {
    let fault = |message: String| Fault::new(UNREADABLE, message).in_file(file.display().to_string());
    let text = input::text(file).map_err(|error| fault(format!("the file cannot be read: {error}")))?;
    if let Some(duplicate) = files::json::find_duplicate_key(&text) {
        return Err(Fault { code: UNREADABLE, ..duplicate.in_file(file.display().to_string()) });
    }
    serde_json::from_str(&text).map_err(|error| {
        if !error.is_data() {
            return files::text_file::at_json(fault("the file is not valid JSON".to_owned()), &text, &error);
        }
        // Report only the field name, because serde's message for a wrong type may quote the value.
        let field = error.to_string().split('`').nth(1).filter(|_| error.to_string().contains("field")).map(str::to_owned);
        let fault = fault("the file does not have the expected structure".to_owned()).at_row(error.line() as u64);
        match field {
            Some(field) => fault.at_column(field).hint("docs/verification.md shows all fields"),
            None => fault.hint("docs/verification.md has an example"),
        }
    })
}

async fn store_authorisation(verifications: &VerificationStore, authorisation: &Authorisation) -> anyhow::Result<()> {
    authorisation::submit(verifications, authorisation, &user()).await.map_err(|error| error.fault())??;
    Ok(())
}

async fn request_verification(
    verifications: &VerificationStore,
    input: &Path,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let mut value: Value = read(input)?;
    // The authorisation may come with the request.
    if value["authorisation"].is_object() {
        let inner: Authorisation = serde_json::from_value(value["authorisation"].clone()).map_err(|_| {
            Fault::new(UNREADABLE, "the authorisation does not have the expected structure").at_pointer("/authorisation")
        })?;
        store_authorisation(verifications, &inner).await?;
        value["authorisation"] = inner.no.into();
    }
    let request: Request = serde_json::from_value(value).map_err(|_| {
        Fault::new(UNREADABLE, "the request does not have the expected structure").hint("docs/verification.md shows all fields")
    })?;
    let outcome = request::begin(verifications, &request, "operator").await?;
    let answer = match &outcome {
        RequestOutcome::Open { request_no, queries } => json!({ "request_no": request_no, "state": "OPEN", "queries": queries }),
        RequestOutcome::Duplicate { request_no } => json!({ "request_no": request_no, "state": "KNOWN" }),
        RequestOutcome::Refused { request_no, fault } => {
            json!({ "request_no": request_no, "state": "REFUSED", "code": fault.code, "message": fault.message, "queries": 0 })
        }
    };
    if format.is_json() {
        output::json(&answer)?;
    } else if let RequestOutcome::Refused { request_no, fault } = &outcome {
        output::say!("{request_no} rejected: {fault}");
    } else {
        output::say!("{}", answer["request_no"].as_str().unwrap_or_default());
    }
    Ok(output::exit_code_for(matches!(outcome, RequestOutcome::Refused { .. })))
}

fn show(value: &Value, format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(value)?;
        return Ok(ExitCode::SUCCESS);
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let rows = value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    output::say!("{}", output::table(["field", "value"], rows.map(|(name, value)| [name.clone(), text(value)])));
    Ok(ExitCode::SUCCESS)
}

async fn run_one_pass(global: &Global, format: output::Format) -> anyhow::Result<ExitCode> {
    let hub = Hub::open_with(global.config()?, None, CompileMode::Lazy).await.map_err(Faults)?;
    let providers = exchange::providers(&hub).map_err(Faults)?;
    let done = worker::pass(&hub.books(), &hub.agreements, &providers, clock::millis()).await.map_err(|error| error.fault())?;
    let answer = json!({ "sent": done.sent, "answered": done.answered, "refused": done.refused, "expired": done.expired,
        "cancelled": done.cancelled, "reports": done.reports });
    hub.bus.close().await;
    hub.store.close().await;
    show(&answer, format)
}

#[cfg(test)]
mod tests {
    use db::Store;
    use settings::keys::Keys;

    use super::*;

    /// The person who decides an appeal must be able to read the household's reason.
    #[tokio::test]
    async fn appeal_reason_is_shown_and_the_access_is_logged() {
        let dir = tempfile::tempdir().unwrap();
        let verifications = VerificationStore {
            store: Store::scratch(dir.path()).await.unwrap(),
            keys: Keys::dry_run(),
            providers: ProviderRegistry::default(),
        };
        let sql = "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, \
                   declared, state, version, at) VALUES ('HD1', '', '', '', '', '', '', '', '', '', '', 1, 0)";
        verifications.store.write(sql, &[]).await.unwrap();
        let sql = "INSERT INTO verification_appeal (id, request_no, provider, state, reason, asked_by, decided_by, at, decided_at) \
                   VALUES ('AP-1', 'HD1', 'ICBC', 'OPEN', $1, 'li', '', 0, 0)";
        verifications.store.write(sql, &[verifications.seal(&"五月已销户").into()]).await.unwrap();
        for (state, expected) in [("REPORTED", json!("五月已销户")), ("CLOSED", Value::Null)] {
            verifications.store.write("UPDATE verification SET state = $1", &[state.into()]).await.unwrap();
            let mut found = appeal::list(&verifications, Some("HD1")).await.unwrap();
            assert!(found[0].get("reason").is_none());
            add_reasons(&verifications, "HD1", &mut found).await.unwrap();
            assert_eq!(found[0].get("reason"), Some(&expected));
            let seen =
                verifications.store.read("SELECT body FROM ledger WHERE kind = 'seen' AND event_id = 'HD1'", &[]).await.unwrap();
            assert_eq!(seen.len(), 1);
        }
    }
}
