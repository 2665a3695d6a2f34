//! A source that goes away while it is read again.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use adapter::{
    again::{order::Asked, run::Again},
    run::Poller,
};
use control::ControlView;
use errors::Fault;
use sources::{Batch, Error, Position, Source, UNREACHABLE};
use tokio_util::sync::CancellationToken;

use super::{FILES, Place};
use crate::{store::Db, support::eventually};

/// Answers once, and counts how often it is asked.
#[derive(Debug)]
struct Leaving(Arc<AtomicU32>);

#[async_trait::async_trait]
impl Source for Leaving {
    async fn read(&mut self, _: &Position, _: usize) -> Result<Batch, Error> {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0 => Ok(Batch::default()),
            _ => Err(Error::Unreachable(Fault::new(UNREACHABLE, "away"))),
        }
    }
}

/// Between two turns, an outage of two minutes made a single run give up its list.
#[tokio::test(flavor = "multi_thread")]
async fn a_reading_is_not_given_up_while_its_source_is_away() {
    let place = Place::new(Db::new(db::Backend::Sqlite).await, FILES).await;
    let (spec, cancel) = (place.spec(), CancellationToken::new());
    place.ask(Asked::default()).await.unwrap();
    // No step of the reading can begin.
    fs::write(place.folder().join("adapter.toml"), "[").unwrap();
    let again = Again::new(place.context());
    again.stall.note(Instant::now().checked_sub(Duration::from_secs(120)));
    let (reads, idle) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicBool::new(false)));
    let source: Box<dyn Source> = Box::new(Leaving(Arc::clone(&reads)));
    let objects = vec![(spec.objects[0].name.clone(), source)];
    let shared = place.shared(&cancel, ControlView::of(&place.road.store).await.unwrap().0);
    let poller = Poller { objects, spec, shared, every: Duration::from_secs(3600), idle: Arc::clone(&idle), again: Some(again) };
    let running = tokio::spawn(poller.run());
    eventually(Duration::from_secs(30), "the source is tried again", async || reads.load(Ordering::Relaxed) > 2).await;
    assert!(!idle.load(Ordering::Acquire));
    cancel.cancel();
    running.await.unwrap();
}
