//! An operator pauses a receiver while its lane has a batch in hand.

use std::time::Duration;

use bus::Bus as _;
use control::{ControlView, PauseTarget};
use dispatcher::{linger::Linger, worker::Worker};
use tokio_util::sync::CancellationToken;

use super::{PATIENCE, Road, ends::said};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    a_batch_in_hand_does_not_leave_after_a_pause
}

/// It left when it had gathered, or when the wait for its receiver was over: many minutes after the pause.
async fn a_batch_in_hand_does_not_leave_after_a_pause(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.read(&[said("P000001", 1, "1.00")]).await;
    road.route().await;
    let (orders, watch) = ControlView::of(&road.store).await.unwrap();
    let (cancel, watching) = (CancellationToken::new(), tokio::spawn(watch.run()));
    let worker = Worker { linger: Linger::fixed(Duration::from_secs(600)), orders: orders.clone(), ..road.worker("bank") };
    let (lane, queues) = (tokio::spawn(worker.run(cancel.clone())), road.deliveries());
    eventually(PATIENCE, "it is in hand", async || road.bus.depth(&queues[0]).await.unwrap().unsettled == 1).await;
    control::pause(&road.store, &road.keys.ledger, PauseTarget::Partner, "bank", ("li", "a backup")).await.unwrap();
    eventually(PATIENCE, "the pause is heard", async || orders.is_paused(PauseTarget::Partner, "bank")).await;
    // This ends the gathering, and a lane finishes its batch.
    cancel.cancel();
    lane.await.unwrap();
    watching.abort();
    assert_eq!(road.receiver("bank").log(), "");
    road.deliver().await;
    assert_eq!(road.receiver("bank").log(), "P000001/1", "a lane that knows no pause finds it");
}
