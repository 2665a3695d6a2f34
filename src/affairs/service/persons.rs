//! Open matters follow their citizens through merges and splits: a request whose person has changed is news again.

use std::collections::BTreeMap;

use store::{Arg, Error, Store};

/// Requests in the open matters of persons who changed since a time: event and key of each, whether the event has left that key,
/// whom the key leads to today, and the person of the matter. `published` says nothing here; the index begins with it.
const CONCERNED: &str = "SELECT r.object_id, r.event_id, r.person, \
     (SELECT COUNT(*) FROM person_event went WHERE went.person_key = r.person AND went.event_id = r.event_id AND went.records = ''), \
     COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person), m.person \
     FROM identity_event e CROSS JOIN service_matter m CROSS JOIN service_request r \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND m.person IN (e.person_key, e.other_key) AND m.ended_at = 0 \
     AND r.matter = m.id AND r.link IN ('first', 'derived') AND r.person <> ''";
/// Where splits have taken an event. It may name an agent too: a split of the applicant goes first.
const CAME: &str = "SELECT came.person_key FROM identity_event e CROSS JOIN person_event came \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND e.kind = 'person.split' \
     AND came.person_key IN (e.person_key, e.other_key) AND came.event_id = $2 AND came.records <> '' \
     ORDER BY $3 IN (e.person_key, e.other_key) DESC, e.at DESC LIMIT 1";
const NEWS: &str = "UPDATE service_request SET person = value ->> 2, news = 1 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";

/// Looks at the changes since a time, as often as one likes.
///
/// # Errors
/// The store fails.
pub async fn follow(store: &Store, since: i64) -> Result<(), Error> {
    let found = store.read(CONCERNED, &[since.into()]).await?;
    let mut news = BTreeMap::new();
    for row in &found {
        let (request, has_left) = ((row.str(0), row.str(1)), row.int(3) > 0);
        if has_left {
            let came = store.read(CAME, &[since.into(), row.str(1).into(), row.str(4).into()]).await?;
            news.extend(came.first().map(|person| (request, person.text(0))));
        } else if row.str(4) != row.str(5) {
            news.insert(request, row.text(2));
        }
    }
    if news.is_empty() { Ok(()) } else { store.write(NEWS, &[Arg::rows(news)]).await.map(|_| ()) }
}
