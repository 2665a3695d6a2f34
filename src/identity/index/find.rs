//! Person search for officers: by ID number, or by name and the last four characters of the number. The second search uses
//! its own index of keyed hashes, which is updated as persons change.

use std::collections::{BTreeMap, BTreeSet};

use super::{StoreIndex, golden, number, standard::RawAttributes, zero_numbers};
use crate::repository;
use db::{Error, Store};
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

/// Returns the current person key of the person `key` and all keys retired by merges, for callers that have a database but no
/// person index. An unknown key returns only itself.
///
/// # Errors
/// The database failed.
pub async fn all_keys(store: &Store, key: &str) -> Result<BTreeSet<String>, Error> {
    let redirects = repository::redirects_of_person(store, key).await?;
    Ok(redirects.into_iter().flat_map(|redirect| [redirect.old_key, redirect.new_key]).chain([key.to_owned()]).collect())
}

impl StoreIndex {
    /// Adds up to `STEP` changed persons to the index for searching by name and the end of the resident ID number. Returns true
    /// if more may remain, and false when it is up to date. The hub runs this in the background.
    ///
    /// # Errors
    /// The database failed.
    pub async fn index_names(&self) -> Result<bool, Error> {
        let Some(cursor) = repository::search_cursor(&self.store).await? else { return Ok(false) };
        let rows = repository::persons_changed_after(&self.store, cursor.revision, &cursor.key, STEP).await?;
        let retries = repository::profiles_by_name_hash(&self.store, UNDECRYPTABLE, STEP).await?;
        let is_readable = |person: &&repository::SearchablePerson| golden::open(&self.context.keys, &person.profile).is_ok();
        let persons: Vec<_> = rows.iter().map(|row| &row.person).chain(retries.iter().filter(is_readable)).collect();
        if persons.is_empty() {
            return Ok(false);
        }
        let entries = self.search_entries(&persons).await?;
        let undecryptable = entries.iter().filter(|(_, hash)| hash == UNDECRYPTABLE).count();
        if undecryptable > 0 {
            tracing::warn!(code = %db::sealed::UNDECRYPTABLE, persons = undecryptable, "persons whose profile cannot be decrypted are missing from the name search");
        }
        // Write the cursor even if it has not moved. This step may overwrite another process's newer entries, which must then
        // be indexed again. Writing it first makes concurrent steps wait for each other.
        let (revision, key) = rows.last().map_or((cursor.revision, &cursor.key), |last| (last.revision, &last.person.key));
        let hashes: Vec<_> = entries.iter().map(|(key, hash)| repository::NameHash { key, hash }).collect();
        let mut tx = self.store.begin().await?;
        repository::set_search_cursor(&mut tx, revision, key).await?;
        repository::replace_name_hashes(&mut tx, persons.iter().map(|person| &person.key).collect(), &hashes).await?;
        tx.commit().await?;
        Ok(i64::try_from(rows.len()).is_ok_and(|rows| rows == STEP))
    }

    /// Returns the keyed hashes under which the name search finds `persons`, each with the person's key. An active person with an
    /// ID number has one for each name in their source records, or `UNDECRYPTABLE` if their profile cannot be decrypted.
    async fn search_entries<'p>(
        &self,
        persons: &[&'p repository::SearchablePerson],
    ) -> Result<BTreeSet<(&'p str, String)>, Error> {
        let (mut entries, mut numbers) = (BTreeSet::new(), BTreeMap::new());
        for person in persons.iter().filter(|person| person.is_active()) {
            match golden::open(&self.context.keys, &person.profile) {
                Ok(mut golden) => numbers.extend(golden.0.remove("id_number").map(|number| (person.key.as_str(), number.value))),
                Err(_) => drop(entries.insert((person.key.as_str(), UNDECRYPTABLE.to_owned()))),
            }
        }
        for statement in repository::statements_of_persons(&self.store, numbers.keys().copied().collect()).await? {
            let name = self.context.unseal(&statement.sealed).ok().and_then(|attributes| attributes.name);
            if let Some(((key, number), name)) = numbers.get_key_value(statement.person_key.as_str()).zip(name) {
                entries.insert((*key, self.name_hash(&name, number)));
            }
        }
        entries.retain(|(_, hash)| !hash.is_empty());
        Ok(entries)
    }

