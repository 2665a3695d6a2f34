//! The audit trail of sharing agreements: which terms apply, and since when. Agreement files are edited outside the hub by
//! unknown authors. A process that loads them therefore writes to the ledger how they differ from the recorded terms.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crypto::sha::sha256;
use db::{Error, Store};
use ledger::{
    Entry, Kind,
    actor::operator_entry,
    chain,
    repository::chains::{self, AgreementEntry},
};
use model::{
    agreements::{Agreements, agreement::Agreement, partner::Partner},
    china::{key::for_display, keyed_hash::KeyedHash},
    clock,
    event::unlike_numbers,
};
use settings::keys::Keys;

/// The ledger chain of agreement changes.
pub const CHAIN: &str = "agreements";
/// The values of an entry's `change` field.
pub const ADDED: &str = "added";
pub const CHANGED: &str = "changed";
pub const REMOVED: &str = "removed";

/// The terms of agreements, by partner slug and agreement ID.
type Terms = BTreeMap<(String, String), Value>;

/// Returns (partner slug, terms) for the current sharing agreements and for every version in the audit ledger, whose agreement
/// chain is never archived. Terms that were changed or removed before their first day are omitted, because nothing was
/// delivered under them.
pub async fn all_terms_ever(store: &Store, keys: &Keys, agreements: &Agreements) -> Result<Vec<(String, Value)>, Error> {
    let rows = chains::agreement_entries(store, CHAIN).await?;
    let mut all: Vec<(String, Value)> =
        current_terms(agreements, keys).into_iter().map(|((partner, _), terms)| (partner, terms)).collect();
    let mut next: BTreeMap<(String, String), i64> = BTreeMap::new();
    for row in rows.iter().rev() {
        let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let replaced = next.insert((text(&body["partner"]), text(&body["agreement"])), row.at);
        // A removal entry only repeats the terms of the previous entry.
        if body["change"] != REMOVED && replaced.is_none_or(|at| text(&body["terms"]["valid_from"]) <= clock::day_of(at)) {
            all.push((text(&body["partner"]), body["terms"].clone()));
        }
    }
    Ok(all)
}

/// Appends an audit ledger entry for each sharing agreement that was added, changed or removed since its terms were last
/// recorded. `host` names the machine that noticed the change.
pub async fn write(store: &Store, keys: &Keys, agreements: &Agreements, host: &str) -> Result<(), Error> {
    let current = current_terms(agreements, keys);
    // Check without a lock first, because most starts have nothing to write.
    if recorded_terms(&chains::agreement_entries(store, CHAIN).await?) == current {
        return Ok(());
    }
    let mut tx = store.begin().await?;
    // Take a lock, because all processes notice a changed file in the same second.
    tx.lock_named(CHAIN).await?;
    let recorded = recorded_terms(&chains::agreement_entries_in(&mut tx, CHAIN).await?);
    chain::append_shared(&keys.ledger, &mut tx, CHAIN, &changes(&recorded, &current, host)).await?;
    tx.commit().await
}

fn changes(recorded: &Terms, current: &Terms, host: &str) -> Vec<Entry> {
    let entry = |(partner, id): &(String, String), change: &str, terms: &Value| {
        operator_entry(
            Kind::Agreed,
            "",
            json!({ "change": change, "partner": partner, "agreement": id, "terms": terms, "host": host }),
        )
    };
    let removed = recorded.iter().filter(|(key, _)| !current.contains_key(*key));
    let mut entries: Vec<Entry> = removed.map(|(key, terms)| entry(key, REMOVED, terms)).collect();
    for (key, terms) in current {
        match recorded.get(key) {
            None => entries.push(entry(key, ADDED, terms)),
            Some(previous) if previous != terms => entries.push(entry(key, CHANGED, terms)),
            Some(_) => {}
        }
    }
    entries
}

/// Returns the latest terms of each sharing agreement in the audit ledger entries `rows`, keyed by (partner, agreement ID). An
/// agreement whose last entry is a removal is left out.
fn recorded_terms(rows: &[AgreementEntry]) -> Terms {
    let mut all = Terms::new();
    for row in rows {
        let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        let key = (text("partner"), text("agreement"));
        if body["change"] == REMOVED {
            all.remove(&key);
        } else {
            all.insert(key, body["terms"].clone());
        }
    }
    all
}

fn current_terms(agreements: &Agreements, keys: &Keys) -> Terms {
    let (hash, mut all) = (KeyedHash::new(&keys.derive("agreed")), Terms::new());
    for partner in agreements.partners() {
        for agreement in &partner.agreements {
            all.insert(
                (partner.slug.clone(), agreement.id.clone()),
                terms(partner, agreement, &agreements.delete_key_fields(&partner.slug, &agreement.id), &hash),
            );
        }
    }
    all
}

