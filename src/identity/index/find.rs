//! Person search for officers: by ID number, or by name and the last four characters of the number. The second search uses
//! its own index of keyed hashes, which is updated as persons change.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{StoreIndex, golden, number, standard::RawAttributes, zero_numbers};
use db::{Arg, Error, Row, Store};
use model::{
    china::text::{compact_upper, comparison_form, mask, visible_text},
    event::PersonKey,
};

/// Number of persons added to the name index in one step.
const STEP: i64 = 2_000;
/// Number of trailing ID number characters that a search by name requires.
const SUFFIX_LEN: usize = 4;
/// Placeholder hash for a person whose profile could not be decrypted. The cause may be corruption or newer keys. Such a
/// person does not block indexing and is retried by every process.
const UNDECRYPTABLE: &str = "shut";

const SELECT_CURSOR: &str = "SELECT turn, person_key FROM person_find_mark WHERE name = 'last'";
/// Selects the next changed persons. The cursor is passed as parameters, because with a join PostgreSQL sorts all persons at
/// each step.
const NEXT: &str =
    "SELECT person_key, profile, state, turn FROM person WHERE (turn, person_key) > ($1, $2) ORDER BY turn, person_key LIMIT $3";
const SELECT_RETRIES: &str = "SELECT p.person_key, p.profile, p.state FROM person_find f CROSS JOIN person p \
     WHERE f.hash = $1 AND p.person_key = f.person_key LIMIT $2";
const UPSERT_NAME_HASH: &str = "INSERT INTO person_find (person_key, hash) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE 1 = 1 \
     ON CONFLICT (person_key) DO UPDATE SET hash = excluded.hash WHERE person_find.hash <> excluded.hash";

/// Returns all current and retired keys of a person, for callers that have a database but no index. An unknown key returns
/// only itself.
///
/// # Errors
/// The database failed.
pub async fn all_keys(store: &Store, key: &str) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT old_key, new_key FROM person_redirect \
               WHERE new_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";
    let rows = store.read(sql, &[key.into()]).await?;
    Ok(rows.iter().flat_map(|row| [row.text(0), row.text(1)]).chain([key.to_owned()]).collect())
}

impl StoreIndex {
    /// Adds the next changed persons to the name index. Returns false when the index is up to date. The hub runs this in the
    /// background.
    ///
    /// # Errors
    /// The database failed.
    pub async fn index_names(&self) -> Result<bool, Error> {
        let cursors = self.store.read(SELECT_CURSOR, &[]).await?;
        let Some(cursor) = cursors.first() else { return Ok(false) };
        let rows = self.store.read(NEXT, &[cursor.int(0).into(), cursor.text(1).into(), STEP.into()]).await?;
        let mut hashes: BTreeMap<String, String> = rows.iter().map(|row| (row.text(0), self.hash_of(row))).collect();
        let undecryptable = hashes.values().filter(|hash| *hash == UNDECRYPTABLE).count();
        if undecryptable > 0 {
            tracing::warn!(code = %db::sealed::UNDECRYPTABLE, persons = undecryptable, "persons whose profile cannot be decrypted are missing from the name search");
        }
        let retries = self.store.read(SELECT_RETRIES, &[UNDECRYPTABLE.into(), STEP.into()]).await?;
        hashes.extend(retries.iter().map(|row| (row.text(0), self.hash_of(row))).filter(|(_, hash)| hash != UNDECRYPTABLE));
        if hashes.is_empty() {
            return Ok(false);
        }
        // Write the cursor even if it has not moved. This step may overwrite another process's newer entries, which must then
        // be indexed again.
        let (revision, key) = rows.last().map_or_else(|| (cursor.int(0), cursor.text(1)), |last| (last.int(3), last.text(0)));
        let mut tx = self.store.begin().await?;
        tx.execute(UPSERT_NAME_HASH, &[Arg::rows(hashes)]).await?;
        let sql = "UPDATE person_find_mark SET turn = $1, person_key = $2 WHERE name = 'last'";
        tx.execute(sql, &[revision.into(), key.into()]).await?;
        tx.commit().await?;
        Ok(i64::try_from(rows.len()).is_ok_and(|rows| rows == STEP))
    }

