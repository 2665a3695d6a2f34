//! Open matters follow their citizens through merges and splits: a request whose person has changed is news again.

use std::collections::BTreeMap;

use store::{Arg, Error, Store};

/// Requests in the open matters of persons who changed since a time: event and key of each, the key that a split gave to that event,
/// whom its key leads to today, and the person of the matter. `published` says nothing here; the index begins with it.
const CONCERNED: &str = "SELECT r.object_id, r.event_id, r.person, \
     COALESCE((SELECT came.person_key FROM person_event came CROSS JOIN person_event went \
        WHERE came.person_key = e.other_key AND came.event_id = r.event_id AND came.records <> '' \
        AND went.person_key = r.person AND went.event_id = r.event_id AND went.records = ''), r.person), \
     COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person), m.person \
     FROM identity_event e CROSS JOIN service_matter m CROSS JOIN service_request r \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND m.person IN (e.person_key, e.other_key) AND m.ended_at = 0 \
     AND r.matter = m.id AND r.link IN ('first', 'derived') AND r.person <> ''";
const NEWS: &str = "UPDATE service_request SET person = value ->> 2, news = 1 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";

/// Looks at the changes since a time, as often as one likes.
pub(super) async fn follow(store: &Store, since: i64) -> Result<(), Error> {
    let found = store.read(CONCERNED, &[since.into()]).await?;
    let led_elsewhere = found.iter().filter(|row| row.str(4) != row.str(5));
    let moved = found.iter().filter(|row| row.str(2) != row.str(3));
    let news: BTreeMap<_, _> = led_elsewhere.chain(moved).map(|row| ((row.str(0), row.str(1)), row.str(3))).collect();
    if news.is_empty() { Ok(()) } else { store.write(NEWS, &[Arg::rows(news)]).await.map(|_| ()) }
}
