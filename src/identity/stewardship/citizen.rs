//! Data subject access report: the data that the hub holds about a citizen, its sources, the agreements that allow sharing
//! it, and who received it when.
//!
//! Asset verifications are not included, because the ledger files them under their request and not under a person.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};

use super::StewardshipService;
use crate::index::{
    accounts::{AccountRelation, AccountRole},
    household::{self, Household},
    manual::no_person,
    person::{Person, SourceRecord, display_values},
};
use db::Error;
use errors::Fault;
use ledger::{
    Kind, holders,
    line::{self, LedgerRow},
};
use model::{china::text::mask_field, event::PersonKey};

/// The report of everything that the hub holds about one person. Personal values are masked unless the caller asked for plain
/// text.
#[derive(Debug, Serialize)]
pub struct CitizenReport {
    pub person_key: PersonKey,
    /// Retired person keys that were merged into this one.
    pub former_keys: Vec<PersonKey>,
    /// The golden record: the best known value of each field, with the system that supplied it.
    pub golden: BTreeMap<String, Value>,
    pub numbers: Vec<Number>,
    /// The source records that are linked to this person.
    pub records: Vec<Record>,
    pub households: Vec<Household>,
    /// Persons that a reviewer marked as different from this one.
    pub told_apart: Vec<PersonKey>,
    /// IDs of the open review tasks about this person.
    pub open_reviews: Vec<String>,
    /// The sharing agreements under which this person's data was routed to receivers.
    pub agreements: Vec<Agreement>,
    /// Deliveries of this person's data, oldest first.
    pub deliveries: Vec<Delivery>,
    /// Other persons who are named with one of this person's bank accounts, such as a guardian.
    pub shares_account_with: Vec<AccountRelation>,
    /// The reasons why `deliveries` may lack disclosures of this person's data.
    pub may_be_missing: Vec<Omission>,
}

/// A kind of disclosure that a citizen's report does not list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Omission {
    /// An open review task may show that another person's records are this person's.
    OpenReview,
    /// A bank has paid one of the person's accounts under a name that is not linked to them.
    UnlinkedPayee,
    /// The person has no ID number, so their records in other systems may not have been matched.
    NoIdNumber,
    /// Asset verification queries are filed under their request and never listed here.
    VerificationQueries,
}

impl Omission {
    /// Returns the explanation for a reader, in Chinese and in English.
    pub fn text(self) -> [&'static str; 2] {
        match self {
            Self::OpenReview => [
                "有待审核的疑似同一人，对方名下的推送记录未列出。",
                "A review task about this person is open. Deliveries filed under the other person are not listed.",
            ],
            Self::UnlinkedPayee => [
                "该人员的银行账户有以其他户名发放的记录，这些记录的推送未列出。",
                "A bank has paid this person's account under another name. Deliveries of those payments are not listed.",
            ],
            Self::NoIdNumber => [
                "该人员没有身份证号，其在其他系统中的记录可能未能关联。",
                "This person has no ID number, so their records in other systems may be filed under another person.",
            ],
            Self::VerificationQueries => ["经济状况核对查询未列出。", "Asset verification queries are not listed."],
        }
    }
}

/// An ID number that the person holds.
#[derive(Debug, Serialize)]
pub struct Number {
    pub number: String,
    pub class: String,
    pub since: i64,
}

/// A source system's record of the person.
#[derive(Debug, Serialize)]
pub struct Record {
    /// The record ID that `identity split` accepts.
    pub id: String,
    pub system: String,
    pub reference: String,
    /// The evidence that linked the record to this person.
    pub evidence: Value,
    pub since: i64,
    pub remarks: Vec<String>,
    pub says: BTreeMap<&'static str, String>,
    /// The versions of the record's attributes, oldest first.
    pub history: Vec<RecordVersion>,
}

/// One version of a source record's attributes, with the time from which it applied.
#[derive(Debug, Serialize)]
pub struct RecordVersion {
    pub at: i64,
    pub says: BTreeMap<&'static str, String>,
}

/// A sharing agreement under which the person's data was routed to a receiver.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Agreement {
    pub receiver: String,
    pub agreement: String,
    pub purpose: String,
    pub datasets: BTreeSet<String>,
    pub records: usize,
}

/// A delivery that has a receipt, or an attempt that was never confirmed.
#[derive(Debug, Serialize)]
pub struct Delivery {
    pub at: i64,
    pub receiver: String,
    pub purpose: String,
    pub system: String,
    pub dataset: String,
    pub event_id: String,
    pub delivery_id: String,
    /// Reference to the ledger row that proves the delivery.
    pub proof: String,
    /// The delivery told the receiver to discard a record.
    pub withdrawal: bool,
    /// No receipt arrived, so the receiver may or may not have the data.
    pub unconfirmed: bool,
}

