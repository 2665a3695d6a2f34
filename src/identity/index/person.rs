//! Reads everything that the index holds about one person.

use std::collections::BTreeMap;

use super::{
    StoreIndex,
    golden::{self, GoldenRecord},
    match_context,
    number::{Class, is_dummy},
    standard::RawAttributes,
    zero_numbers,
};
use crate::repository;
use db::Error;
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
    /// Creates a source record that is not yet linked to a person, so it has no link evidence, link time or history.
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

impl StoreIndex {
    /// Loads a person with their golden record, ID numbers and source records. `key` may be a key that a merge retired. Returns
    /// `None` if no person ever had it.
    ///
    /// # Errors
    /// The database failed.
    pub async fn person(&self, key: &PersonKey) -> Result<Option<Person>, Error> {
        let key = self.current(key).await?;
        let Some(profile) = repository::profile(&self.store, &key).await? else { return Ok(None) };
        let golden = golden::open(&self.context.keys, &profile)?;
        let records = self.records(&key).await?;
        let former = repository::former_keys(&self.store, &key).await?;
        let former_keys: Vec<(PersonKey, i64)> = former.into_iter().map(|former| (former.key, former.at)).collect();
        let keys: Vec<&PersonKey> = former_keys.iter().map(|(key, _)| key).chain([&key]).collect();
        let different = repository::marked_different_from(&self.store, &keys).await?;
        let open_reviews = repository::open_task_ids(&self.store, &key).await?;
        let numbers = self.numbers(&key, &golden).await?;
        Ok(Some(Person { key, former_keys, golden, numbers, records, marked_different: different, open_reviews }))
    }

    async fn numbers(&self, key: &PersonKey, golden: &GoldenRecord) -> Result<Vec<(String, String, i64)>, Error> {
        let mut numbers = Vec::new();
        for held in repository::held_numbers(&self.store, key).await? {
            numbers.push((self.context.keys.open(match_context::NUMBER, &held.sealed)?, held.class, held.since));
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

    /// Loads the source records of a person, oldest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn records(&self, key: &PersonKey) -> Result<Vec<SourceRecord>, Error> {
        let mut history: BTreeMap<String, Vec<(i64, RawAttributes)>> = BTreeMap::new();
        for version in repository::record_versions(&self.store, key).await? {
            let attributes = self.context.unseal(&version.sealed)?;
            history.entry(version.record_id).or_default().push((version.at, attributes));
        }
        let mut records = Vec::new();
        for row in repository::record_details(&self.store, key).await? {
            let attributes = match row.sealed {
                Some(sealed) => self.context.unseal(&sealed)?,
                None => RawAttributes::default(),
            };
            let mut record = SourceRecord::unlinked(row.id, row.system, row.reference, attributes);
            (record.first_key, record.evidence, record.event_id) = (row.first_key, row.evidence, row.event_id);
            (record.linked_at, record.remarks) = (row.linked_at, row.remarks);
            record.history = history.remove(&record.id).unwrap_or_default();
            records.push(record);
        }
        Ok(records)
    }
}

/// Returns a source record's name, ID number and other person attributes by field name, for display. The values are masked
/// unless `plain` is set.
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
