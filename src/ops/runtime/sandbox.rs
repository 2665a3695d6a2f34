//! The partner sandbox: fictitious citizens, simulated banks that fail on demand, an adjustable clock, and events that a
//! partner can trigger.

use std::path::PathBuf;

use serde_json::{Value, json};
use time::Date;

pub use crate::sandbox_banks::{BankBehaviourSetter, NOT_TRIGGERED, Sandbox};
use crate::{Hub, sandbox_banks::unknown};
use bus::Message;
use community::{items, partners::WORK};
use errors::Fault;
use model::{
    agreements::{
        agreement::{Agreement, DisclosureMode},
        partner::Partner,
    },
    china::codes::CodeLists,
    clock,
    event::{ContentHash, Dataset, DeliveryId, Event, EventId, System, delivered_id},
    schema::SchemaRegistry,
};
use verification::{
    authorisation,
    request::{self, RequestOutcome},
};

/// The document number of the fictitious citizens' authorisation (their signed consent to asset verification).
const AUTHORISATION_NO: &str = "SQ-SANDBOX-1";
/// The query kinds that this authorisation allows.
const ACCOUNTS: [&str; 2] = ["DEPOSIT", "WEALTH"];
/// The document number of the fictitious citizens' authorisation for all query kinds. It is separate because a stored
/// authorisation cannot change, and a sandbox may already have the first.
const ALL_KINDS_AUTHORISATION_NO: &str = "SQ-SANDBOX-2";

/// The dataset of verification queries. Its events are triggered by verifying a citizen.
const QUERY: &str = "asset-query";

/// The fictitious citizens as (outcome, name, ID number). The simulated banks choose the outcome by the three digits before
/// the check digit.
const CITIZENS: [(&str, &str, &str); 10] = [
    ("found", "王建国", "220171197001010053"),
    ("none", "李无", "220171197001019015"),
    ("mismatch", "张错", "220171197001019023"),
    ("stranger", "赵他", "220171197001019031"),
    ("foreign", "钱外", "22017119700101904X"),
    ("away", "孙停", "220171197001019058"),
    ("slow", "周慢", "220171197001019066"),
    ("refused", "吴拒", "220171197001019074"),
    ("late", "郑迟", "220171197001019082"),
    ("junk", "冯乱", "220171197001019090"),
];

/// Stores the fictitious citizens' consent to asset verification and starts a verification of one citizen, so that a first
/// asset query is waiting for `partner` in the sandbox.
///
/// # Errors
/// The database failed.
pub async fn seed_household(hub: &Hub, partner: &str) -> Result<(), Fault> {
    sign(hub, AUTHORISATION_NO, &ACCOUNTS).await?;
    start_verification(hub, "found", Some("HD-SANDBOX-1"), "sandbox", None).await?;
    if let Some(kinds) = other_kinds(hub, partner) {
        let list = CodeLists::embedded().get("query_kind");
        let all: Vec<&str> = list.iter().flat_map(|list| &list.entries).map(|entry| entry.code.as_str()).collect();
        sign(hub, ALL_KINDS_AUTHORISATION_NO, &all).await?;
        // Derive the request number from the content, because the partner file may name other kinds at the next start.
        start_verification(hub, "found", None, "sandbox", Some(kinds)).await?;
    }
    Ok(())
}

/// Returns the kinds of asset query that `partner` answers, if they include neither `DEPOSIT` nor `WEALTH`, so that a default
/// sandbox query would not reach it. Otherwise returns `None`.
fn other_kinds<'a>(hub: &'a Hub, partner: &str) -> Option<&'a [String]> {
    let kinds = hub.agreements.partner(partner)?.answers.as_ref()?.kinds.as_slice();
    let has_accounts = kinds.iter().any(|kind| ACCOUNTS.contains(&kind.as_str()));
    (!has_accounts && !kinds.is_empty()).then_some(kinds)
}

async fn sign(hub: &Hub, no: &str, scope: &[&str]) -> Result<(), Fault> {
    let members = CITIZENS.map(|(_, name, number)| json!({ "name": name, "id_number": number, "signed": true }));
    let consent = json!({ "no": no, "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31",
        "scope": scope, "image_sha256": "ab".repeat(32), "members": members });
    let consent = serde_json::from_value(consent).map_err(|_| unknown("authorisation", &[no]))?;
    authorisation::submit_synthetic(&hub.books(), &consent).await.map_err(|error| error.fault())?
}

/// Starts an asset verification of the fictitious citizen for whom the simulated banks produce `outcome`, such as `found` or
/// `slow`. The partner `by` is queried too if it answers asset queries. Returns the number of queries created, which is 0 for a
/// repeated `request_no`.
///
/// # Errors
/// The outcome is unknown, or the database failed.
pub async fn verify(hub: &Hub, outcome: &str, request_no: &str, by: &str) -> Result<usize, Fault> {
    start_verification(hub, outcome, Some(request_no), by, other_kinds(hub, by)).await
}

