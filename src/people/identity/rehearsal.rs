//! What a running hub would make of a file: its records come to the index of an empty store, one after the other.

use super::{
    IdentityKeys, PersonIndex, PersonQuery, StoreIndex,
    link::{Model, Raw, Rules},
    review::Item,
};
use base::{
    envelope::PersonKey,
    error::Fault,
    sha::{framed, sha256},
};
use store::{Error, Store};

/// As a router takes them in a load.
const BATCH: usize = 2_048;

/// How it stands after the last record.
pub struct Rehearsal {
    /// In the order of the records.
    pub persons: Vec<PersonKey>,
    /// Strongest first.
    pub questions: Vec<Item>,
}

/// Links records that were read by `rules`.
///
/// # Errors
/// The store failed, or holds the index of a hub.
pub async fn rehearse(store: &Store, rules: &Rules, model: &Model, raws: &[Raw]) -> Result<Rehearsal, Fault> {
    let index = StoreIndex::with_model(store.clone(), keys(raws), model)?;
    link(&index, rules, raws).await.map_err(|error| error.fault())
}

async fn link(index: &StoreIndex, rules: &Rules, raws: &[Raw]) -> Result<Rehearsal, Error> {
    index.store.migrate().await?;
    for (raws, first) in raws.chunks(BATCH).zip((0..).step_by(BATCH)) {
        let batch: Vec<_> = raws.iter().zip(first..).map(|(raw, place)| query(rules, raw, place)).collect();
        index.resolve(&batch).await?;
    }
    // Some have gone to another person since they were answered.
    let rows = index.store.read("SELECT person_key FROM source_record ORDER BY CAST(reference AS BIGINT)", &[]).await?;
    let questions = index.reviews(Some("open"), None, i64::MAX).await?;
    Ok(Rehearsal { persons: rows.iter().map(|row| row.str(0).into()).collect(), questions })
}

/// Made of all that the file says: it ends the same each time, and a store that is left behind opens only to who has the file.
fn keys(raws: &[Raw]) -> IdentityKeys {
    let digest = raws.iter().fold([0; 32], |before, raw| sha256(&framed(&before, raw.texts.iter().flatten())));
    IdentityKeys::new(digest, sha256(&digest))
}

/// A record is known by its place: its id may be a person's number.
fn query(rules: &Rules, raw: &Raw, place: usize) -> PersonQuery {
    let text = |name: &str| raw.texts[rules.fields.iter().position(|field| field.name == name)?].clone();
    PersonQuery {
        system: raw.system.as_str().into(),
        reference: place.to_string(),
        name: text("name"),
        number: text("id_number"),
        birth_date: text("birth_date"),
        sex: text("sex"),
        address: text("address"),
        phone: text("phone"),
        event: place.to_string().into(),
    }
}