impl StewardshipService {
    /// Builds the report of everything that the hub holds about a citizen and who received it. `key` may be a person key that a
    /// merge retired. Personal values are masked unless `plain` is set.
    ///
    /// # Errors
    /// The person is unknown, or the database failed.
    pub async fn citizen(&self, key: &PersonKey, plain: bool) -> Result<CitizenReport, Fault> {
        let person = self.index.person(key).await.map_err(|error| error.fault())?;
        let person = person.ok_or_else(|| no_person(key))?;
        let households = household::of_person(&self.store, &person.key).await.map_err(|error| error.fault())?;
        let mut citizen = build_report(person, households, plain);
        self.fill_disclosures(&mut citizen).await.map_err(|error| error.fault())?;
        let keys: Vec<&PersonKey> = citizen.former_keys.iter().chain([&citizen.person_key]).collect();
        citizen.shares_account_with = self.index.account_relations(&keys).await.map_err(|error| error.fault())?;
        let omissions = [
            (Omission::OpenReview, !citizen.open_reviews.is_empty()),
            (Omission::UnlinkedPayee, citizen.shares_account_with.iter().any(|other| other.role == AccountRole::Payee)),
            (Omission::NoIdNumber, citizen.numbers.is_empty()),
            (Omission::VerificationQueries, true),
        ];
        citizen.may_be_missing = omissions.into_iter().filter_map(|(omission, applies)| applies.then_some(omission)).collect();
        Ok(citizen)
    }

    /// Adds to a citizen's report the deliveries of their data and the sharing agreements that allowed them, read from the
    /// audit log.
    async fn fill_disclosures(&self, citizen: &mut CitizenReport) -> Result<(), Error> {
        let keys = citizen.former_keys.iter().chain([&citizen.person_key]).map(PersonKey::as_str);
        let mut rows: Vec<LedgerRow> = line::of_persons(&self.store, keys).await?.into_iter().map(|(_, row)| row).collect();
        let withdrawals = Box::pin(holders::withdrawals(&self.store, &rows)).await?;
        let by_routers: BTreeSet<String> = withdrawals.iter().map(LedgerRow::proof).collect();
        let withdraws = |row: &&LedgerRow| row.is(Kind::Received) && row.body_json()["withdraws"].is_string();
        let by_disputes: BTreeSet<String> = rows.iter().filter(withdraws).map(|row| row.event_id.clone()).collect();
        rows.extend(withdrawals);
        rows.sort_by(|one, other| (one.at, &one.chain, one.seq).cmp(&(other.at, &other.chain, other.seq)));
        // A ledger entry that names the person under two keys counts once.
        rows.dedup();
        let delivery = |row: &LedgerRow| row.body_json()["delivery"].to_string();
        let mut listed: BTreeSet<String> = rows.iter().filter(|row| row.is(Kind::Delivered)).map(delivery).collect();
        let mut agreements: BTreeMap<(String, String, String), (BTreeSet<String>, usize)> = BTreeMap::new();
        for row in rows {
            let (body, proof) = (row.body_json(), row.proof());
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            // List an unconfirmed delivery once, and only if it has no receipt.
            let unconfirmed = row.is(Kind::Parked) && body["unconfirmed"] == true && listed.insert(delivery(&row));
            if row.is(Kind::Delivered) || unconfirmed {
                citizen.deliveries.push(Delivery {
                    unconfirmed,
                    withdrawal: by_routers.contains(&proof) || by_disputes.contains(&row.event_id),
                    at: row.at,
                    receiver: text(&body["subscription"]),
                    purpose: text(&body["purpose"]),
                    system: row.system,
                    dataset: row.dataset,
                    event_id: row.event_id,
                    delivery_id: text(&body["delivery"]),
                    proof,
                });
            } else if row.is(Kind::Received) {
                for to in body["to"].as_array().into_iter().flatten() {
                    let slot = agreements.entry((text(&to[0]), text(&to[1]), text(&to[2]))).or_default();
                    slot.0.insert(row.dataset.clone());
                    slot.1 += 1;
                }
            }
        }
        let agreement =
            |((receiver, agreement, purpose), (datasets, records))| Agreement { receiver, agreement, purpose, datasets, records };
        citizen.agreements = agreements.into_iter().map(agreement).collect();
        Ok(())
    }
}

fn build_report(person: Person, households: Vec<Household>, plain: bool) -> CitizenReport {
    let show = |field: &str, text: &str| if plain { text.to_owned() } else { mask_field(field, text) };
    let golden = person.golden.0.iter();
    let golden = golden.map(|(field, value)| {
        (field.clone(), json!({"value": show(field, &value.value), "system": value.system, "at": value.at}))
    });
    CitizenReport {
        golden: golden.collect(),
        numbers: person
            .numbers
            .iter()
            .map(|(text, class, since)| Number { number: show("id_number", text), class: class.clone(), since: *since })
            .collect(),
        records: person.records.iter().map(|source| record(source, plain)).collect(),
        former_keys: person.former_keys.into_iter().map(|(key, _)| key).collect(),
        person_key: person.key,
        households,
        told_apart: person.marked_different,
        open_reviews: person.open_reviews,
        agreements: Vec::new(),
        deliveries: Vec::new(),
        shares_account_with: Vec::new(),
        may_be_missing: Vec::new(),
    }
}

/// Converts a stored source record for display. Values are masked unless `plain` is set.
pub fn record(source: &SourceRecord, plain: bool) -> Record {
    Record {
        id: source.id.get(..16).unwrap_or(&source.id).to_owned(),
        system: source.system.clone(),
        reference: source.reference.clone(),
        evidence: serde_json::from_str(&source.evidence).unwrap_or_default(),
        since: source.linked_at,
        remarks: source.remarks.split(' ').filter(|remark| !remark.is_empty()).map(str::to_owned).collect(),
        says: display_values(&source.attributes, plain),
        history: source
            .history
            .iter()
            .map(|(at, attributes)| RecordVersion { at: *at, says: display_values(attributes, plain) })
            .collect(),
    }
}
