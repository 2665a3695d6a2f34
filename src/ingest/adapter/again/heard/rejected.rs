//! Records that the router has rejected, and whose place a row may take that is read again.

use rustc_hash::{FxHashMap, FxHashSet};

use db::{Arg, Error, Pages, Store};
use dead_letters::json_ids;
use model::event::{Event, Occurrence};
use settings::keys::Keys;

/// Letters that are read at once.
const LETTERS: i64 = 5_000;

/// The letters of each object, in their order.
#[derive(Default)]
pub struct Rejected(FxHashMap<String, Vec<Letter>>);

struct Letter {
    /// Until a row has taken its place.
    id: Option<String>,
    bookdate: String,
    sequence: i64,
    occurrence: Occurrence,
}

impl Letter {
    fn is_before(&self, event: &Event) -> bool {
        self.sequence <= event.sequence && self.occurrence != event.occurrence
    }
}

impl Rejected {
    /// Those of these objects. They lie among all that the router rejected of their partitions: years of payments, perhaps.
    pub(super) async fn look_up(
        store: &Store,
        keys: &Keys,
        partitions: &FxHashSet<String>,
        objects: &FxHashSet<&str>,
    ) -> Result<Self, Error> {
        let sql = "SELECT id, bookdate, body, place FROM dead WHERE partition_key IN (SELECT value ->> 0 FROM {rows}) \
                   AND stage = 'route' AND state = 'rejected' AND (place, id) > ($2, $3) ORDER BY place, id LIMIT $4";
        let args = [Arg::from(json_ids(partitions.iter().map(String::as_str)))];
        let mut pages = Pages::new(store, sql, &args, vec![(3, Arg::Int(i64::MIN)), (0, Arg::from(""))], LETTERS);
        let mut rejected = Self::default();
        while let Some(rows) = pages.read().await? {
            for row in rows {
                let Ok(event) = serde_json::from_slice::<Event>(&db::sealed::open(keys, row.str(2))?) else { continue };
                let object = event.object_id();
                if objects.contains(object.as_str()) {
                    let (sequence, occurrence) = (event.sequence, event.occurrence);
                    let letter = Letter { id: Some(row.text(0)), bookdate: row.text(1), sequence, occurrence };
                    rejected.0.entry(object).or_default().push(letter);
                }
            }
        }
        Ok(rejected)
    }

    /// The day of the books of the first that was rejected of an object before this word of it.
    pub fn day_before(&self, object: &str, event: &Event) -> Option<&String> {
        self.0.get(object)?.iter().find(|letter| letter.is_before(event)).map(|letter| &letter.bookdate)
    }

    /// The ids of all those, but for what an earlier row of the batch has replaced: thousands of rows may have one key.
    pub fn replace(&mut self, object: &str, event: &Event) -> Vec<String> {
        let open = self.0.get_mut(object).into_iter().flatten().filter(|letter| letter.id.is_some());
        open.filter(|letter| letter.is_before(event)).filter_map(|letter| letter.id.take()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{Heard, Question},
        *,
    };
    use model::event::event::placeholder_event;

    /// A record behind the first 5,000 of its batch was not known as rejected: no reading took its place.
    #[tokio::test]
    async fn a_rejected_record_is_found_behind_many_others_and_replaced_once() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let payment = |month: &str| Event { subject: month.to_owned(), ..placeholder_event(b"") };
        let (other, mut june) = (payment("201705"), payment("201706"));
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
                   faults, body, at, note, place) SELECT value ->> 0, 'rejected', 'route', '', $2, '', '', '', '', '', '', '', $3, 1, '', $4 \
                   FROM {rows}";
        for (event, places) in [(&other, 0..LETTERS), (&june, LETTERS..LETTERS + 1)] {
            let (place, body) = (places.start, keys.seal(&serde_json::to_vec(event).unwrap()));
            let ids = Arg::rows(places.map(|place| format!("d{place}")));
            store.write(sql, &[ids, june.partitionkey.as_str().into(), body.into(), place.into()]).await.unwrap();
        }
        june.occurrence = Occurrence::derive(&june.id, "again");
        let object = june.object_id();
        let asked = [Question { first: "", event: &june, object: &object, is_out_of_turn: false }];
        let mut rejected = Heard::look_up(&store, &keys, "reading", &asked, std::iter::empty()).await.unwrap().rejected;
        assert_eq!(rejected.0.len(), 1, "nothing is kept of other objects");
        assert_eq!(rejected.replace(&object, &june), [format!("d{LETTERS}")]);
        assert!(rejected.replace(&object, &june).is_empty() && rejected.day_before(&object, &june).is_some());
    }
}