/// Serializes everything that determines what is delivered under an agreement, using the setting names of the partner file.
/// `key` lists the fields that identify a deleted record, and `hash` redacts filter values that could identify a person.
fn terms(partner: &Partner, agreement: &Agreement, key: &[String], hash: &KeyedHash) -> Value {
    let fields: BTreeMap<&str, &str> = agreement.fields.iter().map(|(field, form)| (field.as_str(), form.as_str())).collect();
    let filter: Map<String, Value> =
        agreement.filter.iter().map(|(field, value)| (field.clone(), redact_filter_value(value, hash))).collect();
    // Record the order too: if two agreements match a record, the first one applies.
    let earlier = partner.agreements.iter().take_while(|other| other.id != agreement.id);
    let after: Vec<&str> = earlier.filter(|other| other.dataset == agreement.dataset).map(|other| other.id.as_str()).collect();
    let codes: &[String] = if agreement.own.is_some() { &partner.codes } else { &[] };
    let authorisation = if agreement.scope.is_empty() { json!(agreement.authorisation) } else { json!(agreement.scope) };
    json!({
        "dataset": agreement.dataset, "purpose": agreement.purpose, "legal_basis": agreement.legal_basis,
        "valid_from": clock::iso_date(agreement.valid_from), "valid_to": clock::iso_date(agreement.valid_to),
        "when": agreement.when.as_str(), "authorisation": authorisation, "questions_per_day": agreement.questions_per_day,
        "divisions": agreement.divisions, "division_digits": agreement.division_digits, "where": filter, "own": agreement.own, "codes": codes,
        "withdraw": agreement.withdraw, "key": key, "fields": fields, "after": after,
    })
}

/// Returns a `where` filter value as stored in the ledger. A value that could identify a person is replaced by a keyed hash,
/// which still reveals changes.
fn redact_filter_value(value: &Value, hash: &KeyedHash) -> Value {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if for_display(&text) == text {
        return value.clone();
    }
    Value::from(format!("hash:{}", unlike_numbers(&sha256(hash.hex(&text).as_bytes())[..16])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::agreements::keys::AgreementKeys;

    const NUMBER: &str = "220171197001010053";

    fn agreement(id: &str, form: &str) -> String {
        format!(
            "[[agreement]]\nid = \"{id}\"\ndataset = \"person\"\npurpose = \"p\"\nlegal_basis = \"law\"\nvalid_from = \"2017-07-01\"\n\
             valid_to = \"2017-12-31\"\ndivisions = [\"22\"]\nwhere = {{ id_no = \"{NUMBER}\", sex = \"1\" }}\n\
             [agreement.fields]\nname = \"{form}\"\n"
        )
    }

    #[tokio::test]
    async fn concurrent_processes_record_each_change_once() {
        let (data, partners) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (store, keys) = (Store::scratch(data.path()).await.unwrap(), Keys::dry_run());
        let mut checked = 0;
        for (listed, expected) in [
            (vec![("a", "masked"), ("b", "masked")], "added a masked, added b masked"),
            (vec![("a", "masked"), ("b", "masked")], ""),
            (vec![("a", "masked"), ("b", "plain")], "changed b plain"),
            (vec![("b", "plain"), ("a", "masked")], "changed a masked, changed b plain"),
            (vec![("b", "plain")], "removed a masked"),
            (vec![("b", "plain"), ("a", "masked")], "added a masked"),
        ] {
            let listed: String = listed.into_iter().map(|(id, form)| agreement(id, form)).collect();
            let text = format!("slug = \"bank\"\nname = \"Bank\"\n[transport]\nkind = \"mailbox\"\n{listed}");
            std::fs::write(partners.path().join("bank.toml"), text).unwrap();
            let agreements = Agreements::load(partners.path(), &AgreementKeys::new(keys.derive("govern"))).unwrap();
            let process = || Box::pin(write(&store, &keys, &agreements, "hub-1"));
            tokio::try_join!(process(), process()).unwrap();
            let rows = chains::agreement_entries(&store, CHAIN).await.unwrap();
            let summary = |row: &AgreementEntry| {
                let body: Value = serde_json::from_str(&row.body).unwrap();
                [&body["change"], &body["agreement"], &body["terms"]["fields"]["name"]]
                    .map(|value| value.as_str().unwrap())
                    .join(" ")
            };
            assert_eq!(rows[checked..].iter().map(summary).collect::<Vec<_>>().join(", "), expected);
            assert!(rows.iter().all(|row| !row.body.contains(NUMBER) && row.body.contains(r#""sex":"1""#)));
            checked = rows.len();
        }
    }
}
