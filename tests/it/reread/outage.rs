//! A source that becomes unavailable during a reread.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use adapter::{
    reread::{job::RereadRequest, run::Rereader},
    run::Poller,
};
use control::ControlView;
use errors::Fault;
use sources::{Batch, Error, Position, Source, UNREACHABLE};
use tokio_util::sync::CancellationToken;

use super::{FILES, Fixture};
use crate::{store::Db, support::eventually};

/// Succeeds once and then fails, and counts its reads.
#[derive(Debug)]
struct FailingSource(Arc<AtomicU32>);

#[async_trait::async_trait]
impl Source for FailingSource {
    async fn read(&mut self, _: &Position, _: usize) -> Result<Batch, Error> {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0 => Ok(Batch::default()),
            _ => Err(Error::Unreachable(Fault::new(UNREACHABLE, "away"))),
        }
    }
}

/// A two-minute outage between polls must not make `serve --once` abandon the reread.
#[tokio::test(flavor = "multi_thread")]
async fn reread_is_not_abandoned_while_its_source_is_unavailable() {
    let fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, FILES).await;
    let (spec, cancel) = (fixture.spec(), CancellationToken::new());
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    // An invalid adapter file keeps the reread from making progress.
    fs::write(fixture.folder().join("adapter.toml"), "[").unwrap();
    let again = Rereader::new(fixture.context());
    again.stall.record(Instant::now().checked_sub(Duration::from_secs(120)));
    let (reads, idle) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicBool::new(false)));
    let source: Box<dyn Source> = Box::new(FailingSource(Arc::clone(&reads)));
    let objects = vec![(spec.objects[0].name.clone(), source)];
    let shared = fixture.shared(&cancel, ControlView::of(&fixture.pipeline.store).await.unwrap().0);
    let poller =
        Poller { objects, spec, shared, interval: Duration::from_secs(3600), idle: Arc::clone(&idle), rereader: Some(again) };
    let running = tokio::spawn(poller.run());
    eventually(Duration::from_secs(30), "the source is tried again", async || reads.load(Ordering::Relaxed) > 2).await;
    assert!(!idle.load(Ordering::Acquire));
    cancel.cancel();
    running.await.unwrap();
}
