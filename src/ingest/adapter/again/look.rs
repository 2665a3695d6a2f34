//! What reading a source again would find. Nothing is sent, moved or noted: only the source and the store are read.

use std::{hash::BuildHasher, sync::Arc};

use rustc_hash::{FxBuildHasher, FxHashSet};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    asked::{Asked, NOT_ASKED_RIGHT, objects},
    judge::Fate,
    parts::{Item, Missing},
    passed::Passed,
    reader::Reader,
    run::{known, start},
    sources::options_of,
    unread::Unread,
};
use crate::spec::AdapterSpec;
use db::{Error, Store};
use errors::{Code, Fault};
use settings::keys::Keys;
use sources::{Position, Source, SourceContext, parse_time_millis};

/// A source could not be read to its end while it was looked through.
pub const NOT_LOOKED_THROUGH: Code = Code::new(3581);

/// Rows of one read.
const BATCH: usize = 1024;
/// Missing records that are looked for once more, since they may have been on their way.
const SUSPECTS: usize = 10_000;

/// What one object of a source has, beside what the hub has of it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Sight {
    pub object: String,
    pub rows: u64,
    /// Records that say something else than the hub knows, or nothing that it knows.
    pub changed: u64,
    /// Dead letters of rows that are good now.
    pub mended: u64,
    /// Rows that are refused.
    pub refused: u64,
    /// Records and refused rows that never arrived, and changes that were passed over.
    pub missing: u64,
    /// Its pages have ended well below what their server counts.
    #[serde(skip)]
    pub is_below_total: bool,
    #[serde(skip)]
    suspects: Vec<Missing>,
}

/// Looks through a source.
///
/// # Errors
/// What is asked for does not fit the system, or source or store could not be read.
pub async fn look(
    spec: &Arc<AdapterSpec>,
    asked: &Asked,
    store: &Store,
    keys: &Keys,
    context: &SourceContext,
) -> Result<Vec<Sight>, Vec<Fault>> {
    let objects = objects(spec, asked).map_err(|fault| vec![fault])?;
    let again =
        sources::RereadScope { since: asked.since.as_deref().and_then(parse_time_millis), file: asked.file.clone(), look: true };
    let sources = sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &again)?;
    let mut reader = Reader::new(Arc::clone(spec), store.clone(), keys.clone(), "look", asked.deliver);
    let mut sights = Vec::new();
    for (object, mut source) in sources.into_iter().filter(|(object, _)| objects.contains(object)) {
        let known = known(store, spec.slug.as_str(), &object).await.map_err(|error| vec![error.fault()])?;
        let start = start(Some(source.as_ref()), asked.since.as_deref().unwrap_or_default(), &known);
        let position = start.map_err(|reason| vec![Fault::new(NOT_ASKED_RIGHT, reason)])?;
        let sight = through(&mut reader, object, source.as_mut(), position, &known).await;
        sights.push(sight.map_err(|fault| vec![fault])?);
    }
    Ok(sights)
}

async fn through(
    reader: &mut Reader,
    object: String,
    source: &mut dyn Source,
    mut position: Position,
    known: &Position,
) -> Result<Sight, Fault> {
    let failed = |text: String| Fault::new(NOT_LOOKED_THROUGH, format!("`{object}` could not be looked through")).hint(text);
    let (mut sight, mut doubts) = (Sight::default(), FxHashSet::default());
    let (mut passed, mut reached) = (Passed::default(), None);
    // Several rows may close one letter: the versions of an object, or the rows of a file that was refused whole.
    let mut closed: FxHashSet<u64> = FxHashSet::default();
    loop {
        let batch = source.read(&position, BATCH).await.map_err(|error| failed(error.to_string()))?;
        if let Some(fault) = Unread::default().with(batch.unread.as_deref()).fault() {
            return Err(failed(fault.message));
        }
        let mut parts = reader.read(&batch).await.map_err(|error| failed(error.to_string()))?;
        // Not before the first read, at which a table finds out what its watermark is.
        let reached = *reached.get_or_insert_with(|| source.reached(known).unwrap_or(i64::MIN));
        let missed = |item: &Item| {
            let row = &batch.rows[item.row];
            passed.take(&reader.spec, item, row, source.place(row)?, reached)
        };
        parts.missing.extend(parts.items.iter().filter_map(missed));
        sight.rows += (batch.rows.len() + batch.bad.len()) as u64;
        sight.is_below_total |= batch.is_below_total;
        sight.refused += (parts.refused.len() + batch.bad.len()) as u64;
        closed.extend(parts.over.iter().chain(&parts.replaced).map(|letter| print(letter)));
        sight.missing += parts.missing.len() as u64;
        let room = SUSPECTS.saturating_sub(sight.suspects.len());
        sight.suspects.extend(parts.missing.into_iter().take(room));
        for item in &parts.items {
            match item.fate {
                Fate::News => {
                    sight.changed += 1;
                    doubts.remove(&print(&item.object));
                }
                Fate::Doubt => drop(doubts.insert(print(&item.object))),
                _ if item.repeats => drop(doubts.remove(&print(&item.object))),
                _ => {}
            }
        }
        position = batch.next;
        if !batch.more {
            sight.changed += doubts.len() as u64;
            sight.missing += passed.behind();
            return Ok(Sight { object, mended: closed.len() as u64, ..sight });
        }
    }
}

/// A hash of an id is enough to count it. A part of the id is not: neighbours begin alike.
fn print(id: &str) -> u64 {
    FxBuildHasher.hash_one(id)
}

impl Sight {
    /// Looks once more for what was missing: it may have been on its way.
    ///
    /// # Errors
    /// The store failed.
    pub async fn look_again(&mut self, store: &Store) -> Result<(), Error> {
        let rows: Vec<Value> = self.suspects.iter().map(|one| json!([one.place, one.object])).collect();
        let sql = "SELECT value ->> 0 FROM {rows} WHERE NOT EXISTS (SELECT 1 FROM arrival WHERE occurrence = value ->> 0 \
                   AND state <> 'early') AND NOT EXISTS (SELECT 1 FROM fence WHERE object_id = value ->> 1) \
                   AND NOT EXISTS (SELECT 1 FROM dead WHERE id = value ->> 0)";
        let left = store.read(sql, &[Value::Array(rows).to_string().into()]).await?;
        let left: FxHashSet<String> = left.iter().map(|row| row.text(0)).collect();
        let found = self.suspects.iter().filter(|one| !left.contains(&one.place)).count();
        self.suspects.retain(|one| left.contains(&one.place));
        self.missing -= found as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::event::objects_of;

    /// All objects whose ids begin with a place were counted as one.
    #[test]
    fn objects_are_told_apart_however_their_ids_are_made() {
        let objects = (0..5_000).flat_map(|key| objects_of("/systems/tekun", "person/v1", &key.to_string()));
        assert_eq!(objects.map(|object| print(&object)).collect::<FxHashSet<_>>().len(), 10_000);
    }
}
