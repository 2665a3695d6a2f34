//! `civilhub settle run|reconcile`: calls the settlement service from the command line.

use std::{path::PathBuf, process::ExitCode, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    super::{Global, control::user, output},
    input::{read, records},
};
use db::Store;
use errors::{Fault, Faults};
use files::{
    json::{self, Limits},
    permissions,
};
use model::china::date;
use settings::sqlite;
use settlement::{
    institution_api::{InstitutionApi, reject_partial_reversal},
    policy::Policy,
    processing::{BAD_REQUEST, NOT_FOUND, SettlementRequest, SettlementService, reconciliation::SiteLine},
};

const LIMITS: Limits = Limits { bytes: 256 << 20, depth: 64, faults: 1_000, memory: 2 << 30 };

#[derive(clap::Args)]
pub(super) struct Run {
    /// File with requests: one JSON object, an array, or one object per line. Use `-` for standard input. Each request has an
    /// `op`: checkEligibility, register, quote, preSettle, settle, reenter, reenterSales, reverse or query.
    #[arg(long)]
    input: PathBuf,
}

#[derive(clap::Args)]
pub(super) struct Reconcile {
    /// Code of the institution.
    #[arg(long)]
    institution: String,
    /// The day, yyyy-mm-dd.
    #[arg(long, value_parser = output::day)]
    date: String,
    /// The institution's daily file: an array of objects with idem_key, aid_pay and status. Use `-` for standard input.
    #[arg(long)]
    input: PathBuf,
    #[command(flatten)]
    format: output::Format,
}

/// One output line: the answer or error for one request.
#[derive(Serialize)]
struct ResponseLine {
    request: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    answer: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Fault>,
}

pub(super) fn policy(global: &Global) -> anyhow::Result<Policy> {
    Ok(Policy::load(&global.config()?.paths.policies.join("medical-aid.json"))?)
}

/// Opens the medical assistance settlement service on the hub's database. For a new hub, it first creates the data folder, key
/// file and database.
pub(super) async fn open(global: &Global) -> anyhow::Result<SettlementService> {
    let mut config = global.config()?;
    config.settlement.is_trial = crate::cli::trial::is_trial_folder(global, &config);
    let is_new = sqlite::file(&config.store_url()).is_some_and(|file| !file.is_file());
    // Make a new data folder private to its owner, as `serve` does.
    let created = if is_new {
        permissions::secure_data_dir(&config.hub.data, &config.inbox())
    } else {
        std::fs::create_dir_all(&config.hub.data)
    };
    created.map_err(|error| permissions::data_dir_error(&config.hub.data, &error))?;
    // Create the key file if this is a new hub.
    Box::pin(runtime::load_hub_keys(&config)).await?;
    let store = Store::open_with(&config.store_url(), config.store.connections).await.map_err(|error| error.fault())?;
    store.migrate().await.map_err(|error| error.fault())?;
    // Check the keys. The hub could not decrypt data encrypted with other keys, so it would never be delivered.
    let keys = Box::pin(crate::cli::load_checked_keys(&config, &store)).await?;
    Ok(SettlementService::of_hub(store, keys, Some(Arc::new(policy(global)?)), &config.settlement).of_officer(user()))
}

pub(super) async fn run(global: &Global, args: &Run) -> anyhow::Result<ExitCode> {
    let bytes = read(&args.input)?;
    let requests = records(&bytes)?;
    let api = InstitutionApi::new(open(global).await?, 0);
    let mut has_errors = false;
    for (index, (request, parse_error)) in requests.enumerate() {
        let result = match parse_error {
            Some(fault) => Err(fault),
            None => execute_request(&api, &request).await,
        };
        has_errors |= !result.as_ref().is_ok_and(all_sales_recorded);
        let (answer, error) = result.map_or_else(|fault| (None, Some(fault)), |answer| (Some(answer), None));
        output::say!("{}", serde_json::to_string(&ResponseLine { request: index + 1, answer, error })?);
    }
    Ok(output::exit_code_for(has_errors))
}

/// Returns whether no pharmacy sale under `results` in a `reenterSales` response has an error or the state `refused`. Such a
/// sale will not be paid. Sales that were already rejected when first submitted are not in that list. A response without
/// `results` gives `true`.
fn all_sales_recorded(answer: &Value) -> bool {
    answer["results"].as_array().into_iter().flatten().all(|sale| sale["error"].is_null() && sale["state"] != "refused")
}

fn to_json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

