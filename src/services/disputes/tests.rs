use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::{
    compare::{DisputedValue, Field, Verdict, compare_version},
    list,
    newer_version::{NewerVersionCheck, check_for_correction},
    open,
    versions::{self, Recipient},
    *,
};
use db::Store;
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    china::workday,
    clock,
    event::{DeliveryId, Event, EventId, IdPrefix, Occurrence, SubscriptionId, cloud_event::placeholder_event, object_of},
};
use outbox::Outbox;
use settings::keys::Keys;

mod false_corrections;
mod withdrawals;

struct Fixture {
    _dir: tempfile::TempDir,
    disputes: DisputeStore,
    agreements: Agreements,
}

const FORMS: [(&str, &str); 5] = [("p", "plain"), ("m", "masked"), ("h", "hashed"), ("c", "coarse"), ("e", "encrypted")];

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let keys = Keys::dry_run();
        for (slug, form) in FORMS {
            let text = format!(
                "slug = \"{slug}\"\nname = \"x\"\n[transport]\nkind = \"mailbox\"\n[[agreement]]\nid = \"a\"\ndataset = \"person\"\n\
                 purpose = \"test\"\nlegal_basis = \"x\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\n\
                 [agreement.fields]\nname = \"{form}\"\n\"source_refs.key\" = \"plain\"\n"
            );
            std::fs::write(dir.path().join(format!("{slug}.toml")), text).unwrap();
        }
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new(keys.derive("govern"))).unwrap();
        Self { disputes: DisputeStore { store, keys, officer: None }, agreements, _dir: dir }
    }

    /// Runs one pass of the worker, and returns the number of closed disputes.
    async fn step(&self) -> usize {
        let outbox = Outbox::new(self.disputes.store.clone(), self.disputes.keys.clone(), 1);
        worker::step(&outbox, &self.disputes, &self.agreements).await.unwrap()
    }

    /// Returns the number of messages in the outbox.
    async fn published(&self) -> u64 {
        outbox::depths(&self.disputes.store).await.unwrap().values().sum()
    }

    /// Records a version that was routed to the partners in `to`. `copies` has the partners that got a copy, each with the name
    /// in it.
    async fn route_version(&self, event: &str, sequence: i64, to: &[&str], copies: &[(&str, &str)]) {
        let store = &self.disputes.store;
        let object = object_of("", "/systems/tekun", "person/v1", "k1");
        let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT object_id, event_id, sequence FROM fence WHERE object_id = $1";
        store.write(sql, &[object.as_str().into()]).await.unwrap();
        store.write("DELETE FROM fence", &[]).await.unwrap();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, $2, 'upsert:x', $3)";
        store.write(sql, &[object.as_str().into(), sequence.into(), event.into()]).await.unwrap();
        let to: Vec<_> = to.iter().map(|slug| json!([slug, "a", "test"])).collect();
        let body = json!({ "occurrence": format!("o-{event}"), "to": to, "persons": ["key-1"] });
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   VALUES ('r', $1, $1, 'received', $2, 'tekun', '', 'person', $3, '')";
        store.write(sql, &[sequence.into(), event.into(), body.to_string().into()]).await.unwrap();
        for (slug, name) in copies {
            let mut copy = placeholder_event(b"");
            (copy.id, copy.sequence, copy.source) = (event.into(), sequence, "/systems/tekun".to_owned());
            (copy.kind, copy.dataschema, copy.subject) = ("person.upsert".to_owned(), "person/v1".to_owned(), "k1".to_owned());
            copy.subscription = Some((*slug).into());
            copy.data.record = json!({ "name": name });
            self.deliver(event, slug, &copy).await;
        }
    }

    async fn deliver(&self, event: &str, slug: &str, copy: &Event) {
        let id = delivery(event, slug);
        let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) VALUES ($1, $2, 'person', 1, $3)";
        let body = self.disputes.keys.seal(&copy.to_bytes());
        self.disputes.store.write(sql, &[id.as_str().into(), slug.into(), body.into()]).await.unwrap();
        let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, $2, 1, 'r')";
        self.disputes.store.write(sql, &[id.into(), slug.into()]).await.unwrap();
    }

    async fn open(&self, slug: &str) -> String {
        let target = DisputeTarget::Delivery(delivery("e1", slug));
        let claim = Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None };
        let disputant = Disputant::Partner(slug.to_owned());
        open::open(&self.disputes, &self.agreements, &disputant, &target, &claim, 10).await.unwrap().id
    }

    async fn verdict(&self, id: &str) -> &'static str {
        let dispute = list::find(&self.disputes.store, id).await.unwrap();
        match check_for_correction(&self.disputes, &self.agreements, &dispute).await.unwrap() {
            NewerVersionCheck::Nothing(_) => "nothing",
            NewerVersionCheck::Changed(_) => "changed",
            NewerVersionCheck::Unchanged(_) => "unchanged",
            NewerVersionCheck::Unknown(_) => "unknown",
            NewerVersionCheck::Pending => "pending",
        }
    }
}

