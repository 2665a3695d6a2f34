//! Stores public notices in the router's batch transaction, and queries them by date and division.

use std::collections::BTreeMap;

use serde_json::json;
use time::Date;

use super::{
    Notice, NoticeItem, item,
    repository::{self, NewNotice, NoticeQuery, StoredNotice},
    suppression, title,
};
use db::{Error, Store, Tx};
use model::{china::division, clock, event::Event};
use settings::keys::Keys;

/// Stores or deletes the public notices among routed events, and stores the applicant data from assistance cases that decides
/// which names to hide. Runs in the router's transaction.
///
/// # Errors
/// The database failed.
pub async fn store_notices<'a>(tx: &mut Tx, keys: &Keys, events: impl Iterator<Item = &'a Event>) -> Result<(), Error> {
    // The batch's last version of each notice wins.
    let mut last: BTreeMap<String, &Event> = BTreeMap::new();
    let mut cases = Vec::new();
    for event in events {
        if event.dataset_name() == "disclosure-notice" {
            last.insert(event.object_id(), event);
        } else if event.dataset_name() == "assistance-case" {
            cases.push(event);
        }
    }
    suppression::store_applicants(tx, keys, &cases).await?;
    let (deletions, upserts): (Vec<_>, Vec<_>) = last.iter().partition(|(_, event)| event.is_deletion());
    if !upserts.is_empty() {
        let notices: Vec<_> = upserts.iter().map(|(object, event)| new_notice(keys, object, event)).collect();
        repository::upsert_notices(tx, &notices).await?;
    }
    if !deletions.is_empty() {
        let objects: Vec<&str> = deletions.iter().map(|(object, _)| object.as_str()).collect();
        repository::delete_notices(tx, &objects).await?;
    }
    Ok(())
}

fn new_notice<'a>(keys: &Keys, object_id: &'a str, event: &'a Event) -> NewNotice<'a> {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let items: Vec<NoticeItem> = record["items"].as_array().into_iter().flatten().filter_map(NoticeItem::of).collect();
    let body = keys.seal(json!(items).to_string().as_bytes());
    let hotline = item::publishable_hotline(text("hotline")).unwrap_or_default();
    NewNotice {
        object_id,
        kind: text("kind"),
        division: text("division_code"),
        from_date: text("from_date"),
        to_date: text("to_date"),
        hotline,
        body,
        sequence: event.sequence,
    }
}

/// Returns up to `limit` public notices on display on `day` under the division code `prefix`, with protected names hidden. They
/// are ordered by division and ID, starting after that pair in `after`. Notices that cannot be decrypted are skipped.
///
/// # Errors
/// The database failed, or notices exist but none can be decrypted.
pub async fn current_notices(
    store: &Store,
    keys: &Keys,
    day: Date,
    prefix: &str,
    after: (&str, &str),
    limit: i64,
) -> Result<Vec<Notice>, Error> {
    let day = clock::iso_date(day);
    let [first, last] = division::range(prefix);
    let query = NoticeQuery::new(&first, &last, &day);
    let mut pages = query.pages(store, after.0, after.1, limit);
    let (mut notices, mut decrypt_error) = (Vec::new(), None);
    while let Some(rows) = pages.read().await? {
        let mut decrypted = Vec::new();
        for row in rows {
            match notice(keys, row) {
                Ok(decrypted_notice) => decrypted.push(decrypted_notice),
                Err(error) => decrypt_error = Some(error),
            }
        }
        let shown = suppression::apply_suppression(store, keys, &day, decrypted).await?;
        pages.record_shown(shown.len())?;
        notices.extend(shown);
    }
    if let Some(error) = decrypt_error {
        if notices.is_empty() {
            return Err(error);
        }
        tracing::warn!(code = %error.fault().code, "skipped a notice that cannot be decrypted");
    }
    notices.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    Ok(notices)
}

fn notice(keys: &Keys, stored: StoredNotice) -> Result<Notice, Error> {
    let some = |text: String| (!text.is_empty()).then_some(text);
    let items: Vec<NoticeItem> = serde_json::from_slice(&db::sealed::open(keys, &stored.body)?).unwrap_or_default();
    Ok(Notice {
        title: title(&stored.kind, &stored.division),
        hotline: item::publishable_hotline(&stored.hotline).map(str::to_owned),
        items: items.into_iter().filter_map(|item| item.revalidate(&stored.kind)).collect(),
        id: stored.object_id,
        kind: stored.kind,
        division: stored.division,
        from: stored.from_date,
        to: some(stored.to_date),
    })
}
