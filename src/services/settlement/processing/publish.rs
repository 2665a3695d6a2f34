//! Publishes each settlement, and each later change of its state, as a `medical-settlement` record into the normal pipeline.
//!
//! A row is published once its `told` column matches its current state. That column changes in the transaction that adds the
//! record to the outbox. A hospital's request therefore does not wait for the record to be built.

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::yuan;
use crate::repository::settlements::{self, UnpublishedSettlement};
use bus::Message;
use db::{Error, Store};
use ledger::source_counts;
use model::{
    china::{division, keyed_hash::KeyedHash, resident_id::ResidentId},
    clock,
    event::{
        ContentHash, Event, EventId, PartitionKey,
        cloud_event::{Quality, QualityLevel},
        id::{digest, unlike_numbers},
    },
};
use outbox::Outbox;
use settings::keys::Keys;

/// The source system name of settlement records.
const SYSTEM: &str = "settlement";
/// Rows per batch.
const PAGE: u16 = 512;
/// Maximum lengths in the schema, in characters, of the fields that derive from institutions' input or the policy file.
const WIDTHS: [(&str, usize); 4] = [("idem_key", 60), ("visit_no", 30), ("clearing_no", 40), ("policy_version", 40)];

/// Publishes new and changed settlements to the router as `medical-settlement` records until cancelled.
pub fn run(outbox: Outbox, store: Store, keys: Keys, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !cancel.is_cancelled() {
            match publish_batch(&outbox, &store, &keys).await {
                Ok(published) if published >= usize::from(PAGE) => continue,
                Ok(_) => {}
                Err(error) => tracing::warn!(%error, "cannot publish settlements, retrying"),
            }
            store.wait_for_work(settlements::ANY_UNPUBLISHED, "", &cancel).await;
        }
    })
}

/// Publishes up to `PAGE` new or changed settlements as `medical-settlement` records, marks them as published, and returns
/// their number.
///
/// # Errors
/// The database failed, or no row can be decrypted. No row is marked as published then.
pub async fn publish_batch(outbox: &Outbox, store: &Store, keys: &Keys) -> Result<usize, Error> {
    let rows = load_unpublished(store, keys).await?;
    if rows.is_empty() {
        return Ok(0);
    }
    let hash = KeyedHash::new(&keys.hmac);
    let events: Vec<Event> = rows.iter().filter_map(|row| event(row, &hash)).collect();
    mark_published(outbox, store, &rows, events).await?;
    Ok(rows.len())
}

/// Loads the oldest settlements whose current state has not been published, with their decrypted details. Rows that cannot be
/// decrypted are skipped, and cause an error only if no other rows remain.
async fn load_unpublished(store: &Store, keys: &Keys) -> Result<Vec<UnpublishedSettlement>, Error> {
    let (decrypted, decrypt_error) =
        settlements::unpublished(store, i64::from(PAGE), |body| db::sealed::open(keys, body)).await?;
    match decrypt_error {
        Some(error) if decrypted.is_empty() => Err(error),
        _ => Ok(decrypted),
    }
}

/// Marks the settlements `rows` as published. In the same transaction, adds their `sent` events to the reconciliation totals
/// and to the outbox. Skips rows that another process has marked since they were read.
async fn mark_published(
    outbox: &Outbox,
    store: &Store,
    rows: &[UnpublishedSettlement],
    mut sent: Vec<Event>,
) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    let marked = settlements::mark_published(&mut tx, rows).await?;
    sent.retain(|event| marked.contains(&event.subject));
    source_counts::count(&mut tx, &sent).await?;
    outbox.push(&mut tx, &sent.iter().map(Message::record).collect::<Vec<_>>()).await?;
    tx.commit().await
}

/// Builds the `medical-settlement` event for a stored settlement. Returns `None` if its details lack required fields, as in
/// load tests and some rows of database format 1.
fn event(row: &UnpublishedSettlement, hash: &KeyedHash) -> Option<Event> {
    let body: Value = serde_json::from_slice(&row.body).ok()?;
    ResidentId::parse(body["person"].as_str()?).ok()?;
    body.get("in_scope")?;
    let (mut record, mut quality) = record(row, &body);
    quality.extend(shorten_to_schema(&mut record));
    let (number, institution) = (row.settle_no.clone(), &row.institution);
    // Use a keyed hash. Receivers see the event ID, and could otherwise brute-force a diagnosis that is withheld from them.
    let content = ContentHash::new(hash.hex(ContentHash::of(&record).as_str()));
    // States are listed in the order in which they occur.
    let rank = ["SETTLED", "RECONCILED", "CLEARED", "REVERSED"].iter().position(|state| *state == row.status).unwrap_or(0);
    let sequence = row.settled_at * 8 + i64::try_from(rank).unwrap_or(0) * 2 + i64::from(!row.clearing_no.is_empty());
    let id = EventId::derive(&SYSTEM.into(), "medical-settlement", &number, &content, sequence);
    let division_code =
        institution.get(..6).and_then(|code| division::normalise(code).ok()).unwrap_or_else(|| row.division.clone());
    let mut event = Event {
        subject: number,
        time: clock::rfc3339_of(row.settled_at),
        division: division_code,
        sequence,
        partitionkey: partition(hash, institution, &row.visit_no),
        bookdate: row.settled_on.clone(),
        ..Event::new(SYSTEM, id, "medical-settlement", record)
    };
    event.data.quality = quality;
    Some(event)
}

/// Returns the partition key shared by all settlements of a visit. It is a keyed hash, because even receivers whose agreement
/// hides the hospital or visit can see it.
fn partition(hash: &KeyedHash, institution: &str, visit: &str) -> PartitionKey {
    PartitionKey::new(&hash.hex(&format!("partition\n{institution}-{visit}"))[..32])
}

