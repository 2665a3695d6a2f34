//! `civilhub partner conformance`: checks what a partner has demonstrated in the sandbox, and issues a signed certificate.

mod certificate;

use std::{fs, path::PathBuf, process::ExitCode};

use serde_json::{Value, json};

pub(super) use certificate::check;

use super::{Global, no_such_partner, output, sandbox};
use crate::repository::{self, Evidence};
use api::v1::keys;
use certificate::{NO_CERTIFICATE, SUITE, sign};
use db::{Error, Store};
use errors::{Fault, Faults};
use model::clock;
use runtime::SecretsPolicy;
use settings::keys::Keys;
use verification::providers::ProviderRegistry;

/// Validity period of a certificate, in days.
const CERTIFICATE_DAYS: i64 = 365;

#[derive(clap::Args)]
pub(super) struct Args {
    partner: String,
    /// File to write the certificate to if all checks pass.
    #[arg(long)]
    out: Option<PathBuf>,
    #[command(flatten)]
    format: output::Format,
}

/// A conformance requirement that a partner must meet.
struct Check {
    name: &'static str,
    description: &'static str,
    hint: &'static str,
    evidence: Evidence,
    scope: CheckScope,
    /// Whether the count must be zero.
    expects_zero: bool,
}

/// The partners to which a check applies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckScope {
    Everybody,
    /// Partners that pull from a mailbox, as opposed to those that receive calls or files.
    Fetching,
    /// Partners that answer verification queries, over any transport.
    Provider,
}

const CHECKS: [Check; 10] = [
    Check {
        name: "key",
        description: "a public key is registered and not retired",
        hint: "`partner sandbox --public` with a new key",
        evidence: Evidence::ValidKeys,
        scope: CheckScope::Everybody,
        expects_zero: false,
    },
    Check {
        name: "signature",
        description: "a signed request was taken in the last 20 minutes",
        hint: "`partner call GET …/v1/meta/allowed`",
        evidence: Evidence::SignedRequests,
        scope: CheckScope::Fetching,
        expects_zero: false,
    },
    Check {
        name: "idempotency",
        description: "a POST with an Idempotency-Key was done",
        hint: "acknowledge an event with /v1/events/ack",
        evidence: Evidence::IdempotentRequests,
        scope: CheckScope::Fetching,
        expects_zero: false,
    },
    Check {
        name: "delivery",
        description: "a delivery was fetched and acknowledged",
        hint: "read /v1/events, then /v1/events/ack",
        evidence: Evidence::AcknowledgedMailbox,
        scope: CheckScope::Fetching,
        expects_zero: false,
    },
    Check {
        name: "answer",
        description: "a query was answered",
        hint: "POST /v1/answers, or reply to the call or the file",
        evidence: Evidence::Answers,
        scope: CheckScope::Provider,
        expects_zero: false,
    },
    Check {
        name: "found",
        description: "somebody was found, with accounts or things",
        hint: "`partner trigger outcome found`, then answer FOUND",
        evidence: Evidence::FoundAnswers,
        scope: CheckScope::Provider,
        expects_zero: false,
    },
    Check {
        name: "none",
        description: "somebody was not known",
        hint: "`partner trigger outcome none`, then answer NONE",
        evidence: Evidence::NoneAnswers,
        scope: CheckScope::Provider,
        expects_zero: false,
    },
    Check {
        name: "refusal",
        description: "an answer was refused, and a right one followed",
        hint: "send an answer without a balance, read which field is wrong, then answer again",
        evidence: Evidence::ResolvedRejections,
        scope: CheckScope::Provider,
        expects_zero: false,
    },
    Check {
        name: "correction",
        description: "an answer was corrected",
        hint: "answer the same query once more, with another balance",
        evidence: Evidence::CorrectedAnswers,
        scope: CheckScope::Provider,
        expects_zero: false,
    },
    Check {
        name: "right answers",
        description: "no refused answer is left without a right one",
        hint: "`verify status` shows the code",
        evidence: Evidence::UnresolvedRejections,
        scope: CheckScope::Provider,
        expects_zero: true,
    },
];

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (mut config, store) = global.store().await?;
    sandbox::use_sandbox_partners(&mut config);
    store.migrate().await.map_err(|error| error.fault())?;
    // Do not load adapters, because sandbox users have none.
    let registry = runtime::registry(&config).map_err(Faults)?;
    let agreements = runtime::agreements(&config, &Keys::dry_run(), SecretsPolicy::Optional, &registry).map_err(Faults)?;
    if agreements.partner(&args.partner).is_none() {
        return Err(no_such_partner(&args.partner, &agreements).into());
    }
    let now = clock::millis();
    let checks =
        run_checks(&store, &ProviderRegistry::new(&agreements), &args.partner, now).await.map_err(|error| error.fault())?;
    let passed = checks.iter().all(|check| check["passed"] == true);
    let found = keys::load_all(&store, &args.partner).await.map_err(|error| error.fault())?;
    let key = found.iter().rfind(|key| key.is_valid(now));
    let (true, Some(key)) = (passed, key) else {
        show(&json!({ "partner": args.partner, "suite": SUITE, "passed": false, "checks": checks }), args.format)?;
        return Ok(output::exit_code_for(true));
    };
    let signer = Keys::load(&config.key_file())?.ledger;
    let certificate = sign(
        &signer,
        json!({ "suite": SUITE, "partner": args.partner, "passed": true, "public_key": key.public, "checks": checks,
            "issued_at": clock::rfc3339(clock::now()), "valid_to": clock::iso_date(clock::today() + time::Duration::days(CERTIFICATE_DAYS)) }),
    );
    if let Some(out) = &args.out {
        let text = serde_json::to_string_pretty(&certificate)? + "\n";
        fs::write(out, text).map_err(|error| {
            Fault::new(NO_CERTIFICATE, format!("the certificate cannot be written: {}", error.kind()))
                .in_file(out.display().to_string())
        })?;
    }
    show(&certificate, args.format)?;
    Ok(ExitCode::SUCCESS)
}

