//! [`EventMaker`] turns a mapped record into a CloudEvent, with deterministic ids and no personal data in its attributes.

use crypto::{fast_hex::hexed, sha::sha256};
use mapping::{Mapped, Row};
use model::{
    china::{keyed_hash::KeyedHash, resident_id::has_identity_number},
    event::{
        ContentHash, Data, Event, EventId, IdPrefix, IdScheme, Occurrence, PartitionKey, System, cloud_event::SpecVersion,
        id::bytes_of,
    },
};
use settings::keys::Keys;

/// Builds the CloudEvents of one source system.
#[derive(Debug, Clone)]
pub struct EventMaker {
    system: System,
    source: String,
    hash: KeyedHash,
    /// The per-system seed of the id prefixes, or `None` if ids are plain hashes. It is a keyed hash because receivers see
    /// the ids.
    prefix_seed: Option<String>,
}

impl EventMaker {
    /// Creates an event builder for a source system, with plain hashes as event IDs. `hash` masks record keys that contain
    /// resident ID numbers and derives partition keys.
    pub fn new(system: System, hash: KeyedHash) -> Self {
        let source = format!("/systems/{system}");
        Self { system, source, hash, prefix_seed: None }
    }

    /// Creates an event builder for a source system from the hub's cryptographic keys, which determine the HMAC key and whether
    /// event IDs have a prefix.
    pub fn from_keys(system: System, keys: &Keys) -> Self {
        let hash = KeyedHash::new(&keys.hmac);
        let prefix_seed = (keys.ids == IdScheme::Prefixed).then(|| hash.hex(&format!("place\n{system}")));
        Self { prefix_seed, ..Self::new(system, hash) }
    }

    /// Builds the CloudEvent for one record that the mapping script produced from `row`. `bookdate` is the reconciliation day
    /// on which the row was read, as `yyyy-mm-dd`.
    pub fn make(&self, mapped: Mapped, row: &Row, bookdate: &str) -> Event {
        let (contenthash, payload_hash) = self.hashes(&mapped);
        // Use a keyed hash. Receivers see the id, and with a plain hash they could brute-force values that are withheld from
        // them.
        let payload_hash = ContentHash::new(self.hash.hex(payload_hash.as_str()));
        let dataset = mapped.dataset.as_str();
        let masked_key = has_identity_number(&mapped.key).then(|| self.hash.hex(&mapped.key));
        let prefix =
            self.prefix_seed.as_ref().map(|seed| IdPrefix::of_key(&[seed, dataset], masked_key.as_ref().unwrap_or(&mapped.key)));
        let id = EventId::at(prefix.as_ref(), &self.system, dataset, &mapped.key, &payload_hash, mapped.sequence);
        let occurrence = self.occurrence(&id, row, mapped.index);
        let partitionkey = self.partition_key(&mapped);
        let subject = masked_key.unwrap_or(mapped.key);
        Event {
            specversion: SpecVersion::V1,
            id,
            source: self.source.clone(),
            kind: [dataset, ".", mapped.op.as_str()].concat(),
            subject,
            time: mapped.occurred_at,
            dataschema: [dataset, "/v", mapped.version.to_string().as_str()].concat(),
            widens: mapped.version > 1,
            datacontenttype: "application/json".to_owned(),
            division: mapped.division,
            sequence: mapped.sequence,
            partitionkey,
            contenthash,
            occurrence,
            bookdate: bookdate.to_owned(),
            purpose: mapped.purpose,
            authorization: mapped.authorization,
            traceparent: None,
            deliveryid: None,
            subscription: None,
            dueat: None,
            backfill: None,
            uniqueid: false,
            splitids: Vec::new(),
            provenance: None,
            data: Data { record: mapped.record, quality: mapped.quality },
        }
    }

    /// Derives an event's occurrence ID, which identifies one arrival of the event for deduplication and reconciliation. It is
    /// computed from the event `id`, the row's location in the source, and `output`, the record's index among those mapped from
    /// the row.
    pub fn occurrence(&self, id: &EventId, row: &Row, output: usize) -> Occurrence {
        let origin = [row.origin.as_str(), "/", output.to_string().as_str()].concat();
        match self.prefix_seed.as_ref().and_then(|_| IdPrefix::of_row(&row.origin)) {
            Some(prefix) => Occurrence::at(&prefix, id, &origin),
            None => Occurrence::derive(id, &origin),
        }
    }