/// Starts a sandbox asset verification for the caller `by`. `outcome`, such as `found`, selects the fictitious citizen for whom
/// the simulated banks give that result. Bank accounts are always queried, plus any extra query `kinds`. Returns the number of
/// queries created, or 0 for a duplicate request.
async fn start_verification(
    hub: &Hub,
    outcome: &str,
    request_no: Option<&str>,
    by: &str,
    kinds: Option<&[String]>,
) -> Result<usize, Fault> {
    let Some((_, name, number)) = CITIZENS.iter().find(|(label, ..)| *label == outcome) else {
        return Err(unknown("outcome", &CITIZENS.map(|(label, ..)| label)));
    };
    let mut body = json!({ "request_no": request_no, "authorisation": AUTHORISATION_NO, "purpose": "UD-NEW", "division": "220102000000",
        "operator": "sandbox", "as_of": "2017-06-30", "standard_month": "480.00", "members": [{ "name": name, "id_number": number }] });
    if let Some(kinds) = kinds {
        let mut all = ACCOUNTS.map(str::to_owned).to_vec();
        all.extend_from_slice(kinds);
        body["authorisation"] = json!(ALL_KINDS_AUTHORISATION_NO);
        body["kinds"] = json!(all);
    }
    let body = serde_json::from_value(body).map_err(|_| unknown("request", request_no.as_slice()))?;
    match request::begin(&hub.books(), &body, by).await? {
        RequestOutcome::Open { queries, .. } => Ok(queries),
        RequestOutcome::Duplicate { .. } => Ok(0),
        RequestOutcome::Refused { fault, .. } => Err(fault),
    }
}

/// Publishes one sandbox example record for each agreement under which records are pushed to `partner`. A department that
/// handles community service requests also gets an example request.
pub async fn records(hub: &Hub, partner: &str) {
    let Some(found) = hub.agreements.partner(partner) else { return };
    for agreement in found.agreements.iter().filter(|agreement| is_pushed(found, agreement)) {
        publish(hub, found, agreement, &agreement.id).await;
    }
}

/// Sends a sandbox partner an example event of `dataset`, or starts a verification for `asset-query`. `name` makes the event
/// unique and serves as the verification's request number. Returns JSON with the `event` ID, or with `request_no` and the
/// number of `queries`.
///
/// # Errors
/// The partner does not receive this dataset, or no example record could be built.
pub async fn trigger_event(hub: &Hub, partner: &str, dataset: &str, name: &str) -> Result<Value, Fault> {
    let found = hub.agreements.partner(partner);
    let agreements = found.map_or(&[][..], |found| &found.agreements);
    let picked = found.and_then(|found| pick_agreement(found, dataset, clock::today()));
    let Some((found, agreement)) = found.zip(picked) else {
        let known: Vec<&str> = agreements.iter().map(|agreement| agreement.dataset.as_str()).collect();
        return Err(unknown("dataset in your agreements", &known));
    };
    if dataset == QUERY {
        let queries = verify(hub, "found", name, partner).await?;
        return Ok(json!({ "request_no": name, "queries": queries }));
    }
    if !is_pushed(found, agreement) {
        return Err(Fault::new(NOT_TRIGGERED, "this dataset is available only on request and is never pushed"));
    }
    let id = publish(hub, found, agreement, name).await;
    id.map(|id| json!({ "event": id })).ok_or_else(|| Fault::new(NOT_TRIGGERED, "the schema of this dataset has no example"))
}

/// Selects a partner's agreement on a dataset, preferring one that is in force and delivers automatically.
fn pick_agreement<'a>(partner: &'a Partner, dataset: &str, today: Date) -> Option<&'a Agreement> {
    let all = partner.agreements.iter().filter(|agreement| agreement.dataset == dataset);
    all.min_by_key(|agreement| (!agreement.is_valid(today), !is_pushed(partner, agreement)))
}

/// Returns whether records are pushed to the partner under this agreement, without the partner asking for them. This includes
/// community service requests that the hub assigns to the partner as the responsible department.
fn is_pushed(partner: &Partner, agreement: &Agreement) -> bool {
    agreement.when == DisclosureMode::Recorded || agreement.dataset == "service-request" && partner.may(WORK)
}

/// Publishes an example record for `agreement` to the bus, from where it is validated, filtered and delivered. `name` makes the
/// event unique. Returns the event ID that the partner will see, or `None` if no example could be built.
async fn publish(hub: &Hub, partner: &Partner, agreement: &Agreement, name: &str) -> Option<String> {
    let record = if agreement.when == DisclosureMode::Recorded {
        example(hub, agreement, &partner.codes)
    } else {
        accepted(&partner.codes, name)
    };
    let event = event(hub, agreement, record?, name);
    hub.bus.publish(vec![Message::record(&event)]).await;
    if agreement.when != DisclosureMode::Recorded {
        return Some(event.id.to_string());
    }
    let delivery = DeliveryId::derive(&event.occurrence, &partner.slug.as_str().into());
    Some(delivered_id(event.id.as_str(), &delivery).to_string())
}

