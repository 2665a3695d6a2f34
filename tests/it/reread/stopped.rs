//! A reread that an operator stops while it runs.

use std::{fs, sync::Arc};

use adapter::{
    ingest::AdapterContext,
    reread::{
        job::{self, RereadRequest},
        run::{Rereader, Step},
    },
};
use bus::embedded::EmbeddedBus;
use control::ControlView;
use ledger::actor::Actor;
use tokio_util::sync::CancellationToken;

use super::{FILES, FIXED, Fixture, ROWS, csv};
use crate::{
    store::{Db, on_both},
    support::intercept::intercepted,
};

on_both! {
    stopped_reread_sends_nothing_when_the_next_one_starts
    stopped_reread_counts_the_records_it_published
}

/// Delivers two files and requests a reread that delivers them again.
async fn with_pending_reread(db: Db) -> (Fixture, AdapterContext) {
    let fixture = Fixture::new(db, FILES).await;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(fixture.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    fixture.run().await;
    fixture.delivered();
    fixture.request_reread(RereadRequest { deliver: true, ..RereadRequest::default() }).await.unwrap();
    let shared = fixture.shared(&CancellationToken::new(), ControlView::default());
    (fixture, shared)
}

/// Its prepared batch must not be sent with the next reread.
async fn stopped_reread_sends_nothing_when_the_next_one_starts(db: Db) {
    let (fixture, shared) = with_pending_reread(db).await;
    let (mut again, folder, store) = (Rereader::new(fixture.context()), fixture.folder(), &fixture.pipeline.store);
    while job::list(store, None, 1).await.unwrap()[0].sent == 0 {
        assert_eq!(Box::pin(again.step(&folder, &shared)).await.unwrap(), Step::More);
    }
    job::stop(store, "toy", Actor::new("li", &fixture.pipeline.keys)).await.unwrap();
    fixture.pipeline.settle().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003");
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
    fixture.pipeline.settle().await;
    assert_eq!(fixture.delivered(), "");
}

/// Uncounted records would hide later losses in reconciliation.
async fn stopped_reread_counts_the_records_it_published(db: Db) {
    let (fixture, shared) = with_pending_reread(db).await;
    let operator = (fixture.pipeline.store.clone(), fixture.pipeline.keys.clone());
    let bus = intercepted(Arc::<EmbeddedBus>::clone(&fixture.pipeline.bus), move |bus, batch| {
        let (store, keys) = operator.clone();
        async move {
            if !batch.is_empty() {
                job::stop(&store, "toy", Actor::new("li", &keys)).await.unwrap();
            }
            bus.publish(batch).await
        }
    });
    let (mut again, folder, shared) = (Rereader::new(fixture.context()), fixture.folder(), AdapterContext { bus, ..shared });
    while matches!(Box::pin(again.step(&folder, &shared)).await, Ok(Step::More)) {}
    fixture.pipeline.settle().await;
    let sql = "SELECT CAST(SUM(records) AS BIGINT), (SELECT COUNT(*) FROM arrival) FROM handed_over";
    let counted = fixture.pipeline.store.read(sql, &[]).await.unwrap().remove(0);
    assert_eq!((counted.int(0), counted.int(1)), (9, 9));
}
