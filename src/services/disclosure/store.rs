//! Stores public notices in the router's batch transaction, and queries them by date and division.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use time::Date;

use super::{Notice, NoticeItem, item, suppression, title};
use db::{Arg, Error, Pages, Row, Store, Tx};
use model::{china::division, clock, event::Event};
use settings::keys::Keys;

const UPSERT: &str = "INSERT INTO public_notice (object_id, kind, division, from_date, to_date, hotline, body, sequence) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, CAST(value ->> 7 AS BIGINT) \
     FROM {rows} WHERE true ON CONFLICT (object_id) DO UPDATE SET kind = excluded.kind, division = excluded.division, \
     from_date = excluded.from_date, to_date = excluded.to_date, hotline = excluded.hotline, body = excluded.body, \
     sequence = excluded.sequence WHERE excluded.sequence >= public_notice.sequence";

/// Stores the notices among routed events by object ID, and the case facts used to suppress names. Runs in the router's
/// transaction.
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
        let rows: Vec<Value> = upserts.iter().map(|(object, event)| row(keys, object, event)).collect();
        tx.execute(UPSERT, &[Value::Array(rows).to_string().into()]).await?;
    }
    if !deletions.is_empty() {
        let rows: Vec<Value> = deletions.iter().map(|(object, _)| json!([object])).collect();
        let sql = "DELETE FROM public_notice WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[Value::Array(rows).to_string().into()]).await?;
    }
    Ok(())
}

fn row(keys: &Keys, object: &str, event: &Event) -> Value {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let items: Vec<NoticeItem> = record["items"].as_array().into_iter().flatten().filter_map(NoticeItem::of).collect();
    let body = keys.seal(json!(items).to_string().as_bytes());
    let hotline = item::publishable_hotline(text("hotline")).unwrap_or_default();
    json!([object, text("kind"), text("division_code"), text("from_date"), text("to_date"), hotline, body, event.sequence])
}

/// Returns one page of the notices published on `day` in a division and its subdivisions, ordered by division and ID,
/// starting after the cursor `after`. Notices that cannot be decrypted are skipped.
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
    // Notices without an end date come from the index in order. The others need a sort, but expired notices are never read.
    let sql = "SELECT object_id, kind, division, from_date, to_date, hotline, body FROM (SELECT * FROM public_notice \
               WHERE to_date = '' AND division >= $1 AND division <= $2 AND from_date <= $3 \
               AND (division > $4 OR division = $4 AND object_id > $5) ORDER BY division, object_id LIMIT $6) AS lasting \
               UNION ALL SELECT object_id, kind, division, from_date, to_date, hotline, body FROM public_notice \
               WHERE to_date >= $3 AND division >= $1 AND division <= $2 AND from_date <= $3 \
               AND (division > $4 OR division = $4 AND object_id > $5) ORDER BY division, object_id LIMIT $6";
    let day = clock::iso_date(day);
    let [first, last] = division::range(prefix);
    let args: [Arg; 3] = [first.as_str().into(), last.as_str().into(), day.as_str().into()];
    let mut pages = Pages::new(store, sql, &args, vec![(2, after.0.into()), (0, after.1.into())], limit);
    let (mut notices, mut decrypt_error) = (Vec::new(), None);
    while let Some(rows) = pages.read().await? {
        let mut decrypted = Vec::new();
        for row in rows {
            match notice(keys, &row) {
                Ok(decrypted_notice) => decrypted.push(decrypted_notice),
                Err(error) => decrypt_error = Some(error),
            }
        }
        let shown = suppression::apply_suppression(store, keys, &day, decrypted).await?;
        pages.record_result(Ok(shown.len()))?;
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

fn notice(keys: &Keys, row: &Row) -> Result<Notice, Error> {
    let some = |text: String| (!text.is_empty()).then_some(text);
    let items: Vec<NoticeItem> = serde_json::from_slice(&db::sealed::open(keys, row.str(6))?).unwrap_or_default();
    Ok(Notice {
        id: row.text(0),
        title: title(&row.text(1), &row.text(2)),
        kind: row.text(1),
        division: row.text(2),
        from: row.text(3),
        to: some(row.text(4)),
        hotline: item::publishable_hotline(row.str(5)).map(str::to_owned),
        items: items.into_iter().filter_map(|item| item.revalidate(row.str(1))).collect(),
    })
}