fn delivery(event: &str, slug: &str) -> String {
    let occurrence = Occurrence::from(format!("o-{event}"));
    DeliveryId::derive(&occurrence, &SubscriptionId::from(slug)).as_str().to_owned()
}

#[test]
fn converts_pointers_to_agreement_field_paths() {
    for (pointer, field) in [("/amount", "amount"), ("/members/0/name", "members.name"), ("/a~1b/c", "a/b.c")] {
        assert_eq!(dotted(pointer), field);
    }
}

#[tokio::test]
async fn compares_a_newer_version_in_each_disclosure_form() {
    let (one, other) = ("ab".repeat(32), "cd".repeat(32));
    // The disputing partner, its old and new values, and the expected verdict.
    for (slug, before, after, expected) in [
        ("p", "张伟", "张玮", "changed"),
        ("p", "张伟", "张伟", "unchanged"),
        ("m", "张*", "李*", "changed"),
        ("m", "张*", "张*", "unknown"),
        ("h", &one, &other, "changed"),
        ("h", &one, &one, "unchanged"),
        // Its agreement had another form when the first copy was made.
        ("p", "张*", "张伟", "unknown"),
        ("m", "张伟", "张*", "unknown"),
        ("c", "60-69", "70-79", "unknown"),
        ("e", "AAAA", "BBBB", "unknown"),
    ] {
        let world = Fixture::new().await;
        world.route_version("e1", 1, &[slug], &[(slug, before)]).await;
        let id = world.open(slug).await;
        assert_eq!(world.verdict(&id).await, "nothing");
        world.route_version("e2", 2, &[slug], &[(slug, after)]).await;
        assert_eq!(world.verdict(&id).await, expected, "{slug} {before} {after}");
    }
}

#[tokio::test]
async fn waits_for_and_uses_the_plain_copy_of_any_receiver() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["m", "p"], &[("m", "张*"), ("p", "张伟")]).await;
    let id = world.open("m").await;
    world.route_version("e2", 2, &["m", "p"], &[("m", "张*")]).await;
    assert_eq!(world.verdict(&id).await, "pending");
    let mut copy = placeholder_event(b"");
    copy.data.record = json!({ "name": "张玮" });
    world.deliver("e2", "p", &copy).await;
    assert_eq!(world.verdict(&id).await, "changed");
}

#[tokio::test]
async fn does_not_wait_for_a_discarded_copy() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    world.route_version("e2", 2, &["p"], &[]).await;
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place) \
               VALUES ('l', 'discarded', 'deliver', 'p', 'k', 'e2', 'o-e2', 's', 'd', 'd', '', '[]', '', 0, '', 1)";
    world.disputes.store.write(sql, &[]).await.unwrap();
    assert_eq!(world.verdict(&id).await, "unknown");
}

/// When a member is removed, the next member moves to the disputed index. That must not count as a correction.
#[tokio::test]
async fn another_member_at_the_disputed_index_is_not_a_correction() {
    let world = Fixture::new().await;
    let field = Field { dispute: "d", pointer: "/name/1" };
    let mut disputed = None;
    let lists = [json!(["甲", "乙", "丙"]), json!(["乙", "丙"]), json!(["甲", "丁", "丙"])];
    for ((sequence, names), is_changed) in (1..).zip(lists).zip([false, false, true]) {
        let (event, mut copy) = (format!("e{sequence}"), placeholder_event(b""));
        world.route_version(&event, sequence, &["p"], &[]).await;
        copy.data.record = json!({ "name": names });
        world.deliver(&event, "p", &copy).await;
        let object = object_of("", "/systems/tekun", "person/v1", "k1");
        let version = versions::load_delivered(&world.disputes.store, &object, None).await.unwrap().pop().unwrap();
        if disputed.is_none() {
            disputed =
                Some(super::compare::hash_disputed_value(&world.disputes, &world.agreements, &field, &version).await.unwrap());
        }
        let verdict =
            compare_version(&world.disputes, &world.agreements, &field, disputed.as_ref().unwrap(), &version).await.unwrap();
        assert_eq!(matches!(verdict, Verdict::Changed(_)), is_changed, "{sequence}: {verdict:?}");
    }
}

