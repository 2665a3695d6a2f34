//! Which records go with the retired key when a merge is taken back, or with those that a human splits off, and which stay.

use std::collections::BTreeSet;

use super::{
    brought::{Brought, brought_by},
    change::Change,
    part::{Filed, keys_of, parts},
};
use crate::identity::{StoreIndex, standard::Said};
use base::{envelope::PersonKey, error::Fault};
use store::{Error, Row, Tx};

/// The last column says whether the merge ($2) moved the record.
const RECORDS: &str = "SELECT s.reference_id, s.system || '/' || s.reference, s.first_key, s.linked_at, \
     (SELECT COALESCE(MAX(r.at), 0) FROM person_redirect r WHERE r.new_key = $1), t.sealed, \
     (SELECT COUNT(*) FROM identity_moved m WHERE m.change = $2 AND m.kind = 'record' AND m.id = s.reference_id) \
     FROM source_record s LEFT JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1 ORDER BY s.reference_id";

type Parts = (Vec<Filed>, Vec<Filed>);

impl StoreIndex {
    /// The records that go with the retired key, and the others. Of `numbers` those are left that go with it.
    pub(super) async fn sides(
        &self,
        tx: &mut Tx,
        change: &Change,
        key: &PersonKey,
        numbers: &mut Brought,
    ) -> Result<Parts, Error> {
        let found = tx.read(RECORDS, &[key.as_str().into(), change.id.as_str().into()]).await?;
        // Merges of before they were noted are known by the keys that their records had.
        let noted = found.iter().any(|row| row.int(6) > 0);
        let below = if noted { BTreeSet::new() } else { below(tx, change).await? };
        let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 AND at > $2";
        let joined = tx.read(sql, &[key.as_str().into(), change.at.into()]).await?;
        let joined: BTreeSet<String> = joined.iter().map(|row| row.text(0)).collect();
        let (mut moved, mut stay, mut since) = (Vec::new(), Vec::new(), Vec::new());
        for row in &found {
            let (filed, said) = self.record_and_word(row)?;
            let went = row.int(6) > 0 || below.contains(&filed.first_key);
            let came_since = row.int(3) > change.at || joined.contains(&filed.first_key);
            match (went, came_since) {
                (true, _) => moved.push((filed, said)),
                (false, true) => since.push((filed, said)),
                (false, false) => stay.push((filed, said)),
            }
        }
        // The only number of the other person was a slip in a record that has been corrected since.
        let (theirs, others) = (self.given(&moved), self.given(&stay));
        numbers.retain(|hash, awarded| *awarded != 0 || theirs.contains(hash) || others.len() > 1 || !others.contains(hash));
        let goes = |said: &Said| speaks_of(said, &moved, &stay).unwrap_or_else(|| self.gives_one_of(said, numbers));
        let (with_moved, with_stay): (Vec<_>, Vec<_>) = since.into_iter().partition(|(_, said)| goes(said));
        let filed = |part: Vec<(Filed, Said)>| part.into_iter().map(|(filed, _)| filed);
        Ok((filed(moved).chain(filed(with_moved)).collect(), filed(stay).chain(filed(with_stay)).collect()))
    }

    /// The ids of the records that have no name and came by a number of those that a human has named for a split, as settlements
    /// do; never all the others. Left behind they would keep the number, and with it claims and caps, with the other person.
    ///
    /// # Errors
    /// As [`Self::split`].
    pub async fn nameless_along(&self, tx: &mut Tx, key: &PersonKey, records: &[String]) -> Result<Vec<String>, Fault> {
        let (key, _) = self.held(tx, key).await?;
        let failed = |error: Error| error.fault();
        let found = tx.read(RECORDS, &[key.as_str().into(), "".into()]).await.map_err(failed)?;
        let all: Vec<(Filed, Said)> =
            found.iter().map(|row| self.record_and_word(row)).collect::<Result<_, _>>().map_err(failed)?;
        let (named, _) = parts(all.iter().map(|(filed, _)| filed.clone()).collect(), records)?;
        let chosen: BTreeSet<String> = named.iter().map(|filed| filed.id.clone()).collect();
        let (going, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(filed, _)| chosen.contains(&filed.id));
        let (nameless, staying): (Vec<_>, Vec<_>) = rest.into_iter().partition(|(_, said)| said.name.is_none());
        let others: Vec<Filed> = staying.iter().map(|(filed, _)| filed.clone()).filter(|filed| !filed.is_new).collect();
        let keys = keys_of(&named, &others);
        let numbers = brought_by(tx, &keys, &key).await.map_err(failed)?;
        let theirs = brought_by(tx, &keys_of(&others, &named), &key).await.map_err(failed)?;
        let goes = |filed: &Filed, said: &Said| {
            let came_with = !others.is_empty() && !filed.is_new && keys.contains(&filed.first_key);
            let is_left = self.gives_one_of(said, &theirs)
                || staying.iter().any(|(_, other)| other.get("id_number") == said.get("id_number"));
            speaks_of(said, &going, &staying).unwrap_or_else(|| !is_left && (came_with || self.gives_one_of(said, &numbers)))
        };
        let (along, left): (Vec<_>, Vec<_>) = nameless.into_iter().partition(|(filed, said)| goes(filed, said));
        // Where nothing else stays, they are what the human has told apart.
        if staying.is_empty() && left.is_empty() {
            return Ok(Vec::new());
        }
        Ok(along.into_iter().map(|(filed, _)| filed.id).collect())
    }

    /// The hashes of the numbers that records with a name give.
    fn given(&self, part: &[(Filed, Said)]) -> BTreeSet<String> {
        part.iter().filter(|(_, said)| said.name.is_some()).filter_map(|(_, said)| self.hash_in(said)).collect()
    }

    fn record_and_word(&self, row: &Row) -> Result<(Filed, Said), Error> {
        let said = match row.optional_text(5) {
            Some(sealed) => self.lore.unseal(&sealed)?,
            None => Said::default(),
        };
        Ok((Filed::of(row), said))
    }
}

/// Whether a record speaks of the first part: it alone gives the record's number, or else its name. Nothing if neither tells.
fn speaks_of(said: &Said, one: &[(Filed, Said)], other: &[(Filed, Said)]) -> Option<bool> {
    for field in ["id_number", "name"] {
        let Some(value) = said.get(field) else { continue };
        let gives = |part: &[(Filed, Said)]| part.iter().any(|(_, said)| said.get(field) == Some(value));
        let (one, other) = (gives(one), gives(other));
        if one != other {
            return Some(one);
        }
    }
    None
}

/// The keys that led to a retired one when it retired, and itself.
async fn below(tx: &mut Tx, change: &Change) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT other_key FROM identity_event WHERE kind = 'person.merged' AND person_key = $1 AND at <= $2";
    let (mut below, mut open) = (BTreeSet::new(), vec![change.other_key.as_str().to_owned()]);
    while let Some(key) = open.pop() {
        if below.insert(key.clone()) {
            open.extend(tx.read(sql, &[key.into(), change.at.into()]).await?.iter().map(|row| row.text(0)));
        }
    }
    Ok(below)
}