async fn execute_request(api: &InstitutionApi, request: &Value) -> Result<Value, Fault> {
    let object = request.as_object().ok_or_else(|| Fault::new(BAD_REQUEST, "the request is not an object"))?;
    let service = &api.settlements;
    let text = |field: &str| text(object, field);
    let day = |field: &str| {
        date::cn_date(&text(field)?).map_err(|error| {
            Fault::new(settlement::BAD_DAY, error.message).at_pointer(format!("/{field}")).expected(error.expected)
        })
    };
    let bill = async || Box::pin(api.manual_request(object)).await.map_err(|error| error.fault());
    Ok(match object.get("op").and_then(Value::as_str).unwrap_or_default() {
        "quote" => to_json(&service.quote(&SettlementRequest::read(object)?).await.map_err(|error| error.fault())?),
        "preSettle" | "presettle" => to_json(&service.presettle(&bill().await?).await.map_err(|error| error.fault())?),
        "settle" => to_json(&service.settle(&bill().await?).await.map_err(|error| error.fault())?),
        "register" => Box::pin(api.register_for_institution(object)).await.map_err(|error| error.fault())?,
        "reenter" => to_json(&Box::pin(api.reenter(object)).await.map_err(|error| error.fault())?),
        "reenterSales" => Box::pin(api.reenter_sales(object)).await.map_err(|error| error.fault())?,
        "reverse" => {
            let approved = object.get("approved") == Some(&Value::Bool(true));
            // Clients send null or an empty string in unused fields.
            let on = match object.get("reversed_on") {
                None | Some(Value::Null) => None,
                Some(Value::String(given)) if given.trim().is_empty() => None,
                Some(_) => Some(day("reversed_on")?),
            };
            let (number, reason) = (text("settle_no")?, text("reason")?);
            if let Some(settlement) = service.find(&number).await.map_err(|error| error.fault())? {
                reject_partial_reversal(object, &settlement)?;
            }
            let reversal = service.reverse(&number, &reason, approved, on).await;
            to_json(&reversal.map_err(|error| error.fault())?)
        }
        "checkEligibility" => {
            let day = day("date")?;
            to_json(&service.eligibility(&text("id_number")?, day).await.map_err(|error| error.fault())?)
        }
        "query" => {
            let found = service.query(&text("idem_key")?).await.map_err(|error| error.fault())?;
            to_json(&found.ok_or_else(|| {
                Fault::new(NOT_FOUND, "no settlement has this key").at_pointer("/idem_key").hint("send the same request again")
            })?)
        }
        _ => {
            let fault = Fault::new(BAD_REQUEST, "unknown operation").at_pointer("/op");
            return Err(
                fault.expected("checkEligibility, register, quote, preSettle, settle, reenter, reenterSales, reverse or query")
            );
        }
    })
}

fn text(object: &Map<String, Value>, field: &str) -> Result<String, Fault> {
    let given = object.get(field).and_then(Value::as_str).filter(|text| !text.trim().is_empty());
    given
        .map(str::to_owned)
        .ok_or_else(|| Fault::new(settlement::MISSING, "a required field is missing").at_pointer(format!("/{field}")))
}

/// Parses the daily reconciliation file of a hospital or pharmacy, a JSON array with one element per settlement. Errors give
/// only the location, because serde_json's messages may quote a value.
fn day_file(value: &Value) -> Result<Vec<SiteLine>, Fault> {
    let invalid = |expected: &str| Fault::new(BAD_REQUEST, "the daily file is invalid").expected(expected);
    let lines = value.as_array().ok_or_else(|| invalid("an array of {idem_key, aid_pay, status}"))?;
    let read = |(index, line): (usize, &Value)| {
        SiteLine::deserialize(line).map_err(|_| {
            invalid("idem_key and status as strings, aid_pay as an amount like 1200.50").at_pointer(format!("/{index}"))
        })
    };
    lines.iter().enumerate().map(read).collect()
}