#[tokio::test]
async fn loads_versions_in_order_and_skips_undelivered_repeats() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    world.route_version("e2", 2, &["p", "m"], &[]).await;
    world.route_version("e3", 3, &[], &[]).await;
    // The source repeats the first version. The repeat has no persons, and must not clear those of the original.
    let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
               VALUES ('r', 4, 4, 'received', 'e1', 'tekun', '', 'person', $1, '')";
    let repeat = json!({ "occurrence": "again", "to": [], "persons": [] });
    world.disputes.store.write(sql, &[repeat.to_string().into()]).await.unwrap();
    let object = object_of("", "/systems/tekun", "person/v1", "k1");
    let versions = versions::load_delivered(&world.disputes.store, &object, None).await.unwrap();
    assert_eq!(versions.iter().map(|word| word.event_id.as_str()).collect::<Vec<_>>(), ["e1", "e2"]);
    assert_eq!(versions[1].to("m").map(Recipient::delivery), Some(delivery("e2", "m")));
    assert_eq!(versions[0].persons, ["key-1"]);
}

#[tokio::test]
async fn reports_an_expired_copy_and_accepts_the_event_instead() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    world.disputes.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    let claim = Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None };
    let dispute = async |disputant: &str, target: DisputeTarget, claim: &Claim| {
        open::open(&world.disputes, &world.agreements, &Disputant::Partner(disputant.to_owned()), &target, claim, 10).await
    };
    let gone = DisputeTarget::Delivery(delivery("e1", "p"));
    assert_eq!(dispute("p", gone.clone(), &claim).await.unwrap_err().code, NO_COPY);
    assert_eq!(dispute("m", gone, &claim).await.unwrap_err().code, NOT_RECEIVED, "the delivery belongs to another partner");
    let expired = dispute("p", DisputeTarget::Delivery(delivery("e0", "p")), &claim).await.unwrap_err();
    assert!(expired.hint.is_some_and(|hint| hint.contains("name the record")), "the receipt of an old delivery has expired");
    let named = DisputeTarget::Record {
        source: "/systems/tekun".to_owned(),
        dataschema: "person/v1".to_owned(),
        subject: "k1".to_owned(),
        event: Some("e1".to_owned()),
    };
    let other = Claim { pointer: "/phone".to_owned(), ..claim.clone() };
    assert_eq!(dispute("p", named.clone(), &other).await.unwrap_err().code, NO_FIELD);
    assert!(dispute("p", named, &claim).await.unwrap().created);
}

#[tokio::test]
async fn the_ledger_proves_a_delivery_whose_receipt_has_expired() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p", "m"], &[]).await;
    let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
               VALUES ('deliver.p', 1, 2, 'delivered', 'e1', 'tekun', '', 'person', $1, '')";
    world.disputes.store.write(sql, &[(&json!({ "delivery": delivery("e1", "p") })).into()]).await.unwrap();
    let (source, dataschema) = ("/systems/tekun".to_owned(), "person/v1".to_owned());
    let named = DisputeTarget::Record { source, dataschema, subject: "k1".to_owned(), event: Some("e1".to_owned()) };
    let claim = Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None };
    let dispute = async |disputant: &str| {
        open::open(&world.disputes, &world.agreements, &Disputant::Partner(disputant.to_owned()), &named, &claim, 10).await
    };
    assert!(dispute("p").await.unwrap().created);
    assert_eq!(dispute("m").await.unwrap_err().code, NOT_RECEIVED, "it was sent but not received");
}

/// The audit entry commits with the step, so a crash cannot lose it and a resubmitted form cannot duplicate it.
#[tokio::test]
async fn audits_each_officer_action_once() {
    let mut world = Fixture::new().await;
    world.disputes.officer = Some("li.wei".to_owned());
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    world.open("p").await;
    for decision in [ruling::Answer::Upheld, ruling::Answer::Upheld, ruling::Answer::Rejected] {
        ruling::answer(&world.disputes, &world.agreements, &id, decision, "li.wei", "x").await.unwrap();
    }
    let rows = world.disputes.store.read("SELECT event_id FROM ledger WHERE chain = 'console'", &[]).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [id.as_str(); 3]);
}

#[tokio::test]
async fn resolves_a_later_schema_version_to_the_stored_object() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let claim = Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None };
    let (source, dataschema) = ("/systems/tekun".to_owned(), "person/v2".to_owned());
    let named = DisputeTarget::Record { source, dataschema, subject: "k1".to_owned(), event: Some("e1".to_owned()) };
    for schema in ["person/v1", "person/v2"] {
        let object = object_of("", "/systems/tekun", schema, "k1");
        world.disputes.store.write("UPDATE fence SET object_id = $1", &[object.as_str().into()]).await.unwrap();
        let opened = open::open(&world.disputes, &world.agreements, &Disputant::Office, &named, &claim, 10).await.unwrap();
        let dispute = list::find(&world.disputes.store, &opened.id).await.unwrap();
        assert_eq!((dispute.object_id, dispute.dataschema.as_str()), (object, schema));
    }
}

