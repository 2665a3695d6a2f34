//! An operator pauses a receiver while its lane holds a batch.

use std::time::Duration;

use control::{ControlView, PauseTarget};
use dispatcher::{linger::Linger, worker::Worker};
use tokio_util::sync::CancellationToken;

use super::{TIMEOUT, TestPipeline, mocks::toy_row};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    held_batch_is_not_sent_after_a_pause
}

/// The batch could otherwise be sent minutes after the pause, when its linger or backoff ends.
async fn held_batch_is_not_sent_after_a_pause(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.read(&[toy_row("P000001", 1, "1.00")]).await;
    pipeline.route().await;
    let (view, watch) = ControlView::of(&pipeline.store).await.unwrap();
    let (cancel, watching) = (CancellationToken::new(), tokio::spawn(watch.run()));
    let worker = Worker { linger: Linger::fixed(Duration::from_secs(600)), control: view.clone(), ..pipeline.worker("bank") };
    let lane = tokio::spawn(worker.run(cancel.clone()));
    let is_consuming = async || !pipeline.store.read("SELECT queue FROM outbox_consumer", &[]).await.unwrap().is_empty();
    eventually(TIMEOUT, "the lane holds the delivery", is_consuming).await;
    control::pause(&pipeline.store, &pipeline.keys.ledger, PauseTarget::Partner, "bank", ("li", "a backup")).await.unwrap();
    eventually(TIMEOUT, "the lane sees the pause", async || view.is_paused(PauseTarget::Partner, "bank")).await;
    // Cancelling ends the linger, after which a lane would normally send its batch.
    cancel.cancel();
    lane.await.unwrap();
    watching.abort();
    assert_eq!(pipeline.receiver("bank").log(), "");
    pipeline.deliver().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1", "a lane that knows no pause finds it");
}