    /// Returns the name index hash for a row of person key, profile and state. Empty for an inactive person.
    fn hash_of(&self, row: &Row) -> String {
        if row.str(2) != "active" {
            return String::new();
        }
        let Ok(golden) = golden::open(&self.context.keys, row.str(1)) else { return UNDECRYPTABLE.to_owned() };
        let value = |field: &str| golden.0.get(field).map_or("", |surviving| surviving.value.as_str());
        self.name_hash(value("name"), value("id_number"))
    }

    /// Returns the keyed hash of a name and the last characters of an ID number. Empty if either is missing.
    fn name_hash(&self, name: &str, number: &str) -> String {
        let (name, number) = (comparison_form(name), compact_upper(number, number.len()));
        let last: String = number.chars().skip(number.chars().count().saturating_sub(SUFFIX_LEN)).collect();
        if name.is_empty() || last.chars().count() < SUFFIX_LEN {
            return String::new();
        }
        hex::encode(&self.context.keys.hash(b"find", &[&name, &last])[..16])
    }

    /// Returns the person who holds an ID number.
    ///
    /// # Errors
    /// The database failed.
    pub async fn by_number(&self, number: &str) -> Result<Option<PersonKey>, Error> {
        if number::is_dummy(number) {
            return Ok(None);
        }
        let (text, _) = number::classify(number, None, None);
        let sql = "SELECT person_key FROM person_identifier WHERE number_hash = $1 AND active = 1";
        let rows = self.store.read(sql, &[self.context.keys.number_hash(&text).into()]).await?;
        if let Some(row) = rows.first() {
            return Ok(Some(row.text(0).into()));
        }
        Ok(zero_numbers::resolve_claimants(&self.store, &self.context.keys, &[number])
            .await?
            .pop()
            .map(|bearer| bearer.key.into()))
    }

    /// Returns the holder of an ID number, but only if a version of one of their records has this name. The caller must know
    /// both.
    ///
    /// # Errors
    /// The database failed.
    pub async fn holder(&self, name: &str, number: &str) -> Result<Option<PersonKey>, Error> {
        let Some(key) = self.by_number(&visible_text(number)).await? else { return Ok(None) };
        let (wanted, records) = (comparison_form(name), self.records(&key).await?);
        let named = |attributes: &RawAttributes| attributes.name.as_deref().is_some_and(|name| comparison_form(name) == wanted);
        let known = records
            .iter()
            .any(|record| named(&record.attributes) || record.history.iter().any(|(_, attributes)| named(attributes)));
        Ok((known && !wanted.is_empty()).then_some(key))
    }

    /// Returns all retired keys of a person, followed by the current key.
    ///
    /// # Errors
    /// The database failed.
    pub async fn keys_of(&self, key: &PersonKey) -> Result<Vec<PersonKey>, Error> {
        let key = self.current(key).await?;
        let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 ORDER BY at, old_key";
        let former = self.store.read(sql, &[key.as_str().into()]).await?;
        Ok(former.iter().map(|row| row.text(0).into()).chain([key]).collect())
    }

    /// Maximum number of results of [`Self::by_name`]. The limit covers the whole province, even for an officer of one
    /// county.
    pub const MAX_NAMESAKES: i64 = 1_000;

    /// Returns the persons with this name whose ID number ends in `last`. Indexes recent changes first, so that an officer
    /// who has just seen a record finds its person.
    ///
    /// # Errors
    /// The database failed.
    pub async fn by_name(&self, name: &str, last: &str) -> Result<Vec<PersonKey>, Error> {
        let hash = self.name_hash(name, last);
        if hash.is_empty() {
            return Ok(Vec::new());
        }
        self.index_names().await?;
        let sql = "SELECT person_key FROM person_find WHERE hash = $1 ORDER BY person_key LIMIT $2";
        Ok(self.store.read(sql, &[hash.into(), Self::MAX_NAMESAKES.into()]).await?.iter().map(|row| row.text(0).into()).collect())
    }