/// A partner can get a delivery before the lane writes the receipt, and even before the router commits.
#[tokio::test]
async fn a_dispute_waits_for_a_delivery_that_is_not_recorded_yet() {
    let occurrence = Occurrence::at(&IdPrefix::of_row("file#1").unwrap(), &"e1".into(), "file#1");
    let prefixed_id = DeliveryId::derive(&occurrence, &"p".into()).to_string();
    let arrival =
        "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'tekun', 'd', 'routed', 1, 0)";
    let mailbox = "INSERT INTO mailbox (partner, cursor, delivery_id, at, size, body) VALUES ('p', 1, $1, $2, 1, '')";
    let (world, id) = (Fixture::new().await, delivery("e1", "p"));
    let store = &world.disputes.store;
    // The delivery must be found after a full page of other arrivals with the same prefix.
    let others = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
                  SELECT value ->> 0, 'tekun', 'd', 'routed', 1, 0 FROM {rows}";
    let prefix = IdPrefix::of_row("file#1").unwrap();
    let before = (0..super::repository::ARRIVALS_PAGE).map(|one| format!("{}-0{one}", prefix.as_str()));
    store.write(others, &[db::Arg::rows(before)]).await.unwrap();
    store.write(arrival, &[occurrence.as_str().into()]).await.unwrap();
    store.write(mailbox, &[id.as_str().into(), clock::millis().into()]).await.unwrap();
    let claim = Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None };
    let dispute = async |disputant: &str, id: &str| {
        let (disputant, target) = (Disputant::Partner(disputant.to_owned()), DisputeTarget::Delivery(id.to_owned()));
        open::open(&world.disputes, &world.agreements, &disputant, &target, &claim, 10)
            .await
            .map(|opened| opened.created)
            .map_err(|fault| fault.code)
    };
    assert_eq!(
        [dispute("m", &id).await, dispute("m", &prefixed_id).await],
        [Err(NOT_RECEIVED); 2],
        "the deliveries belong to another partner"
    );
    assert_eq!(tokio::join!(dispute("p", &id), dispute("p", &prefixed_id)), (Err(RECEIPT_PENDING), Err(RECEIPT_PENDING)));
    // A verification query never gets a receipt, so the dispute must not wait for one.
    let query = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, next_at, \
                 attempts, sent_at, answered_at, delivery_id) VALUES ('Q', 'HD1', 0, 'P', 'ACKED', '', '', '', 0, 0, 1, $2, 0, $1)";
    store.write(query, &[id.as_str().into(), clock::millis().into()]).await.unwrap();
    assert_eq!(dispute("p", &id).await, Err(NOT_RECEIVED));
    store.write("DELETE FROM verification_query", &[]).await.unwrap();
    let late = async {
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    };
    assert_eq!(tokio::join!(dispute("p", &id), late).0, Ok(true));
}

#[tokio::test]
async fn retries_the_lookup_of_an_event_that_is_not_recorded_yet() {
    let world = Fixture::new().await;
    let (source, dataschema) = ("/systems/tekun".to_owned(), "person/v1".to_owned());
    let named = DisputeTarget::Record { source, dataschema, subject: "k1".to_owned(), event: Some("e1".to_owned()) };
    let (disputant, claim) =
        (Disputant::Partner("p".to_owned()), Claim { pointer: "/name".to_owned(), problem: "x".to_owned(), proposed: None });
    // Record the version at the end of the first lookup, so that the test does not depend on timing.
    let lookups = AtomicUsize::new(0);
    let lookup = || async {
        let found = versions::load_delivered(&world.disputes.store, &object_of("", "/systems/tekun", "person/v1", "k1"), None)
            .await
            .unwrap();
        if lookups.fetch_add(1, Ordering::Relaxed) == 0 {
            world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
        }
        found.into_iter().find(|version| version.event_id == "e1").ok_or_else(|| errors::Fault::new(NOT_RECEIVED, ""))
    };
    assert!(receipt_wait::after_receipt_recorded(&world.disputes, "p", &named, lookup).await.is_ok());
    assert!(open::open(&world.disputes, &world.agreements, &disputant, &named, &claim, 10).await.unwrap().created);
}

