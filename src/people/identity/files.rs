//! [`Files`]: which records of a batch are on file, whose they are, and what they said.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use super::{
    hot::place,
    lore::Lore,
    standard::{Said, Standard},
};
use base::envelope::PersonKey;
use store::{Error, Row, Rows, Store, Tx};

/// Records that are on file, and in the first row how many decisions there were when they were read.
const ON_FILE: &str = "SELECT '' AS reference, '' AS person, '' AS remarks, '' AS said, '' AS sealed, turn AS n FROM identity_turn \
     WHERE name = 'index' UNION ALL \
     SELECT s.reference_id, s.person_key, s.remarks, s.said_id, w.sealed, p.seq FROM {rows} \
     JOIN source_record s ON s.reference_id = value ->> 0 JOIN person p ON p.person_key = s.person_key \
     LEFT JOIN statement w ON w.said_id = s.said_id";

/// A record that is on file.
#[derive(Clone)]
pub(super) struct OnFile {
    pub(super) key: PersonKey,
    pub(super) remarks: String,
    /// Nothing when it was filed by an older version of the hub.
    pub(super) said: Option<Arc<Said>>,
    pub(super) said_id: String,
    pub(super) person: u32,
}

/// Records that are on file, as of a decision.
#[derive(Default)]
pub(super) struct Files {
    pub(super) turn: i64,
    pub(super) by_reference: HashMap<String, OnFile>,
}

impl Files {
    /// Reads what is on file; nobody is waited for.
    pub(super) async fn read(store: &Store, lore: &Lore, asked: &[&Standard]) -> Result<Self, Error> {
        let references = wanted(asked.iter().map(|asked| asked.reference_id.as_str()));
        let mut files = Self::of(&store.read(ON_FILE, &[references.into()]).await?, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&store.read(ON_FILE, &[names.into()]).await?, lore)?);
        }
        Ok(files)
    }

    /// The same inside a decision.
    pub(super) async fn read_again(tx: &mut Tx, lore: &Lore, asked: &[&Standard]) -> Result<Self, Error> {
        let references = wanted(asked.iter().map(|asked| asked.reference_id.as_str()));
        let mut files = Self::of(&tx.read(ON_FILE, &[references.into()]).await?, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&tx.read(ON_FILE, &[names.into()]).await?, lore)?);
        }
        Ok(files)
    }

    /// Forgets all records but those that are still to be decided: one new record does not bring in the persons of thousands.
    pub(super) fn keep_those_of(&mut self, open: &[&Standard]) {
        let ids: HashSet<&str> = open.iter().flat_map(|asked| asked.ids()).collect();
        self.by_reference.retain(|id, _| ids.contains(id.as_str()));
    }

    /// What may be filed by reference and name: of a reference that is on file, whatever says something else than it, or comes in one
    /// batch with something else.
    fn other_names(&self, asked: &[&Standard]) -> Option<Rows> {
        let (mut first, mut turning) = (HashMap::new(), HashSet::new());
        for asked in asked {
            if *first.entry(&asked.reference_id).or_insert(&asked.said_id) != &asked.said_id {
                turning.insert(&asked.reference_id);
            }
        }
        let has_other = |asked: &&&Standard| {
            let on_file = self.by_reference.get(&asked.reference_id).filter(|_| asked.said.name.is_some());
            let is_other = |on_file: &OnFile| !on_file.said.as_ref().is_some_and(|said| said.covers(&asked.said));
            on_file.is_some_and(|on_file| is_other(on_file) || turning.contains(&asked.reference_id))
        };
        let names = wanted(asked.iter().filter(has_other).map(|asked| asked.named_id.as_str()));
        (!names.is_empty()).then_some(names)
    }

    /// They are as of the earlier decision: if there was another since, they are read again.
    fn add(&mut self, more: Self) {
        self.by_reference.extend(more.by_reference);
    }

    fn of(rows: &[Row], lore: &Lore) -> Result<Self, Error> {
        let mut files = Self::default();
        for row in rows {
            let reference = row.text(0);
            if reference.is_empty() {
                files.turn = row.int(5);
                continue;
            }
            let (said_id, said) =
                (row.text(3), row.optional_text(4).map(|sealed| lore.unseal(&sealed).map(Arc::new)).transpose()?);
            let on_file = OnFile { key: row.text(1).into(), remarks: row.text(2), said, said_id, person: place(row.int(5)) };
            files.by_reference.insert(reference, on_file);
        }
        Ok(files)
    }
}

/// In the order of the index: a page of it is read once.
fn wanted<'a>(references: impl Iterator<Item = &'a str>) -> Rows {
    references.collect::<BTreeSet<_>>().into_iter().collect()
}
