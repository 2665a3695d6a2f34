//! The demo's hospital, which settles medical assistance for fictional patients.

use serde_json::json;
use time::{Date, Duration};

use errors::Fault;
use model::clock;
use runtime::Hub;
use settlement::processing::{Error, Settlement, SettlementRequest, SettlementService, reconciliation::SiteLine};

const HOSPITAL: &str = "220102H00001";
/// The number of earlier days with settlements.
const DAYS: i64 = 32;
const BILLS_PER_DAY: i64 = 3;

fn service(hub: &Hub) -> SettlementService {
    let policy = hub.policies.aid.as_ref().ok().cloned();
    SettlementService::of_hub(hub.store.clone(), hub.keys.clone(), policy, &hub.config.settlement)
}

/// Settles and reconciles the bills of the last month. Yesterday's daily file lacks one bill and has a wrong amount for
/// another, so that there are differences to resolve. A day that an earlier run has settled stays as it is.
///
/// # Errors
/// The policy rejects a bill, or the database failed.
pub async fn seed(hub: &Hub) -> Result<(), Fault> {
    let service = service(hub);
    for days_ago in (1..=DAYS).rev() {
        let day = clock::today() - Duration::days(days_ago);
        Box::pin(settle_day(&service, day, days_ago == 1)).await.map_err(Error::fault)?;
    }
    Ok(())
}

async fn settle_day(service: &SettlementService, day: Date, has_differences: bool) -> Result<(), Error> {
    let first = i64::from(day.to_julian_day()) * BILLS_PER_DAY;
    if service.query(&bill(day, first)?.idem_key()).await?.is_some() {
        return Ok(());
    }
    let mut lines = Vec::new();
    for number in first..first + BILLS_PER_DAY {
        lines.push(daily_file_line(&settle(service, &bill(day, number)?).await?)?);
    }
    if has_differences {
        lines.pop();
        lines[0].aid_pay += 10_000;
    }
    service.reconcile(HOSPITAL, &clock::iso_date(day), &lines).await.map(drop)
}

/// Makes the two calls that a hospital makes when it discharges a patient.
async fn settle(service: &SettlementService, bill: &SettlementRequest) -> Result<Settlement, Error> {
    service.presettle(bill).await?;
    service.settle(bill).await
}

/// Returns the line that the hospital reports for a settlement: the same key, amount and status that the hub answered.
fn daily_file_line(settlement: &Settlement) -> Result<SiteLine, Fault> {
    serde_json::from_value(json!(settlement)).map_err(|error| Fault::new(settlement::BAD_CASE, error.to_string()))
}

/// Settles one more bill today.
///
/// # Errors
/// The policy rejects the bill, or the database failed.
pub async fn settle_new_bill(hub: &Hub) -> Result<(), Fault> {
    let bill = bill(clock::today(), clock::millis() / 1_000)?;
    Box::pin(settle(&service(hub), &bill)).await.map(drop).map_err(Error::fault)
}

/// Builds the bill with this unique `number`, which also decides the patient and the amounts.
fn bill(day: Date, number: i64) -> Result<SettlementRequest, Fault> {
    let total = 1_200 + number * 7_919 % 9_000;
    let bill = json!({
        "institution": HOSPITAL, "visit_no": format!("ZY{number}"), "id_number": format!("demo-patient-{number}"),
        "category": if number % 4 == 0 { "TK" } else { "DB" }, "service": "inpatient", "division": &HOSPITAL[..6],
        "admit_date": clock::iso_date(day), "settled_on": clock::iso_date(day),
        "total": total, "in_scope": total * 9 / 10, "basic_pay": total * 6 / 10,
    });
    SettlementRequest::read(&bill.as_object().cloned().unwrap_or_default())
}