pub(super) async fn reconcile(global: &Global, args: &Reconcile) -> anyhow::Result<ExitCode> {
    let value = json::strict(&read(&args.input)?, &LIMITS).map_err(Faults)?;
    let site = day_file(&value)?;
    let service = open(global).await?;
    let report = service.reconcile(&args.institution, &args.date, &site).await.map_err(|error| error.fault())?;
    if args.format.is_json() {
        output::json(&report)?;
    } else {
        let rows = report.differences.iter().map(|line| {
            let result = serde_json::to_value(line.result).unwrap_or_default();
            [line.idem_key.clone(), result.as_str().unwrap_or_default().to_owned(), line.hub_aid.clone(), line.site_aid.clone()]
        });
        output::say!("{}", output::table(["line", "result", "hub", "site"], rows));
        output::say!(
            "{} on {}: {} lines, {} yuan at the hub; {} lines, {} yuan at the institution",
            report.institution,
            report.date,
            report.hub_lines,
            report.hub_aid,
            report.site_lines,
            report.site_aid
        );
    }
    Ok(output::exit_code_for(!report.differences.is_empty()))
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt};

    use serde_json::json;

    use super::*;
    use identity::index::{IdentityKeys, keys::WRONG_KEY};
    use settings::keys::Keys;

    /// Returns the options for a command in a demo folder, where the example policy applies.
    fn demo_in(folder: &std::path::Path) -> Global {
        fs::write(folder.join(crate::cli::trial::DEMO_LOCK), "").unwrap();
        Global { config: None, data: Some(folder.to_owned()) }
    }

    /// A machine with the key file from before a rotation would encrypt settlements that no hub can decrypt.
    #[tokio::test]
    async fn open_rejects_keys_that_do_not_match_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let global = Global { config: None, data: Some(dir.path().to_owned()) };
        Box::pin(open(&global)).await.unwrap();
        let (config, store) = Box::pin(global.store()).await.unwrap();
        let new = Keys::load(&config.key_file()).unwrap().next().unwrap();
        IdentityKeys::of(&new).begin_rotation(&store).await.unwrap();
        let error = Box::pin(open(&global)).await.err().unwrap();
        assert_eq!(error.downcast_ref::<Fault>().unwrap().code, WRONG_KEY);
        new.replace(&config.key_file()).unwrap();
        Box::pin(open(&global)).await.unwrap();
    }

    /// Other users must not be able to read settlements, even before a hub has started in the folder.
    #[tokio::test]
    async fn new_data_folder_is_private_to_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        Box::pin(open(&Global { config: None, data: Some(dir.path().to_owned()) })).await.unwrap();
        assert_eq!(fs::metadata(dir.path()).unwrap().permissions().mode() & 0o777, 0o700);
    }

    /// `"reversed_on": null` means that no date is given.
    #[tokio::test]
    async fn reversal_date_is_optional() {
        let dir = tempfile::tempdir().unwrap();
        let service = Box::pin(open(&demo_in(dir.path()))).await.unwrap();
        let api = InstitutionApi::new(service, 0);
        for (day, code) in [(Value::Null, NOT_FOUND), (json!(" "), NOT_FOUND), (json!("soon"), settlement::BAD_DAY)] {
            let request = json!({ "op": "reverse", "settle_no": "JS1", "reason": "wrong", "reversed_on": day });
            assert_eq!(Box::pin(execute_request(&api, &request)).await.unwrap_err().code, code, "{request}");
        }
    }

    /// A refund of 5 yuan must not reverse all 50. The idempotency key must identify the settlement too.
    #[tokio::test]
    async fn reversal_follows_the_rules_of_the_hospital_api() {
        let dir = tempfile::tempdir().unwrap();
        let service = Box::pin(open(&demo_in(dir.path()))).await.unwrap();
        let api = InstitutionApi::new(service, 0);
        let bill = json!({ "op": "settle", "institution": "H1", "visit_no": "V1", "id_number": "220171197001010053", "category": "TK",
            "service": "pharmacy", "division": "220105", "admit_date": "2017-07-03", "total": 50, "in_scope": 50 });
        let settled = Box::pin(execute_request(&api, &bill)).await.unwrap();
        let part = json!({ "op": "reverse", "settle_no": settled["settle_no"], "reason": "refund", "amount": 5 });
        assert_eq!(Box::pin(execute_request(&api, &part)).await.unwrap_err().code, BAD_REQUEST);
        let all = json!({ "op": "reverse", "settle_no": settled["idem_key"], "reason": "refund", "amount": 50 });
        assert_eq!(Box::pin(execute_request(&api, &all)).await.unwrap()["reverses"], settled["settle_no"]);
    }

    /// A visit number must not be an offline sale's number, an ID number, or another patient's visit.
    #[tokio::test]
    async fn rejects_a_reserved_personal_or_taken_visit_number() {
        let dir = tempfile::tempdir().unwrap();
        let service = Box::pin(open(&demo_in(dir.path()))).await.unwrap();
        let api = InstitutionApi::new(service, 0);
        let bill = |visit: &str| {
            json!({ "op": "settle", "institution": "H1", "visit_no": visit, "id_number": "220171197001010053", "category": "TK",
                "service": "pharmacy", "division": "220105", "admit_date": "2017-07-03", "total": 50, "in_scope": 50 })
        };
        let store = Box::pin(Global { config: None, data: Some(dir.path().to_owned()) }.store()).await.unwrap().1;
        let site = "INSERT INTO aid_site (institution, partner, networks, secret, old_secret, old_until, added_at, ended_at) \
                    VALUES ('H1', 'p', '', '', '', 0, 0, 0)";
        store.write(site, &[]).await.unwrap();
        let mut other_patient = bill("V1");
        let more = json!({ "op": "reenter", "id_number": "220171197001019015", "settled_on": "2017-07-03", "aid_pay": "50.00" });
        other_patient.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        Box::pin(execute_request(&api, &other_patient)).await.unwrap();
        for (visit, code) in [("OFFLINE-1-1", BAD_REQUEST), ("220171197001019015", BAD_REQUEST), ("V1", settlement::ADMITTED)] {
            let mut bill = bill(visit);
            bill["seq"] = json!(2);
            assert_eq!(Box::pin(execute_request(&api, &bill)).await.unwrap_err().code, code, "{visit}");
        }
        assert_eq!(Box::pin(execute_request(&api, &bill("门诊_7"))).await.unwrap()["status"], "SETTLED");
    }

    /// Every reversal and payment must name the operator.
    #[tokio::test]
    async fn each_operator_decision_is_recorded_once() {
        use settlement::processing::{clearing::ClearingStep, dispute::Ruling};
        let dir = tempfile::tempdir().unwrap();
        let global = demo_in(dir.path());
        let api = InstitutionApi::new(Box::pin(open(&global)).await.unwrap(), 0);
        let bill = json!({ "op": "settle", "institution": "H1", "visit_no": "V1", "id_number": "220171197001010053", "category": "TK",
            "service": "pharmacy", "division": "220105", "admit_date": "2017-07-03", "total": 50, "in_scope": 50 });
        let (service, settled) = (&api.settlements, Box::pin(execute_request(&api, &bill)).await.unwrap());
        let line = Box::pin(service.find(settled["settle_no"].as_str().unwrap())).await.unwrap().unwrap();
        Box::pin(service.reconcile("H1", &line.settled_on, &[])).await.unwrap();
        let (month, mut statement) = (&line.settled_on[..7], String::new());
        for _ in 0..2 {
            Box::pin(service.decide(&line.idem_key, Ruling::Hub, "she was treated")).await.unwrap();
            statement = Box::pin(service.issue(month)).await.unwrap().remove(0).clearing_no;
            Box::pin(service.step(&statement, ClearingStep::Confirm, None)).await.unwrap();
            Box::pin(service.adjust(&line.settle_no, "she was not", None)).await.unwrap();
        }
        let (_, store) = Box::pin(global.store()).await.unwrap();
        let rows = store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
        let entries: Vec<Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
        let row = |decision: &str, of: &str| json!({ "decision": decision, "of": of, "who": user() });
        let expected = [
            row("settle-enter", &line.settle_no),
            row("settle-reconcile", &format!("H1 {}", line.settled_on)),
            row("difference-hub", &line.settle_no),
            row("statement-issued", month),
            row("statement-confirmed", &statement),
            row("settle-adjust", &line.settle_no),
        ];
        assert_eq!(entries, expected);
    }

    /// The exit code depends on this, and scripts rely on it.
    #[test]
    fn batch_with_an_unrecorded_sale_is_incomplete() {
        let with = |sale: Value| all_sales_recorded(&json!({ "results": [{ "state": "settled" }, sale], "missing": [] }));
        assert!(with(json!({ "state": "loss" })) && all_sales_recorded(&json!({ "status": "SETTLED" })));
        assert!(!with(json!({ "error": { "code": "CH-7210" } })) && !with(json!({ "state": "refused" })));
    }

    #[test]
    fn daily_file_error_points_to_the_invalid_line() {
        let line = |aid: &str| json!({ "idem_key": "H1-1", "aid_pay": aid, "status": "SETTLED" });
        assert_eq!(day_file(&json!([line("12.50")])).unwrap()[0].aid_pay, 1250);
        let fault = day_file(&json!([line("12.50"), line("合计")])).unwrap_err();
        assert_eq!(fault.place.pointer.as_deref(), Some("/1"));
    }
}