/// Builds an example community service request with status `ACCEPTED` and request number `name`, for a service that one of
/// `departments` (department codes) handles. Returns `None` if they handle none.
fn accepted(departments: &[String], name: &str) -> Option<Value> {
    let item = items::items().iter().find(|item| departments.contains(&item.dept))?;
    let (_, applicant, number) = CITIZENS[0];
    // The schema allows at most 40 characters.
    let request_no: String = name.chars().take(40).collect();
    Some(json!({ "request_no": request_no, "item_code": item.code, "dept": item.dept, "channel": "window",
        "division_code": "220171001001", "applicant_name": applicant, "applicant_id_number": number,
        "applicant_mobile": "13800000000", "agent": { "name": "李无", "mobile": "13800000001" }, "status": "ACCEPTED",
        "steps": [{ "step": "ACCEPTED", "at": "2017-07-03T09:00:00+08:00" }] }))
}

/// Loads the first valid example record of the agreement's dataset and adjusts it to match the agreement's filters. The first
/// of the partner's `codes` fills the agreement's `own` field. Returns `None` if the example or a needed code is missing.
fn example(hub: &Hub, agreement: &Agreement, codes: &[String]) -> Option<Value> {
    let folder = hub.config.paths.schemas.join(&agreement.dataset).join("examples/valid");
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path()).collect();
    files.sort();
    let mut record: Value = serde_json::from_str(&files::text_file::read(files.first()?).ok()?).ok()?;
    for (field, value) in agreement.filter.iter().filter(|(field, _)| !field.contains('.')) {
        record[field.as_str()] = value.clone();
    }
    if let Some(own) = &agreement.own {
        record[own.as_str()] = codes.first()?.as_str().into();
    }
    Some(record)
}

/// Returns the ID of the dataset's lowest schema version that accepts the record, or else its highest, or `None` for an unknown
/// dataset. Later versions are used only where an adapter asks for them.
fn version(registry: &SchemaRegistry, dataset: &str, record: &Value) -> Option<String> {
    let versions = registry.versions(&Dataset::from(dataset));
    let fitting = versions.iter().find(|schema| schema.validate(record).is_empty());
    fitting.or_else(|| versions.last()).map(|schema| schema.id())
}

fn event(hub: &Hub, agreement: &Agreement, record: Value, name: &str) -> Event {
    let schema = version(&hub.registry, &agreement.dataset, &record);
    let content = ContentHash::of(&record);
    let id = EventId::derive(&System::from("sandbox"), &agreement.dataset, name, &content, 1);
    let division = record["division_code"].as_str().filter(|code| code.starts_with("22")).unwrap_or("220102003001").to_owned();
    // Set `widens` as an adapter would, so that the delivered copy names the same version as in production.
    let found = schema.as_deref().and_then(|id| hub.registry.get(id));
    let widens = found.is_some_and(|found| found.major > 1 && hub.registry.breaking_changes(found).is_empty());
    Event {
        widens,
        subject: name.to_owned(),
        dataschema: schema.unwrap_or_default(),
        division,
        ..Event::new("sandbox", id, &agreement.dataset, record)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path, sync::Arc};

    use super::*;

    /// The sandbox must use the same version as the real hub.
    #[test]
    fn an_example_uses_the_lowest_version_that_accepts_it() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let registry = SchemaRegistry::load(&folder, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        for (name, major) in [("marriage", 1), ("office-of-a-prefecture", 2), ("groom-with-a-passport", 3)] {
            let text = fs::read(folder.join(format!("marriage-registration/examples/valid/{name}.json"))).unwrap();
            let found = version(&registry, "marriage-registration", &serde_json::from_slice(&text).unwrap());
            assert_eq!(found, Some(format!("marriage-registration/v{major}")));
        }
    }

    /// An on-request or expired agreement on the same dataset must not be chosen.
    #[test]
    fn a_triggered_event_uses_a_valid_agreement_that_pushes_it() {
        use model::agreements::{Agreements, keys::AgreementKeys};
        let folder = tempfile::tempdir().unwrap();
        let file = include_str!("../../../config/partners/dept-civil-affairs.toml");
        fs::write(folder.path().join("dept-civil-affairs.toml"), file).unwrap();
        let mut partner = Agreements::load(folder.path(), &AgreementKeys::new([7; 32])).unwrap().partners()[0].clone();
        let (model, today) = (partner.agreements[0].clone(), time::macros::date!(2018 - 01 - 02));
        let all =
            [(DisclosureMode::Requested, today), (DisclosureMode::Recorded, model.valid_from), (DisclosureMode::Recorded, today)];
        let agreement = |(when, valid_to): (DisclosureMode, Date)| {
            let mut one = model.clone();
            (one.dataset, one.when, one.valid_to) = ("person".to_owned(), when, valid_to);
            one
        };
        partner.agreements = all.map(agreement).into();
        assert_eq!(pick_agreement(&partner, "person", today).map(|one| (one.when, one.valid_to)), Some(all[2]));
    }
}
