//! The first start after an upgrade moves waiting messages into the outbox.

use bus::{Bus, Confirm, Queue, Topology};
use runtime::Hub;
use serde_json::json;
use settings::{BusKind, Config};

use super::{bank, messages, numbers};
use crate::support::{broker::Broker, events::source_event, queues::receive, unique};

#[tokio::test(flavor = "multi_thread")]
async fn deliveries_on_rabbitmq_and_unrouted_records_move_to_the_outbox_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::load(None, Some(dir.path())).unwrap();
    let paths = &mut config.paths;
    for (path, name) in [(&mut paths.adapters, "adapters"), (&mut paths.partners, "partners")] {
        *path = dir.path().join(name);
        std::fs::create_dir(&*path).unwrap();
    }
    (config.bus.kind, config.bus.url, config.bus.prefix) = (BusKind::Rabbitmq, Broker::shared().await, unique("upgrade") + ".");
    config.bus.partitions = 1;

    // Leave what version 0.2 would. The bank's partner file is gone, so only the samples of its queue name it.
    let old = Hub::open(config.clone(), None).await.unwrap();
    let bus: &dyn Bus = old.bus.as_ref();
    bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
    assert_eq!(bus.publish(messages(0..1_200)).await, vec![Confirm::Stored; 1_200]);
    old.store.write("INSERT INTO queue_depth (queue, messages, at) VALUES ('deliver.bank', 1200, 1)", &[]).await.unwrap();
    let events = [1, 2].map(|version| source_event("hall", "person", ("k", version), "2017-07-03T09:00:00+08:00", json!({})));
    for event in events.iter().rev() {
        let row = [event.occurrence.as_str().into(), event.sequence.into(), old.keys.seal(&event.to_bytes()).into()];
        old.store.write("INSERT INTO unrouted (occurrence, place, at, sealed) VALUES ($1, $2, 1, $3)", &row).await.unwrap();
    }
    old.store.write("DELETE FROM upgrade_step", &[]).await.unwrap();
    bus.close().await;

    let hub = Hub::open(config, None).await.unwrap();
    assert_eq!(hub.outbox().depth(&bank()).await.unwrap(), 1_200);
    assert_eq!(numbers(&receive(&mut hub.outbox().consume(&bank(), 64), 1_200).await), Vec::from_iter(0..1_200));
    assert!(hub.bus.consume(&bank(), 1).await.is_err(), "the broker's queue is deleted");
    let records = receive(&mut hub.outbox().consume(&Queue::Records(0), 64), 2).await;
    assert_eq!(records.iter().map(|one| one.body.to_vec()).collect::<Vec<_>>(), events.map(|event| event.to_bytes()));
    hub.bus.close().await;
}