    /// Returns the name search's keyed hash of a name and the last four characters of a resident ID number. It is empty if the
    /// name is empty or the number is shorter than that.
    fn name_hash(&self, name: &str, number: &str) -> String {
        let (name, number) = (comparison_form(name), compact_upper(number, number.len()));
        let last: String = number.chars().skip(number.chars().count().saturating_sub(SUFFIX_LEN)).collect();
        if name.is_empty() || last.chars().count() < SUFFIX_LEN {
            return String::new();
        }
        hex::encode(&self.context.keys.hash(b"find", &[&name, &last])[..16])
    }

    /// Returns the key of the person who holds a resident ID number, or `None` if nobody does or the number is a placeholder.
    ///
    /// # Errors
    /// The database failed.
    pub async fn by_number(&self, number: &str) -> Result<Option<PersonKey>, Error> {
        if number::is_dummy(number) {
            return Ok(None);
        }
        let (text, _) = number::classify(number, None, None);
        if let Some(holder) = repository::number_holder(&self.store, &self.context.keys.number_hash(&text)).await? {
            return Ok(Some(holder));
        }
        Ok(zero_numbers::resolve_claimants(&self.store, &self.context.keys, &[number])
            .await?
            .pop()
            .map(|bearer| bearer.key.into()))
    }

    /// Returns the key of the person who holds a resident ID number, but only if a current or earlier version of one of their
    /// records has this name. Whoever looks a person up must thus know both name and number.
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

    /// Returns all person keys that identify the same person as `key`: those retired by merges, followed by the current key.
    ///
    /// # Errors
    /// The database failed.
    pub async fn keys_of(&self, key: &PersonKey) -> Result<Vec<PersonKey>, Error> {
        let key = self.current(key).await?;
        let former = repository::former_keys(&self.store, &key).await?;
        Ok(former.into_iter().map(|former| former.key).chain([key]).collect())
    }

    /// Maximum number of results of [`Self::by_name`]. The limit covers the whole province, even for an officer of one
    /// county.
    pub const MAX_NAMESAKES: i64 = 1_000;

    /// Finds the persons whom a source system knows under a reference. `references` holds pairs of system and reference.
    ///
    /// # Errors
    /// The database failed.
    pub async fn by_references(&self, references: &[(&str, String)]) -> Result<Vec<PersonKey>, Error> {
        let ids: Vec<String> =
            references.iter().map(|(system, reference)| self.context.keys.reference_id(system, reference)).collect();
        repository::keys_by_reference_ids(&self.store, &ids).await
    }

    /// Returns the keys of the persons with this name whose resident ID number ends in the four characters `last`. Indexes
    /// recent changes first, so that an officer who has just seen a record finds its person.
    ///
    /// # Errors
    /// The database failed.
    pub async fn by_name(&self, name: &str, last: &str) -> Result<Vec<PersonKey>, Error> {
        let hash = self.name_hash(name, last);
        if hash.is_empty() {
            return Ok(Vec::new());
        }
        self.index_names().await?;
        repository::keys_by_name_hash(&self.store, &hash, Self::MAX_NAMESAKES).await
    }

    /// Returns a map from each person key in `keys` to that person's masked name, for display in lists. Unknown and unnamed
    /// persons are omitted. The name is empty if the person's profile cannot be decrypted.
    ///
    /// # Errors
    /// The database failed.
    pub async fn masked_names<'a>(&self, keys: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, String>, Error> {
        let keys: Vec<&str> = keys.filter(|key| !key.is_empty()).collect();
        if keys.is_empty() {
            return Ok(BTreeMap::new());
        }
        let mut names = BTreeMap::new();
        for profile in repository::profiles(&self.store, &keys).await? {
            let name = match golden::open(&self.context.keys, &profile.sealed) {
                Ok(golden) => golden.0.get("name").map(|name| mask(&name.value)),
                Err(_) => Some(String::new()),
            };
            names.extend(name.map(|name| (profile.key, name)));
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
    async fn a_person_is_found_under_every_name_that_a_source_holds() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let index = StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap();
        let number = "220171201001010108";
        let key = index.resolve(&[query("1", "王芳", number), query("2", "王方", number)]).await.unwrap().remove(1).key;
        for name in ["王芳", "王方"] {
            assert_eq!(index.by_name(name, "0108").await.unwrap(), std::slice::from_ref(&key), "{name}");
        }
        index.resolve(&[query("2", "王芳", number)]).await.unwrap();
        assert!(index.by_name("王方", "0108").await.unwrap().is_empty(), "the source has corrected the name");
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

    /// A dummy number stored in format 1 or 2 must not find its holder or make the real number look like a second one.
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