fn record(row: &UnpublishedSettlement, body: &Value) -> (Value, Vec<Quality>) {
    let (reverses, visit, inpatient) = (row.reverses.as_str(), &row.visit_no, row.service.starts_with("inpatient"));
    let mut quality = Vec::new();
    let mut assumed = |rule: &str, field: &str, value: &str| {
        quality.push(Quality { rule: rule.to_owned(), level: QualityLevel::Warn, field: field.to_owned() });
        Value::from(value)
    };
    // A cleared settlement stays cleared for receivers. Its adjustment is a separate record.
    let adjusted = row.status == "REVERSED" && row.published_state.starts_with("CLEARED/");
    let status = if adjusted { "CLEARED" } else { row.status.as_str() };
    let non_empty = |name: &str| body[name].as_str().filter(|text| !text.is_empty()).map(Value::from);
    let mut record = json!({
        "settle_no": row.settle_no, "idem_key": row.idem_key, "institution_code": format!("med-aid:{}", row.institution), "visit_no": visit,
        "service": row.service, "person_id_number": body["person"], "category": row.category,
        "policy_version": non_empty("policy_version").unwrap_or_else(|| "unstated".into()),
        "eligibility_snapshot": non_empty("snapshot").unwrap_or_else(|| "unstated".into()),
        "admit_date": body["admit_date"], "status": status, "settled_at": clock::rfc3339_of(row.settled_at), "offline": visit.starts_with("OFFLINE-"),
        "total": format!("{:.2}", yuan(row.total)), "aid_pay": format!("{:.2}", yuan(row.aid)), "personal_pay": format!("{:.2}", yuan(row.personal)),
    });
    for name in ["in_scope", "basic_pay", "critical_pay", "commercial_pay", "hospital_discount", "special_pay"] {
        let amount = body[name].as_str().unwrap_or("0.00");
        record[name] = if reverses.is_empty() || amount == "0.00" { amount.into() } else { format!("-{amount}").into() };
    }
    // Few hospitals send the insurance type. If basic insurance paid, assume resident insurance, which nearly all aid
    // recipients have.
    let insured = if body["basic_pay"].as_str().is_none_or(|paid| paid == "0.00") { "000" } else { "390" };
    record["insurance_type"] =
        non_empty("insurance_type").unwrap_or_else(|| assumed("insurance-type-assumed", "insurance_type", insured));
    if inpatient {
        record["icd10"] = non_empty("icd10").unwrap_or_else(|| assumed("diagnosis-unstated", "icd10", "R69"));
    }
    let optional =
        [("discharge_date", non_empty("discharge_date")), ("reverses", (!reverses.is_empty()).then(|| reverses.into()))];
    let clearing = ("clearing_no", Some(row.clearing_no.as_str()).filter(|number| !number.is_empty()).map(Value::from));
    for (name, value) in optional.into_iter().chain([clearing]) {
        if let Some(value) = value {
            record[name] = value;
        }
    }
    (record, quality)
}

/// Shortens the values of a `medical-settlement` record that the schema would reject, keeping a prefix and appending a digest
/// for uniqueness. Returns a quality warning for each. The money is already paid, so the router must accept the record.
fn shorten_to_schema(record: &mut Value) -> Vec<Quality> {
    let mut quality = Vec::new();
    for (field, limit) in WIDTHS {
        let Some(text) = record[field].as_str() else { continue };
        // An institution code may contain `_`, but the schema does not allow it in a key.
        let is_allowed = |character: &char| field != "idem_key" || character.is_ascii_alphanumeric() || *character == '-';
        if text.chars().count() <= limit && text.chars().all(|character| is_allowed(&character)) {
            continue;
        }
        let suffix = unlike_numbers(&digest([text])[..6]);
        let prefix: String = text.chars().filter(is_allowed).take(limit - suffix.len() - 1).collect();
        record[field] = format!("{prefix}-{suffix}").into();
        quality.push(Quality { rule: "shortened".to_owned(), level: QualityLevel::Warn, field: field.to_owned() });
    }
    quality
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn the_partition_key_reveals_neither_hospital_nor_visit() {
        let of = |key: &[u8], visit: &str| partition(&KeyedHash::new(key), "220171H00001", visit);
        let key = of(b"a", "ZY1");
        assert!(key.as_str().len() == 32 && key.as_str().bytes().all(|byte| byte.is_ascii_hexdigit()), "{key}");
        assert_ne!(key, of(b"a", "ZY2"));
        assert_ne!(key, of(b"b", "ZY1"));
    }

    /// The money is already paid, so the router must accept these records.
    #[test]
    fn shortens_values_that_exceed_the_schema() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let registry = model::schema::SchemaRegistry::load(&folder, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let schema = registry.get("medical-settlement/v1").unwrap();
        let example = std::fs::read(folder.join("medical-settlement/examples/valid/offline-pharmacy.json")).unwrap();
        let example: Value = serde_json::from_slice(&example).unwrap();
        let fitted = |field: &str, text: &str| {
            let mut record = example.clone();
            record[field] = text.into();
            let warnings = shorten_to_schema(&mut record).len();
            assert!(schema.validate(&record).is_empty(), "{record}");
            (record[field].clone(), warnings)
        };
        for (field, limit) in WIDTHS {
            let longest = "A".repeat(limit);
            assert_eq!(fitted(field, &longest), (json!(longest), 0));
            let [one, other] = ["1", "2"].map(|end| fitted(field, &format!("{longest}{end}")));
            assert!(one.0 != other.0 && one.1 == 1, "{field}");
        }
        assert_ne!(fitted("idem_key", "H_1-Z1-1"), fitted("idem_key", "H1_-Z1-1"));
        assert_eq!(fitted("policy_version", &"版".repeat(41)).1, 1);
    }
}
