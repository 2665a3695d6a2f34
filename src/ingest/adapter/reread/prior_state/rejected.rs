//! Records that the router rejected, which a reread row may replace.

use rustc_hash::{FxHashMap, FxHashSet};

use db::{Error, Store};
use model::event::{Event, Occurrence};
use settings::keys::Keys;

/// Dead letters read per query.
const PAGE_SIZE: i64 = 5_000;

/// The dead letters of records that the router rejected, in order, by record id.
#[derive(Default)]
pub struct Rejected(FxHashMap<String, Vec<RejectedRecord>>);

struct RejectedRecord {
    /// `None` once a row has replaced it.
    id: Option<String>,
    bookdate: String,
    sequence: i64,
    occurrence: Occurrence,
}

impl RejectedRecord {
    fn is_before(&self, event: &Event) -> bool {
        self.sequence <= event.sequence && self.occurrence != event.occurrence
    }
}

impl Rejected {
    /// Loads the dead letters of router-rejected records whose ids are in `objects`, searching the partition keys in
    /// `partitions`. Reads in pages, because a partition may hold years of rejected payments.
    pub(super) async fn look_up(
        store: &Store,
        keys: &Keys,
        partitions: &FxHashSet<String>,
        objects: &FxHashSet<&str>,
    ) -> Result<Self, Error> {
        let partitions: Vec<&str> = partitions.iter().map(String::as_str).collect();
        let mut rejected = Self::default();
        dead_letters::repository::visit_router_rejections(store, &partitions, PAGE_SIZE, |dead_letter| {
            let Ok(event) = serde_json::from_slice::<Event>(&db::sealed::open(keys, dead_letter.body)?) else { return Ok(()) };
            let object = event.object_id();
            if objects.contains(object.as_str()) {
                let (id, bookdate) = (Some(dead_letter.id.to_owned()), dead_letter.bookdate.to_owned());
                let record = RejectedRecord { id, bookdate, sequence: event.sequence, occurrence: event.occurrence };
                rejected.0.entry(object).or_default().push(record);
            }
            Ok(())
        })
        .await?;
        Ok(rejected)
    }

    /// Returns the reconciliation day of the first version of the record `object` that the router rejected and that `event`
    /// replaces. Returns `None` if there is none. `event` replaces any other arrival of the record with the same or a lower
    /// sequence (version number).
    pub fn first_bookdate_before(&self, object: &str, event: &Event) -> Option<&String> {
        self.0.get(object)?.iter().find(|record| record.is_before(event)).map(|record| &record.bookdate)
    }

    /// Returns the dead letter ids of the router-rejected versions of the record `object` that `event` replaces, and marks them
    /// as replaced in memory. Each id is returned once, because thousands of rows may share a key.
    pub fn replace(&mut self, object: &str, event: &Event) -> Vec<String> {
        let open = self.0.get_mut(object).into_iter().flatten().filter(|record| record.id.is_some());
        open.filter(|record| record.is_before(event)).filter_map(|record| record.id.take()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::event::cloud_event::placeholder_event;

    #[tokio::test]
    async fn rejected_record_beyond_the_first_page_is_replaced_once() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let payment = |month: &str| Event { subject: month.to_owned(), ..placeholder_event(b"") };
        let (other, mut june) = (payment("201705"), payment("201706"));
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
                   faults, body, at, note, place) SELECT value ->> 0, 'rejected', 'route', '', $2, '', '', '', '', '', '', '', $3, 1, '', $4 \
                   FROM {rows}";
        for (event, order_keys) in [(&other, 0..PAGE_SIZE), (&june, PAGE_SIZE..PAGE_SIZE + 1)] {
            let (order_key, body) = (order_keys.start, keys.seal(&serde_json::to_vec(event).unwrap()));
            let ids = db::Arg::rows(order_keys.map(|order_key| format!("d{order_key}")));
            store.write(sql, &[ids, june.partitionkey.as_str().into(), body.into(), order_key.into()]).await.unwrap();
        }
        june.occurrence = Occurrence::derive(&june.id, "again");
        let object = june.object_id();
        let (partitions, objects) =
            (FxHashSet::from_iter([june.partitionkey.to_string()]), FxHashSet::from_iter([object.as_str()]));
        let mut rejected = Rejected::look_up(&store, &keys, &partitions, &objects).await.unwrap();
        assert_eq!(rejected.0.len(), 1, "records of other objects are not kept");
        assert_eq!(rejected.replace(&object, &june), [format!("d{PAGE_SIZE}")]);
        assert!(rejected.replace(&object, &june).is_empty() && rejected.first_bookdate_before(&object, &june).is_some());
    }
}
