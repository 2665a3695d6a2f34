//! A case without a beginning is known from its first record on, however often it changes afterwards.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{Fact, field::KNOWN_FROM};
use crate::{Error, Rows, Tx, sealed};
use base::{clock, config::keys::Keys};

/// By object, the last words of a batch whose case was known before their own day, with that earlier day. A deletion, or a word
/// with a beginning, ends what was known.
pub(super) async fn known_earlier(tx: &mut Tx, keys: &Keys, facts: &[&Fact]) -> Result<BTreeMap<String, Fact>, Error> {
    let mut since = stored(tx, keys, facts).await?;
    let mut earlier = BTreeMap::new();
    for &fact in facts {
        earlier.remove(&fact.object_id);
        let before = since.remove(&fact.object_id);
        let Some(own) = fact.known_from.as_ref().filter(|_| !fact.deleted) else { continue };
        let first = before.filter(|day| day < own);
        if let Some(day) = &first {
            earlier.insert(fact.object_id.clone(), with_day(fact, day));
        }
        since.insert(fact.object_id.clone(), first.unwrap_or_else(|| own.clone()));
    }
    Ok(earlier)
}

/// From which day the store knows these cases. Where a body does not say, as those of earlier versions, or cannot be opened, the
/// case was known when it was stored: a damaged fact must not hold up the record that replaces it.
async fn stored(tx: &mut Tx, keys: &Keys, facts: &[&Fact]) -> Result<BTreeMap<String, String>, Error> {
    let objects: Rows =
        facts.iter().filter(|fact| fact.known_from.is_some() && !fact.is_first).map(|fact| &fact.object_id).collect();
    let mut since = BTreeMap::new();
    if objects.is_empty() {
        return Ok(since);
    }
    let sql = "SELECT object_id, body, at FROM fact WHERE object_id IN (SELECT value ->> 0 FROM {rows}) AND deleted = 0";
    for row in tx.read(sql, &[objects.into()]).await? {
        let body = sealed::json::<Value>(keys, row.str(1)).unwrap_or_default();
        since.insert(row.text(0), body[KNOWN_FROM].as_str().map_or_else(|| clock::day_of(row.int(2)), str::to_owned));
    }
    Ok(since)
}

fn with_day(fact: &Fact, day: &str) -> Fact {
    let mut body = serde_json::from_slice::<Map<String, Value>>(&fact.body).unwrap_or_default();
    body.insert(KNOWN_FROM.to_owned(), day.into());
    Fact { body: Value::Object(body).to_string().into_bytes(), ..fact.clone() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Store;
    use base::{domain::keyed_hash::KeyedHash, envelope::Event};

    #[tokio::test]
    async fn the_first_day_outlasts_changes_in_one_batch_or_several_and_no_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let db = Store::scratch(dir.path()).await.unwrap();
        let keys = Keys::dry_run();
        let word = |month: u8| {
            let mut event = Event::new("tekun", "e".into(), "assistance-case", json!({}));
            event.time = format!("2017-{month:02}-01T00:00:00+08:00");
            let remarks = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
            event.data.quality = serde_json::from_value(remarks).unwrap();
            Fact::of(&event, "o", &["p".to_owned()], &KeyedHash::new(b"key")).unwrap()
        };
        let gone = |month: u8| Fact { deleted: true, ..word(month) };
        for (batch, day) in [
            (vec![word(1), word(2)], "2017-01-01"),
            (vec![word(3)], "2017-01-01"),
            (vec![word(4), gone(5), word(6)], "2017-06-01"),
            (vec![gone(7)], "2017-06-01"),
            (vec![word(8)], "2017-08-01"),
        ] {
            let mut tx = db.draft();
            crate::facts::store(&mut tx, &keys, &batch).await.unwrap();
            tx.commit().await.unwrap();
            let rows = db.read("SELECT body FROM fact", &[]).await.unwrap();
            assert_eq!(sealed::json::<Value>(&keys, rows[0].str(0)).unwrap()[KNOWN_FROM], day);
        }
    }
}
