//! `civilhub partner trigger`, which triggers sandbox scenarios, and `civilhub partner resend`, which repeats deliveries.

use std::process::ExitCode;

use serde_json::{Value, json};

use super::{access::Access, output};
use crypto::signature::sign::nonce;

#[derive(clap::Args)]
pub(super) struct Args {
    what: Scenario,
    /// The dataset, the outcome (found, none, mismatch, stranger, foreign, away, slow, refused, late, junk), the time to
    /// advance (3d, 2h), or the bank code.
    which: String,
    /// Behaviour of the bank: good, down, slow, mistaken, twice (answers again with other balances) or half (incomplete
    /// files).
    #[arg(required_if_eq("what", "bank"))]
    manner: Option<String>,
    #[command(flatten)]
    access: Access,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Scenario {
    /// Send an event from a dataset in your agreements.
    Event,
    /// Start a verification with a forced outcome at the simulated banks.
    Outcome,
    /// Advance the clock, so that deadlines and agreement expiries occur immediately.
    Clock,
    /// Make a simulated bank misbehave, or work normally again.
    Bank,
}

#[derive(clap::Args)]
pub(super) struct ResendArgs {
    /// Id of the delivery to resend.
    #[arg(required_unless_present = "from", conflicts_with = "from")]
    delivery: Option<String>,
    /// Start of the time range to resend, such as 2017-07-03T09:00:00+08:00.
    #[arg(long, requires = "to")]
    from: Option<String>,
    /// End of the time range to resend.
    #[arg(long)]
    to: Option<String>,
    #[command(flatten)]
    access: Access,
}

pub(super) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let target = args.which;
    let body = match args.what {
        Scenario::Event => json!({ "event": target }),
        Scenario::Outcome => json!({ "outcome": target }),
        Scenario::Clock => json!({ "forward": target }),
        Scenario::Bank => json!({ "bank": target, "manner": args.manner }),
    };
    post(args.access, "/v1/sandbox/trigger", &body).await
}

pub(super) async fn resend(args: ResendArgs) -> anyhow::Result<ExitCode> {
    let range = json!({ "from": args.from, "to": args.to });
    match args.delivery {
        Some(id) => {
            let id: String = url::form_urlencoded::byte_serialize(id.as_bytes()).collect();
            post(args.access, &format!("/v1/deliveries/{id}/resend"), &json!({})).await
        }
        None => post(args.access, "/v1/endpoints/default/replay", &range).await,
    }
}

async fn post(access: Access, path: &str, body: &Value) -> anyhow::Result<ExitCode> {
    let response = access.open()?.signed_request("POST", path, Some(body), &nonce()).await?;
    output::json(&response)?;
    Ok(ExitCode::SUCCESS)
}