async fn run_checks(store: &Store, providers: &ProviderRegistry, partner: &str, now: i64) -> Result<Vec<Value>, Error> {
    let provider = providers.of_partner(partner);
    let fetches = provider.is_none() || repository::has_used_mailbox(store, partner).await?;
    let mut checks = Vec::new();
    for check in &CHECKS {
        let subject = match (&provider, check.scope) {
            (Some(provider), CheckScope::Provider) => provider.code(),
            (None, CheckScope::Provider) => continue,
            (_, CheckScope::Fetching) if !fetches => continue,
            _ => partner,
        };
        let count = repository::count_evidence(store, check.evidence, subject, now).await?;
        let passed = (count == 0) == check.expects_zero;
        let mut line = json!({ "check": check.name, "what": check.description, "passed": passed, "count": count });
        if !passed {
            line["hint"] = check.hint.into();
        }
        checks.push(line);
    }
    Ok(checks)
}

fn show(value: &Value, format: output::Format) -> anyhow::Result<()> {
    if format.is_json() {
        return output::json(value);
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let rows = value["checks"].as_array().into_iter().flatten().map(|check| {
        let state = if check["passed"] == true { "passed" } else { "open" };
        [text(&check["check"]), state.to_owned(), text(&check["what"]), text(&check["hint"])]
    });
    output::say!("{}", output::table(["check", "state", "what", "do"], rows));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After `trigger clock 100d`, a rejected answer of a closed request must not block the certificate forever.
    #[tokio::test]
    async fn rejected_answer_counts_only_while_it_can_be_corrected() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}/hub.db", dir.path().display())).await.unwrap();
        for sql in [
            "CREATE TABLE verification AS SELECT 'HD1' AS request_no, '' AS state",
            "CREATE TABLE verification_query AS SELECT 'HD1' AS request_no, 'B' AS provider, 'FAILED' AS state, 'CH-6711' AS fault",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        for (state, count) in [("REPORTED", 1), ("CLOSED", 0)] {
            store.write("UPDATE verification SET state = $1", &[state.into()]).await.unwrap();
            assert_eq!(
                repository::count_evidence(&store, Evidence::UnresolvedRejections, "B", 0).await.unwrap(),
                count,
                "{state}"
            );
        }
    }

    /// Otherwise every check would pass although no certificate can be issued.
    #[tokio::test]
    async fn a_retired_key_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}/hub.db", dir.path().display())).await.unwrap();
        store.write("CREATE TABLE partner_key AS SELECT 'bank' AS partner, 5 AS valid_to", &[]).await.unwrap();
        let check = CHECKS.iter().find(|check| check.name == "key").unwrap();
        for (now, count) in [(4, 1), (5, 0)] {
            assert_eq!(repository::count_evidence(&store, check.evidence, "bank", now).await.unwrap(), count, "{now}");
        }
    }
}
