//! `civilhub settle sandbox`: a separate hub with fictional patients, for engineers at hospitals and pharmacies.

use std::{process::ExitCode, time::Duration};

use serde_json::{Value, json};

use super::{
    super::{Global, output, serve::stop_signal},
    site::{NOT_CONNECTED, connect},
};
use crate::roles::{Role, RunningHub};
use bus::{Confirm, Message};
use errors::{Fault, Faults};
use model::{
    clock,
    event::{ContentHash, Event, EventId, PartitionKey, cloud_event::PROVINCE},
};
use runtime::Hub;
use settings::Config;
use settlement::{policy::Policy, processing::SettlementService, site::InstitutionConnections};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Address and port to listen on.
    #[arg(long, default_value = "127.0.0.1:8091")]
    listen: String,
    /// The institutions' public key for the partner API, as printed by `partner keygen`, or a file that contains it.
    #[arg(long)]
    public: Option<String>,
}

/// Two hospitals and a pharmacy, all in one county.
const SITES: [(&str, &str, &str, &str); 3] = [
    ("220171H00001", "hospitals", "HOSPITAL", "示范医院"),
    ("220171H00002", "hospitals", "HOSPITAL", "第二示范医院"),
    ("220171P00007", "pharmacies", "PHARMACY", "示范药店"),
];
/// Name, ID number and benefit category of the fictional patients.
pub(super) const PATIENTS: [(&str, &str, &str); 3] =
    [("王建国", "220171197001010053", "UD"), ("李秀英", "220171197001019015", "UD"), ("赵铁柱", "220171197001019023", "TK")];
/// Timeout for the patients' records to pass through the pipeline.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

fn failed(error: &dyn std::fmt::Display) -> Fault {
    Fault::new(NOT_CONNECTED, format!("the sandbox cannot start: {error}"))
        .hint("pass an empty folder with --data and a free address with --listen")
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let mut config = crate::cli::trial::config_with_partners(global, "data/settle-sandbox").await?;
    telemetry::log::init(&config.log)?;
    prepare(&mut config, &args)?;
    let hub = Hub::open(config, None).await.map_err(Faults)?;
    let running = RunningHub::start(&hub, Role::All).await.map_err(Faults)?;
    publish(&hub).await?;
    let sites = InstitutionConnections { store: hub.store.clone(), keys: hub.keys.clone() };
    let network = ["127.0.0.0/8".parse().map_err(|error| failed(&error))?];
    let mut connected = Vec::new();
    for (institution, partner, ..) in SITES {
        connected.push(connect(&sites, institution, partner, &network, args.public.as_deref(), |_| Ok(())).await?);
    }
    wait_for_patients(&hub).await?;
    let listen = running.listen.map(|listen| listen.to_string()).unwrap_or_default();
    let patients = PATIENTS.map(|(_, number, _)| number);
    output::say!("{}", json!({ "url": format!("http://{listen}"), "sites": connected, "patients": patients }));
    stop_signal().await;
    running.stop().await;
    Ok(ExitCode::SUCCESS)
}

/// Prepares the settlement sandbox: creates its folders and partner files, and points `config` at them. The partners are the
/// hospitals, the pharmacies and `bigdata-platform`, which is needed because a record without any receiver is dead-lettered.
fn prepare(config: &mut Config, args: &Args) -> anyhow::Result<()> {
    let data = std::path::absolute(&config.hub.data).map_err(|error| failed(&error))?;
    let (adapters, partners) = (data.join("adapters"), data.join("partners"));
    for folder in [&adapters, &partners] {
        std::fs::create_dir_all(folder).map_err(|error| failed(&error))?;
    }
    for name in ["bigdata-platform.toml", "hospitals.toml", "pharmacies.toml"] {
        let configured = config.paths.partners.join(name);
        // Fall back to the example, because `init` activates no partner files.
        let file = if configured.exists() { configured } else { assets::examples()?.join(name) };
        model::agreements::example::copy(file, partners.join(name)).map_err(|error| failed(&error))?;
    }
    config.hub.systems.clear();
    config.hub.partners.clear();
    // Disable the age limit for bills, because the examples date from 2017.
    config.settlement.bill_days = 0;
    config.http.listen.clone_from(&args.listen);
    (config.paths.adapters, config.paths.partners) = (adapters, partners);
    Ok(())
}

/// Publishes the settlement sandbox's fictional hospitals, pharmacies and patients' assistance cases to the bus, where they are
/// routed like any other record. Fails unless the bus confirms every message.
async fn publish(hub: &Hub) -> anyhow::Result<()> {
    let institutions = SITES.map(|(code, _, kind, name)| {
        let record = json!({ "institution_code": format!("med-aid:{code}"), "refs": [{ "system": "med-aid", "key": code }], "name": name,
            "type": kind, "division_code": "220171001000", "designated": true, "contract_from": "2017-01-01", "status": "open" });
        ("institution", code.to_owned(), record)
    });
    let cases = PATIENTS.map(|(name, number, category)| {
        let case = format!("220171{category}20170105{}", &number[11..17]);
        let mut record = json!({ "case_no": case, "category": category, "applicant_name": name, "applicant_id_number": number,
            "division_code": "220171001001", "apply_date": "2017-01-05", "status": "IN_BENEFIT", "near_relative": false, "covered_count": 1,
            "history": [{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }] });
        if category == "TK" {
            (record["support_mode"], record["self_care"]) = ("2".into(), "1".into());
        } else {
            record["household_ref"] = format!("family:{case}").into();
        }
        ("assistance-case", case, record)
    });
    let messages: Vec<Message> =
        institutions.into_iter().chain(cases).map(|(dataset, key, record)| message(dataset, &key, &record)).collect();
    let count = messages.len();
    let stored = hub.bus.publish(messages).await.into_iter().filter(|confirm| *confirm == Confirm::Stored).count();
    if stored == count { Ok(()) } else { Err(failed(&"the bus does not accept the records").into()) }
}

fn message(dataset: &str, key: &str, record: &Value) -> Message {
    let id = EventId::derive(&"sandbox".into(), dataset, key, &ContentHash::of(record), 1);
    Message::record(&Event {
        subject: key.to_owned(),
        division: record["division_code"].as_str().unwrap_or(PROVINCE).to_owned(),
        partitionkey: PartitionKey::from(key),
        ..Event::new("sandbox", id, dataset, record.clone())
    })
}

/// Waits until all fictional patients are eligible for assistance.
async fn wait_for_patients(hub: &Hub) -> anyhow::Result<()> {
    let began = std::time::Instant::now();
    for (_, number, _) in PATIENTS {
        loop {
            // Create a new service for each try, because it caches eligibility results, including negative ones.
            let service = SettlementService::new(hub.store.clone(), hub.keys.clone(), Policy::built_in()?.into());
            if service.eligibility(number, clock::today()).await.map_err(|error| error.fault())?.eligible {
                break;
            }
            if began.elapsed() > STARTUP_TIMEOUT {
                return Err(failed(&"the patients' records did not arrive in time").into());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sandbox must start even if `hub.partners` names a partner that it omits, or the folder has no partner files.
    #[test]
    fn sandbox_does_not_require_the_configured_partners() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        (config.hub.data, config.paths.partners) = (dir.path().join("data"), dir.path().to_owned());
        config.hub.partners = vec!["finance".to_owned()];
        prepare(&mut config, &Args { listen: String::new(), public: None }).unwrap();
        let keys = settings::keys::Keys::dry_run();
        assert_eq!(
            runtime::HubDefinitions::load_with(&config, &keys, runtime::SecretsPolicy::Required, runtime::AT_START).err(),
            None
        );
    }
}
