//! `civilhub partner listen`: polls a partner's mailbox and forwards each event to a local program as a webhook call. This
//! lets a partner develop a receiver before any URL is agreed or any firewall is opened.
//!
//! Events are forwarded in order and acknowledged after a 2xx response. Until then, an event is retried with the same
//! `webhook-id`, and later events wait.

use std::{process::ExitCode, time::Duration};

use axum::http::header;
use base64::{Engine, engine::general_purpose::STANDARD};
use secrecy::SecretString;
use serde_json::{Value, json};

use super::{
    access::{Access, SigningClient},
    output,
};
use crypto::signature::sign::nonce;
use dispatcher::{
    egress::{Client, Limits},
    signing::Signer,
    webhook::content_type,
};
use errors::Fault;
use model::{
    agreements::{network::Network, partner::Signing},
    clock,
    event::cloud_event::MEDIA_TYPE,
};

/// Polling interval for an empty mailbox.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum backoff before an event that the local program did not accept is retried.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Timeout for the local program. It is generous, because the program may be paused in a debugger.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(clap::Args)]
pub(super) struct Args {
    /// URL of your local receiver, such as http://127.0.0.1:3000/events
    #[arg(long)]
    forward_to: String,
    /// Exit when the mailbox is empty, instead of waiting for more events.
    #[arg(long)]
    once: bool,
    /// Accepted for existing scripts. Content-Type always names UTF-8.
    #[arg(long = "charset", hide = true)]
    _charset: bool,
    #[command(flatten)]
    access: Access,
}

/// The HTTP client and webhook signer for calling the local program.
struct LocalReceiver {
    client: Client,
    signer: Signer,
}

pub(super) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let partner = args.access.open()?;
    let secret = format!("whsec_{}", STANDARD.encode(partner.derived("civilhub/listen")));
    // Allow only loopback addresses, so that personal data stays on this machine.
    let loopback: Vec<Network> = ["127.0.0.0/8", "::1/128"].iter().filter_map(|text| text.parse().ok()).collect();
    let receiver = LocalReceiver {
        client: Client::new(&args.forward_to, &loopback, Limits::within(FORWARD_TIMEOUT), None)?,
        signer: Signer::new(Signing::HmacSha256, &[SecretString::from(secret.clone())])?,
    };
    eprintln!("events are signed with {secret}");
    tokio::select! {
        ended = forward_events(&partner, &receiver, args.once) => ended?,
        () = crate::cli::serve::stop_signal() => {}
    }
    Ok(ExitCode::SUCCESS)
}

async fn forward_events(partner: &SigningClient, receiver: &LocalReceiver, once: bool) -> Result<(), Fault> {
    let mut after = 0;
    loop {
        let page = partner.signed_request("GET", &format!("/v1/events?after={after}&limit=100"), None, "").await?;
        let entries = page["events"].as_array().map(Vec::as_slice).unwrap_or_default();
        for entry in entries {
            forward_event(receiver, entry).await;
            after = entry["cursor"].as_i64().unwrap_or(after);
            // Acknowledge each event separately, so that after an interruption exactly the processed events are acknowledged.
            partner.signed_request("POST", "/v1/events/ack", Some(&json!({ "cursor": after })), &nonce()).await?;
            if !once {
                output::exit_if_stdout_closed(false);
            }
        }
        if entries.is_empty() {
            if once {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Posts the event in a mailbox entry to the local program as a signed webhook call, retrying with exponential backoff until it
/// is accepted. If the hub withheld the event, only prints the reason.
async fn forward_event(receiver: &LocalReceiver, entry: &Value) {
    let event = &entry["event"];
    let text = |name: &str| event[name].as_str().unwrap_or_default();
    if event.is_null() {
        let reason = if entry["withheld"]["code"] == json!(dispatcher::mailbox::DAMAGED) {
            "it is damaged"
        } else {
            "its agreement or authorisation has ended"
        };
        output::say!("{} withheld: {reason}", entry["cursor"]);
        return;
    }
    let (body, mut pause) = (event.to_string(), POLL_INTERVAL);
    loop {
        let mut headers = receiver.signer.headers(text("deliveryid"), clock::now().unix_timestamp(), body.as_bytes());
        headers.insert(header::CONTENT_TYPE, content_type(MEDIA_TYPE));
        let (is_accepted, outcome) = match receiver.client.post(headers, body.clone().into()).await {
            Ok(response) if response.status.is_success() && dispatcher::webhook::body::reports_failure(&response.body) => {
                (false, format!("{} with a failure in the body", response.status.as_u16()))
            }
            Ok(response) => (response.status.is_success(), response.status.as_u16().to_string()),
            Err(error) => (false, error.to_string()),
        };
        output::say!("{} {} {} {outcome}", entry["cursor"], text("type"), text("deliveryid"));
        if is_accepted {
            return;
        }
        output::exit_if_stdout_closed(true);
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
    }
}