    /// Returns masked names for display in lists, by requested key. The name is empty if the person's profile cannot be
    /// decrypted.
    ///
    /// # Errors
    /// The database failed.
    pub async fn masked_names<'a>(&self, keys: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, String>, Error> {
        let rows: Vec<Value> = keys.filter(|key| !key.is_empty()).map(|key| json!([key])).collect();
        if rows.is_empty() {
            return Ok(BTreeMap::new());
        }
        let sql = "SELECT value ->> 0, p.profile FROM {rows} LEFT JOIN person_redirect r ON r.old_key = value ->> 0 \
                   JOIN person p ON p.person_key = COALESCE(r.new_key, value ->> 0)";
        let mut names = BTreeMap::new();
        for row in self.store.read(sql, &[Arg::from(&Value::Array(rows))]).await? {
            let name = match golden::open(&self.context.keys, row.str(1)) {
                Ok(golden) => golden.0.get("name").map(|name| mask(&name.value)),
                Err(_) => Some(String::new()),
            };
            names.extend(name.map(|name| (row.text(0), name)));
        }
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::{IdentityKeys, PersonIndex, PersonQuery, match_context::NUMBER};
    use db::Store;

    fn query(reference: &str, name: &str, number: &str) -> PersonQuery {
        PersonQuery {
            system: "a".into(),
            reference: reference.to_owned(),
            name: Some(name.to_owned()),
            number: Some(number.to_owned()),
            birth_date: None,
            sex: None,
            address: None,
            phone: None,
            event: "e".into(),
        }
    }

    #[tokio::test]
    async fn an_undecryptable_person_blocks_no_search_and_is_indexed_later() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let index = StoreIndex::new(store.clone(), IdentityKeys::new([1; 32], [2; 32])).unwrap();
        let two = [query("1", "王芳", "220171201001010108"), query("2", "郭建军", "220171197001010053")];
        let keys: Vec<PersonKey> = index.resolve(&two).await.unwrap().into_iter().map(|found| found.key).collect();
        let damaged = keys[0].as_str();
        let intact = store.read("SELECT profile FROM person WHERE person_key = $1", &[damaged.into()]).await.unwrap()[0].text(0);
        let put = "UPDATE person SET profile = $2 WHERE person_key = $1";
        store.write(put, &[damaged.into(), "damaged".into()]).await.unwrap();

        assert_eq!(index.by_name("郭建军", "0053").await.unwrap(), keys[1..]);
        assert!(index.by_name("王芳", "0108").await.unwrap().is_empty());
        let names = index.masked_names(keys.iter().map(PersonKey::as_str)).await.unwrap();
        assert_eq!([&names[damaged], &names[keys[1].as_str()]], [&String::new(), &mask("郭建军")]);

        // As for a process with newer keys: the profile becomes readable without the person changing.
        store.write(put, &[damaged.into(), intact.into()]).await.unwrap();
        assert_eq!(index.by_name("王芳", "0108").await.unwrap(), keys[..1]);
    }

    /// A dummy number stored by an earlier version must not find its holder or make the real number look like a second one.
    #[tokio::test]
    async fn a_stored_dummy_number_belongs_to_nobody() {
        let (dummy, real) = ("220171190001010027", "220171201001010108");
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let query_with = |number: &str| query("1", "王芳", number);
        let before = StoreIndex::new(store.clone(), keys.clone()).unwrap();
        let key = before.resolve(&[query_with(dummy)]).await.unwrap().remove(0).key;
        let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
                   VALUES ($1, $2, $3, 'strong', 1, 'e', 0)";
        let held = [keys.number_hash(dummy).into(), key.as_str().into(), keys.seal(NUMBER, dummy).unwrap().into()];
        store.write(sql, &held).await.unwrap();

        let index = StoreIndex::new(store, keys).unwrap();
        assert_eq!(index.by_number(dummy).await.unwrap(), None);
        index.resolve(&[query_with(real)]).await.unwrap();
        assert_eq!(index.person(&key).await.unwrap().unwrap().numbers.len(), 1);
        assert_eq!(index.by_number(real).await.unwrap(), Some(key));
    }

    #[tokio::test]
    async fn invisible_characters_in_names_do_not_affect_the_search() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let index = StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap();
        let number = "220171201001010108";
        let key = index.resolve(&[query("1", "\u{202d}马芳\u{202c}", number)]).await.unwrap().remove(0).key;
        for name in ["马芳", "\u{2ee2}\u{ad}芳"] {
            assert_eq!(index.holder(name, number).await.unwrap().as_ref(), Some(&key));
            assert_eq!(index.by_name(name, "0108").await.unwrap(), std::slice::from_ref(&key));
        }
        assert_eq!(index.holder("马芳", "220171\u{200b}201001010108").await.unwrap(), Some(key));
        assert_eq!(index.holder("王芳", number).await.unwrap(), None);
    }
}
