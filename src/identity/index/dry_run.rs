//! Simulates how a running hub would link a file, by feeding its records in order to the index of an empty database.

use super::{IdentityKeys, PersonIndex, PersonQuery, StoreIndex, review::ReviewTask};
use crate::linkage::{Model, RawRecord, Rules};
use crate::repository;
use crypto::sha::{framed, sha256};
use db::{Error, Store};
use errors::Fault;
use model::event::PersonKey;

/// Records per batch, as a router takes them during a load.
const BATCH: usize = 2_048;

/// The state of the index after the last record.
pub struct DryRunResult {
    /// The person of each record, in the order of the records.
    pub persons: Vec<PersonKey>,
    /// The open review tasks, highest score first.
    pub reviews: Vec<ReviewTask>,
}

/// Feeds the person records `raws`, which were read with `rules`, in order through a person index in the scratch database
/// `store`, as a running hub would. Returns each record's final person and the open review tasks.
///
/// # Errors
/// The database failed, or already holds a hub's index.
pub async fn simulate_linking(store: &Store, rules: &Rules, model: &Model, raws: &[RawRecord]) -> Result<DryRunResult, Fault> {
    let index = StoreIndex::with_model(store.clone(), keys(raws), model)?;
    link(&index, rules, raws).await.map_err(|error| error.fault())
}

async fn link(index: &StoreIndex, rules: &Rules, raws: &[RawRecord]) -> Result<DryRunResult, Error> {
    index.store.migrate().await?;
    for (raws, first) in raws.chunks(BATCH).zip((0..).step_by(BATCH)) {
        let batch: Vec<_> = raws.iter().zip(first..).map(|(raw, position)| query(rules, raw, position)).collect();
        index.resolve(&batch).await?;
    }
    // Read the final persons, because some records moved after they were resolved.
    let persons = repository::dry_run_persons(&index.store).await?;
    let reviews = index.reviews(Some("open"), None, i64::MAX).await?;
    Ok(DryRunResult { persons, reviews })
}

/// Derives the person index's HMAC and encryption keys for a dry run from the input records. The result is reproducible, and a
/// leftover database can be decrypted only by someone who has the input file.
fn keys(raws: &[RawRecord]) -> IdentityKeys {
    let digest = raws.iter().fold([0; 32], |previous, raw| sha256(&framed(&previous, raw.texts.iter().flatten())));
    IdentityKeys::new(digest, sha256(&digest))
}

/// Builds the person index query for the input record at `position` of a dry run. The position serves as the source system's
/// reference, because the record's own ID may be a resident ID number.
fn query(rules: &Rules, raw: &RawRecord, position: usize) -> PersonQuery {
    let text = |name: &str| raw.texts[rules.fields.iter().position(|field| field.name == name)?].clone();
    PersonQuery {
        system: raw.system.as_str().into(),
        reference: position.to_string(),
        name: text("name"),
        number: text("id_number"),
        birth_date: text("birth_date"),
        sex: text("sex"),
        address: text("address"),
        phone: text("phone"),
        event: position.to_string().into(),
    }
}
