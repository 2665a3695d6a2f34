//! The activity that a running demo simulates, so that every page of the console has something to show.

use std::{path::Path, sync::Arc, time::Duration};

use serde_json::json;

use super::{hospital, sources};
use errors::{Fault, Faults};
use model::clock;
use runtime::{Hub, monitor::hours, sandbox};
use settings::Config;
use simulate::{
    serve::mock_banks::{self, BankProtocol},
    systems::hotline,
};

/// The time between two simulated hotline calls.
const CALL_INTERVAL: Duration = Duration::from_secs(2);
/// The hospital settles one bill for this many calls.
const CALLS_PER_BILL: usize = 15;
/// The townships that the callers live in.
const TOWNSHIPS: [&str; 3] = ["220102003000", "220105004000", "220104001000"];

/// Starts a simulated server or drop folder for each bank, and points the banks' asset queries at them.
///
/// # Errors
/// The data folder cannot be written, or no port is free.
pub async fn start_banks(config: &mut Config) -> std::io::Result<()> {
    let folder = std::path::absolute(config.hub.data.join("banks"))?;
    for bank in mock_banks::banks() {
        let url = mock_banks::start(&folder, &bank.code, BankProtocol::of(&bank.transport), Arc::default()).await?;
        // The lower-case name replaces a URL under `[env]`.
        config.env.insert(format!("BANK_{}_QUERY_URL", bank.code).to_lowercase(), url);
    }
    Ok(())
}

/// Adds earlier work to a hub that has read the simulated province: asset verifications, a hospital's settlements and a day of
/// history for the charts.
///
/// # Errors
/// The database failed.
pub async fn seed(hub: &Hub) -> Result<(), Fault> {
    sandbox::seed_household(hub, "").await?;
    for (outcome, request_no) in [("none", "HD-DEMO-2"), ("late", "HD-DEMO-3")] {
        sandbox::verify(hub, outcome, request_no, "demo").await?;
    }
    hospital::seed(hub).await?;
    hours::simulate_history(&hub.store).await.map_err(|error| error.fault())
}

/// Sends hotline calls to the hub at the URL `base`, and settles a hospital bill now and then. It returns only after an error.
///
/// # Errors
/// The hub rejected a bill, or the data folder cannot be written.
pub async fn run(hub: &Hub, base: &str) -> anyhow::Result<()> {
    let folder = hub.config.hub.data.join("live");
    std::fs::create_dir_all(folder.join(hotline::SLUG))?;
    for (count, township) in TOWNSHIPS.into_iter().cycle().enumerate() {
        tokio::time::sleep(CALL_INTERVAL).await;
        write_call(&folder, township)?;
        // A visitor may have paused the hotline in the console.
        if let Err(error) = sources::push_hotline(&folder, base, &hub.adapters).await {
            tracing::warn!(error = %Faults(error.faults()), "the hub did not accept a simulated call");
        }
        if count % CALLS_PER_BILL == CALLS_PER_BILL - 1 {
            hospital::settle_new_bill(hub).await?;
        }
    }
    Ok(())
}

/// Writes the webhook body of a call that asks for advice. The time of day makes its number unique.
fn write_call(folder: &Path, township: &str) -> std::io::Result<()> {
    let now = clock::in_china(clock::now());
    let time = format!("{:02}:{:02}:{:02}", now.hour(), now.minute(), now.second());
    let call = json!({
        "callId": format!("RX{}99{}", clock::today_in_digits(), time.replace(':', "")),
        "caller": "13800000000",
        "category": "08",
        "divisionCode": township,
        "content": "咨询低保申请条件和所需材料。",
        "status": "当场答复",
        "eventTime": format!("{} {time}", clock::iso_date(now.date())),
    });
    std::fs::write(folder.join(hotline::SLUG).join(hotline::FILE), format!("{call}\n"))
}
