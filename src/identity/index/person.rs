//! Reads everything that the index holds about one person.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    StoreIndex,
    golden::{self, GoldenRecord},
    match_context,
    number::{Class, is_dummy},
    standard::RawAttributes,
    zero_numbers,
};
use db::{Arg, Error};
use model::{china::text::mask_field, event::PersonKey};

/// A source record of a person, with the history of its attributes.
pub struct SourceRecord {
    /// The record ID that commands accept.
    pub id: String,
    pub system: String,
    pub reference: String,
    /// The person key that the record was first linked to.
    pub first_key: String,
    /// The evidence for the link, as JSON.
    pub evidence: String,
    pub event_id: String,
    pub linked_at: i64,
    pub remarks: String,
    /// The current attributes.
    pub attributes: RawAttributes,
    /// Each version of the attributes with its start time, oldest first.
    pub history: Vec<(i64, RawAttributes)>,
}

impl SourceRecord {
    /// Creates an entry for attributes that are not yet linked as a record.
    pub(super) fn unlinked(id: String, system: String, reference: String, attributes: RawAttributes) -> Self {
        Self {
            id,
            system,
            reference,
            first_key: String::new(),
            evidence: String::new(),
            event_id: String::new(),
            linked_at: 0,
            remarks: String::new(),
            attributes,
            history: Vec::new(),
        }
    }
}

/// A person with their keys, golden record, ID numbers and source records.
pub struct Person {
    pub key: PersonKey,
    /// The retired keys that redirect to this person, each with the time of its merge.
    pub former_keys: Vec<(PersonKey, i64)>,
    pub golden: GoldenRecord,
    /// The ID numbers held, each as number, class and start time.
    pub numbers: Vec<(String, String, i64)>,
    pub records: Vec<SourceRecord>,
    /// Persons that a reviewer marked as different from this one.
    pub marked_different: Vec<PersonKey>,
    pub open_reviews: Vec<String>,
}

const RECORDS: &str = "SELECT s.reference_id, s.system, s.reference, s.first_key, s.evidence, s.event_id, s.linked_at, s.remarks, \
     t.sealed FROM source_record s LEFT JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1 \
     ORDER BY s.linked_at, s.reference_id";
const HISTORY: &str = "SELECT h.reference_id, h.at, t.sealed FROM source_record s JOIN said h ON h.reference_id = s.reference_id \
     JOIN statement t ON t.said_id = h.said_id WHERE s.person_key = $1 ORDER BY h.at, h.said_id";

