//! An agreement ends between an attempt without a receipt and its retry. The ledger must still show who has, or may have, the
//! record.

use std::sync::Arc;

use bus::Consumer as _;
use ledger::{Kind, line};
use model::agreements::{Agreements, keys::AgreementKeys};
use serde_json::Value;

use super::{TestPipeline, mocks::toy_row, outcome::code};
use crate::{
    store::{Db, on_both},
    support::queues,
};

on_both! {
    delivery_that_arrived_gets_its_receipt_after_the_agreement_ends
    unconfirmed_attempt_to_a_webhook_is_recorded_as_possibly_delivered
}

impl TestPipeline {
    /// Consumes the queued deliveries and settles none, like a lane that ends without a commit. Returns the events in order.
    async fn attempt_without_commit(&self, count: usize) -> Vec<Value> {
        let mut consumer = self.outbox().consume(&self.deliveries()[0], 64);
        let taken = queues::receive(&mut consumer, count).await;
        consumer.close().await;
        taken.iter().map(|one| serde_json::from_slice(&one.body).unwrap()).collect()
    }

    /// The event's receipt in the ledger. Without one, "perhaps" if it may have arrived and "no" otherwise.
    async fn proven(&self, event: &Value) -> String {
        let lines = line::of(&self.store, event["id"].as_str()).await.unwrap();
        let line = lines.iter().find(|line| line.is(Kind::Delivered) || line.is(Kind::Parked)).unwrap().body_json();
        let without = if line["unconfirmed"] == true { "perhaps" } else { "no" };
        line["receipt"].as_str().unwrap_or(without).to_owned()
    }
}

async fn delivery_that_arrived_gets_its_receipt_after_the_agreement_ends(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline
        .read(
            &[(1, "1.00"), (2, "2.00"), (3, "3.00"), (4, "4.00"), (5, "5.00")].map(|(at, amount)| toy_row("P000001", at, amount)),
        )
        .await;
    pipeline.route().await;
    let events = pipeline.attempt_without_commit(5).await;
    for sql in [
        "INSERT INTO lake_batch (batch_id, dataset, app_id, txn_version, state, version, records, at) \
         VALUES (1, 'allowance', 'hub', 1, 'done', 1, 1, 0), (2, 'allowance', 'hub', 2, 'pending', -1, 1, 0)",
        "INSERT INTO partner_file (name, partner, day, seq, state, deliveries, tries, body, at) VALUES ('F1', 'bank', '', 1, 'PUT', 1, 1, '', 0)",
    ] {
        pipeline.store.write(sql, &[]).await.unwrap();
    }
    let notes = [
        "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('bank', 7, $1, 0, '', 0)",
        "INSERT INTO partner_file_item (delivery_id, name, at) VALUES ($1, 'F1', 0)",
        "INSERT INTO lake_delivery (delivery_id, batch_id) VALUES ($1, 1)",
        "INSERT INTO lake_delivery (delivery_id, batch_id) VALUES ($1, 2)",
    ];
    for (sql, event) in notes.into_iter().zip(&events) {
        pipeline.store.write(sql, &[event["deliveryid"].as_str().unwrap().into()]).await.unwrap();
    }
    pipeline.agree_on(&["bank"], "2202").await;
    pipeline.settle().await;
    for (event, proof) in events.iter().zip(["cursor 7", "F1", "delta:hub@1", "perhaps", "no"]) {
        assert_eq!(pipeline.proven(event).await, proof);
    }
    assert_eq!(pipeline.receiver("bank").log(), "", "nothing leaves");
    assert_eq!(pipeline.books().await, "5 received, 3 delivered, 2 parked");
}

async fn unconfirmed_attempt_to_a_webhook_is_recorded_as_possibly_delivered(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00")];
    pipeline.read(&all[..1]).await;
    pipeline.route().await;
    let tried = pipeline.attempt_without_commit(1).await;
    pipeline.read(&all).await;
    pipeline.route().await;
    let partners = pipeline.dir.path().join("partners");
    let file = std::fs::read_to_string(partners.join("bank.toml")).unwrap().replace("[\"22\"]", "[\"2202\"]");
    let called = "endpoint_networks = [\"127.0.0.0/8\"]\n[transport]\nkind = \"mailbox\"";
    std::fs::write(partners.join("bank.toml"), file.replace("[transport]\nkind = \"lake\"", called)).unwrap();
    pipeline.agreements = Arc::new(Agreements::load(&partners, &AgreementKeys::new([1; 32])).unwrap());
    pipeline.settle().await;
    assert_eq!(pipeline.proven(&tried[0]).await, "perhaps");
    // A replay before the agreement is renewed keeps the warning.
    assert!(pipeline.replay(code("CH-5115")).await > 0);
    pipeline.settle().await;
    let dead_letters = pipeline.dead_letters("parked").await;
    let warned = dead_letters.iter().filter(|dead_letter| dead_letter.faults.to_string().contains("CH-6511"));
    assert_eq!((dead_letters.len(), warned.map(|letter| letter.code.as_str()).collect::<Vec<_>>()), (2, vec!["CH-5115"]));
}