#[tokio::test]
async fn the_value_hash_differs_for_each_dispute() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p", "h"], &[("p", "张伟"), ("h", "张伟")]).await;
    let (one, other) = (world.open("p").await, world.open("h").await);
    let (one, other) =
        (list::find(&world.disputes.store, &one).await.unwrap(), list::find(&world.disputes.store, &other).await.unwrap());
    assert!(one.said.plain.is_some() && one.said.plain != other.said.plain);
    let empty = DisputedValue::default();
    let object = object_of("", "/systems/tekun", "person/v1", "k1");
    let versions = versions::load_delivered(&world.disputes.store, &object, None).await.unwrap();
    let field = Field { dispute: &one.id, pointer: "/name" };
    let verdict = compare_version(&world.disputes, &world.agreements, &field, &empty, &versions[0]).await.unwrap();
    assert_eq!(verdict, Verdict::Unknown, "nothing to compare with");
}

#[tokio::test]
async fn counts_workdays_until_the_deadline() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    let dispute = list::find(&world.disputes.store, &id).await.unwrap();
    assert_eq!(dispute.due_on, clock::iso_date(workday::add_workdays(clock::today(), 10)));
    assert_eq!((dispute.workdays_left(), dispute.is_overdue()), (10, false));
    let late = list::Dispute { due_on: "2017-07-03".to_owned(), ..dispute.clone() };
    assert!(late.is_overdue() && late.workdays_left() < 0);
    assert!(!list::Dispute { state: "closed".to_owned(), ..late }.is_overdue());
}

/// It must not appear under the namesake with whom its person had been merged.
#[tokio::test]
async fn a_withdrawal_follows_the_wrong_record_after_a_split() {
    let world = Fixture::new().await;
    let store = &world.disputes.store;
    world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
    let id = world.open("p").await;
    let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
               VALUES ('s', 'person.split', 'key-1', 'key-2', '', 1, 1)";
    store.write(sql, &[]).await.unwrap();
    store.write("INSERT INTO person_event VALUES ('key-1', 'e1', ''), ('key-2', 'e1', 'mark')", &[]).await.unwrap();
    world.route_version("e2", 2, &["p"], &[("p", "张玮")]).await;
    ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await.unwrap();
    world.step().await;
    let filed = store.read("SELECT person_key, records FROM person_event WHERE event_id <> 'e1'", &[]).await.unwrap();
    assert_eq!(filed.iter().map(|row| (row.str(0), row.str(1))).collect::<Vec<_>>(), [("key-2", "mark")]);
}

#[tokio::test]
async fn does_not_repeat_a_withdrawal_that_the_router_sent() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
    let id = world.open("p").await;
    world.route_version("e2", 2, &["p"], &[("p", "张玮")]).await;
    let sql = "UPDATE ledger SET body = json_set(body, '$.withdrawn.m', 'd1') WHERE event_id = 'e2'";
    world.disputes.store.write("DELETE FROM receipt", &[]).await.unwrap();
    world.disputes.store.write(sql, &[]).await.unwrap();
    ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await.unwrap();
    world.step().await;
    let receiver = list::receivers(&world.disputes.store, &id).await.unwrap().remove(0);
    assert_eq!((receiver.kind.as_str(), receiver.delivery_id.as_str(), world.published().await), ("withdrawal", "d1", 0));
    // Both receipts expired before the answer. The dispute must still close, using the ledger.
    let sql =
        "INSERT INTO ledger VALUES ('d', $1, 3, 'delivered', $2, '', '', '', json_object('delivery', $3, 'receipt', 'r'), '')";
    let gone = EventId::new("e2").withdrawal("o-e2", "m").to_string();
    for (seq, event, id) in [(1_i64, "e2".to_owned(), delivery("e2", "p")), (2, gone, "d1".to_owned())] {
        world.disputes.store.write(sql, &[seq.into(), event.into(), id.into()]).await.unwrap();
    }
    assert_eq!(world.step().await, 1);
}

/// One officer upholds while another rejects. Only the first may succeed.
#[tokio::test]
async fn rejects_the_second_of_two_concurrent_answers() {
    use ruling::Answer::{Rejected, Upheld};
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
    for (slug, first, second) in [("p", Upheld, Rejected), ("m", Rejected, Upheld)] {
        let seen = list::find(&world.disputes.store, &world.open(slug).await).await.unwrap();
        ruling::answer_loaded(&world.disputes, &world.agreements, &seen, first, "li", "x").await.unwrap();
        let late = ruling::answer_loaded(&world.disputes, &world.agreements, &seen, second, "wang", "x").await;
        assert_eq!(late.unwrap_err().code, ANSWERED, "{second:?}");
    }
}