impl StoreIndex {
    /// Loads a person by a current or retired key.
    ///
    /// # Errors
    /// The database failed.
    pub async fn person(&self, key: &PersonKey) -> Result<Option<Person>, Error> {
        let key = self.current(key).await?;
        let rows = self.store.read("SELECT profile FROM person WHERE person_key = $1", &[key.as_str().into()]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let golden = golden::open(&self.context.keys, &row.text(0))?;
        let records = self.records(&key).await?;
        let former = "SELECT old_key, at FROM person_redirect WHERE new_key = $1 ORDER BY at, old_key";
        let former = self.store.read(former, &[key.as_str().into()]).await?;
        let former_keys: Vec<(PersonKey, i64)> = former.iter().map(|row| (row.text(0).into(), row.int(1))).collect();
        let different = self.marked_different(&key, &former_keys).await?;
        let reviews =
            "SELECT id FROM review_item WHERE state = 'open' AND (person_key = $1 OR other_key = $1) ORDER BY opened_at, id";
        let reviews = self.store.read(reviews, &[key.as_str().into()]).await?;
        let numbers = self.numbers(&key, &golden).await?;
        let open_reviews = reviews.iter().map(|row| row.text(0)).collect();
        Ok(Some(Person { key, former_keys, golden, numbers, records, marked_different: different, open_reviews }))
    }

    async fn numbers(&self, key: &PersonKey, golden: &GoldenRecord) -> Result<Vec<(String, String, i64)>, Error> {
        let sql = "SELECT number, class, since FROM person_identifier WHERE person_key = $1 AND active = 1 \
                   ORDER BY since, class, number_hash";
        let mut numbers = Vec::new();
        for row in self.store.read(sql, &[key.as_str().into()]).await? {
            numbers.push((self.context.keys.open(match_context::NUMBER, &row.text(0))?, row.text(1), row.int(2)));
        }
        numbers.retain(|(number, ..)| !is_dummy(number));
        if let Some((number, value)) = zero_numbers::of_golden(golden).zip(golden.0.get("id_number"))
            && numbers.iter().all(|(held, ..)| held != number.text())
            && self.by_number(number.text()).await?.as_ref() == Some(key)
        {
            numbers.push((number.text().to_owned(), Class::Strong.as_str().to_owned(), value.at));
        }
        Ok(numbers)
    }

    async fn marked_different(&self, key: &PersonKey, former: &[(PersonKey, i64)]) -> Result<Vec<PersonKey>, Error> {
        let names: Value = former.iter().map(|(key, _)| key).chain([key]).map(|key| json!({"k": key})).collect();
        let sql = "SELECT DISTINCT COALESCE(r.new_key, o.k) FROM (\
             SELECT other_key AS k FROM cannot_link JOIN {rows} ON one_key = value ->> 'k' WHERE lifted_at = 0 \
             UNION SELECT one_key FROM cannot_link JOIN {rows} ON other_key = value ->> 'k' WHERE lifted_at = 0) AS o \
             LEFT JOIN person_redirect r ON r.old_key = o.k ORDER BY 1";
        Ok(self.store.read(sql, &[Arg::from(&names)]).await?.iter().map(|row| row.text(0).into()).collect())
    }

    /// Loads the source records of a person, oldest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn records(&self, key: &PersonKey) -> Result<Vec<SourceRecord>, Error> {
        let mut history: BTreeMap<String, Vec<(i64, RawAttributes)>> = BTreeMap::new();
        for row in self.store.read(HISTORY, &[key.as_str().into()]).await? {
            let attributes = self.context.unseal(&row.text(2))?;
            history.entry(row.text(0)).or_default().push((row.int(1), attributes));
        }
        let mut records = Vec::new();
        for row in self.store.read(RECORDS, &[key.as_str().into()]).await? {
            let attributes = match row.optional_text(8) {
                Some(sealed) => self.context.unseal(&sealed)?,
                None => RawAttributes::default(),
            };
            let mut record = SourceRecord::unlinked(row.text(0), row.text(1), row.text(2), attributes);
            (record.first_key, record.evidence, record.event_id) = (row.text(3), row.text(4), row.text(5));
            (record.linked_at, record.remarks) = (row.int(6), row.text(7));
            record.history = history.remove(&record.id).unwrap_or_default();
            records.push(record);
        }
        Ok(records)
    }
}

/// Returns a statement's values by field for display. They are masked unless `plain` is set.
pub fn display_values(attributes: &RawAttributes, plain: bool) -> BTreeMap<&'static str, String> {
    let show = |field: &str, text: &str| if plain { text.to_owned() } else { mask_field(field, text) };
    RawAttributes::FIELDS.into_iter().filter_map(|field| Some((field, show(field, attributes.get(field)?)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::{IdentityKeys, PersonIndex, PersonQuery};
    use db::Store;

    /// Both statements arrive in one batch, and the history must still keep their order.
    #[tokio::test]
    async fn last_statement_of_a_batch_is_last_in_the_history() {
        let query = |address: &str| PersonQuery {
            system: "a".into(),
            reference: "1".to_owned(),
            name: Some("王芳".to_owned()),
            number: Some("220171201001010108".to_owned()),
            birth_date: None,
            sex: None,
            address: Some(address.to_owned()),
            phone: None,
            event: address.into(),
        };
        for homes in [["人民大街1号", "自由大路2号"], ["自由大路2号", "人民大街1号"]] {
            let folder = tempfile::tempdir().unwrap();
            let store = Store::scratch(folder.path()).await.unwrap();
            let index = StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap();
            let key = index.resolve(&homes.map(query)).await.unwrap().remove(1).key;
            let record = index.records(&key).await.unwrap().remove(0);
            let history: Vec<_> = record.history.iter().map(|(_, attributes)| attributes.get("address")).collect();
            assert_eq!(history, homes.map(Some));
        }
    }
}