    /// Returns the hash of the record, and the hash of the operation plus the record. The second makes an upsert and a delete
    /// of the same record two events.
    fn hashes(&self, mapped: &Mapped) -> (ContentHash, ContentHash) {
        let record = bytes_of(&mapped.record);
        let payload = [br#"{"op":""#, mapped.op.as_str().as_bytes(), br#"","record":"#, &record, b"}"].concat();
        (ContentHash::new(hexed(sha256(&record))), ContentHash::new(hexed(sha256(&payload))))
    }

    /// Derives the partition key. The hash is keyed because a plain hash of an ID number can be brute-forced.
    fn partition_key(&self, mapped: &Mapped) -> PartitionKey {
        let hash = match &mapped.partition {
            Some(partition) => self.hash.hex(&["partition\n", partition.as_str()].concat()),
            None => self.hash.hex(&["object", self.system.as_str(), mapped.dataset.as_str(), mapped.key.as_str()].join("\n")),
        };
        PartitionKey::new(&hash[..32])
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use mapping::data::empty_metadata;
    use model::event::{Op, Quality, QualityLevel};

    fn maker() -> EventMaker {
        EventMaker::new(System::from("tekun"), KeyedHash::new(b"test"))
    }

    fn mapped(key: &str) -> Mapped {
        Mapped {
            dataset: "person".into(),
            version: 1,
            op: Op::Upsert,
            key: key.into(),
            division: "220105000000".into(),
            occurred_at: "2017-07-03T09:00:00+08:00".into(),
            sequence: 7,
            partition: None,
            purpose: None,
            authorization: None,
            record: json!({"b": 1, "a": "李明"}),
            quality: vec![Quality { rule: "width".into(), level: QualityLevel::Fix, field: "name".into() }],
            index: 0,
        }
    }

    fn row(origin: &str) -> Row {
        Row {
            object: "RY".into(),
            origin: origin.into(),
            file: "f".into(),
            number: 1,
            data: json!({}).into(),
            meta: empty_metadata(),
        }
    }

    #[test]
    fn event_has_the_expected_attributes() {
        let event = maker().make(mapped("R1"), &row("f#1"), "2017-07-03");
        assert_eq!(
            (event.source.as_str(), event.kind.as_str(), event.subject.as_str()),
            ("/systems/tekun", "person.upsert", "R1")
        );
        assert_eq!((event.dataschema.as_str(), event.sequence, event.division.as_str()), ("person/v1", 7, "220105000000"));
        assert_eq!(event.contenthash, ContentHash::of(&event.data.record));
        assert_eq!(event.op(), Some(Op::Upsert));
        let payload_hash = ContentHash::of(&json!({"op": "upsert", "record": event.data.record}));
        let payload_hash = ContentHash::new(KeyedHash::new(b"test").hex(payload_hash.as_str()));
        assert_eq!(event.id, EventId::derive(&System::from("tekun"), "person", "R1", &payload_hash, 7));
        assert_eq!(event.occurrence, Occurrence::derive(&event.id, "f#1/0"));
    }

    #[test]
    fn repeated_row_has_the_same_id_but_a_new_occurrence() {
        let make = |origin: &str, change: fn(&mut Mapped)| {
            let mut mapped = mapped("R1");
            change(&mut mapped);
            maker().make(mapped, &row(origin), "2017-07-03")
        };
        let first = make("f#1", |_| {});
        assert_eq!(first, make("f#1", |_| {}));
        let again = make("g#9", |_| {});
        assert_eq!((&first.id, &first.contenthash), (&again.id, &again.contenthash));
        assert_ne!(first.occurrence, again.occurrence);
        assert_ne!(first.occurrence, make("f#1", |mapped| mapped.index = 1).occurrence);
        assert_ne!(first.id, make("f#1", |mapped| mapped.op = Op::Delete).id);
        assert_ne!(first.id, make("f#1", |mapped| mapped.sequence = 8).id, "a state that returns is a new event");
        assert_ne!(first.id, make("f#1", |mapped| mapped.record["b"] = json!(2)).id);
        assert_eq!(first.partitionkey, make("f#1", |mapped| mapped.record["b"] = json!(2)).partitionkey);
    }

    #[test]
    fn rows_of_a_file_get_adjacent_ids() {
        let make = |keys: &Keys, number: u64| {
            let row = row(&format!("0123456789abcdef#{number}"));
            EventMaker::from_keys(System::from("tekun"), keys).make(mapped(&format!("R{number}")), &row, "2017-07-03")
        };
        let keys = Keys::dry_run();
        let events: Vec<Event> = (98..102).map(|number| make(&keys, number)).collect();
        for ids in [
            events.iter().map(|event| event.id.as_str().to_owned()).collect::<Vec<_>>(),
            events.iter().map(|event| event.occurrence.as_str().to_owned()).collect(),
            events.iter().map(Event::object_id).collect(),
        ] {
            assert!(ids.is_sorted() && ids.iter().all(|id| id[..8] == ids[0][..8]), "{ids:?}");
        }
        // An existing hub keeps its old id scheme.
        let old = Keys { ids: IdScheme::Hashed, ..keys };
        let maker = EventMaker::new(System::from("tekun"), KeyedHash::new(&old.hmac));
        assert_eq!(make(&old, 98), maker.make(mapped("R98"), &row("0123456789abcdef#98"), "2017-07-03"));
        assert_ne!(make(&old, 98).object_id(), events[0].object_id());
    }

    #[test]
    fn keys_with_id_numbers_are_hashed() {
        for key in [
            "220105198003150042",
            "tk-11010519491231002X-1",
            "110105491231002",
            "２２０１０５１９８００３１５００４２",
            "22010519800315004243",
            "1220105198003150042",
            "P 2201 0519 8003 1500 42",
        ] {
            let event = maker().make(mapped(key), &row("f#1"), "2017-07-03");
            assert_eq!(event.subject, KeyedHash::new(b"test").hex(key), "{key}");
            let mut attributes = serde_json::to_value(&event).unwrap();
            attributes["data"].take();
            assert!(!attributes.to_string().contains("8003") && !attributes.to_string().contains("4912"), "{attributes}");
        }
    }

    #[test]
    fn partition_key_is_a_keyed_hash_of_the_mapped_partition() {
        let with = |partition: Option<&str>, key: &str| {
            let mapped = Mapped { partition: partition.map(str::to_owned), ..mapped(key) };
            maker().make(mapped, &row("f#1"), "2017-07-03").partitionkey
        };
        assert_eq!(with(Some("220105198003150042"), "a"), with(Some("220105198003150042"), "b"));
        assert_ne!(with(None, "a"), with(None, "b"));
        for (partition, hashed) in [(Some("x"), "partition\nx"), (None, "object\ntekun\nperson\na")] {
            assert_eq!(with(partition, "a").as_str(), &KeyedHash::new(b"test").hex(hashed)[..32]);
        }
        let other = EventMaker::new(System::from("tekun"), KeyedHash::new(b"other")).make(mapped("a"), &row("f#1"), "2017-07-03");
        assert_ne!(other.partitionkey, with(None, "a"));
    }
}
