//! A reread that an operator stops while it runs.

use std::{fs, sync::Arc};

use adapter::{
    again::{
        order::{self, Asked},
        run::{Again, Step},
    },
    ingest::AdapterContext,
};
use bus::embedded::EmbeddedBus;
use control::ControlView;
use ledger::actor::Actor;
use tokio_util::sync::CancellationToken;

use super::{FILES, MENDED, Place, ROWS, csv};
use crate::{
    store::{Db, on_both},
    support::meddled::meddled,
};

on_both! {
    it_sends_nothing_when_the_next_is_asked_for
    what_it_had_on_the_bus_is_counted
}

/// Delivers two files and requests a reread that delivers them again.
async fn asked_again(db: Db) -> (Place, AdapterContext) {
    let fixture = Place::new(db, FILES).await;
    fixture.program(MENDED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(fixture.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    fixture.run().await;
    fixture.delivered();
    fixture.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
    let shared = fixture.shared(&CancellationToken::new(), ControlView::default());
    (fixture, shared)
}

/// Its prepared batch must not be sent with the next reread.
async fn it_sends_nothing_when_the_next_is_asked_for(db: Db) {
    let (fixture, shared) = asked_again(db).await;
    let (mut again, folder, store) = (Again::new(fixture.context()), fixture.folder(), &fixture.road.store);
    while order::list(store, None, 1).await.unwrap()[0].sent == 0 {
        assert_eq!(Box::pin(again.step(&folder, &shared)).await.unwrap(), Step::More);
    }
    order::stop(store, "toy", Actor::new("li", &fixture.road.keys)).await.unwrap();
    fixture.road.settle().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003");
    fixture.ask(Asked::default()).await.unwrap();
    while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
    fixture.road.settle().await;
    assert_eq!(fixture.delivered(), "");
}

/// Uncounted records would hide later losses in reconciliation.
async fn what_it_had_on_the_bus_is_counted(db: Db) {
    let (fixture, shared) = asked_again(db).await;
    let operator = (fixture.road.store.clone(), fixture.road.keys.clone());
    let bus = meddled(Arc::<EmbeddedBus>::clone(&fixture.road.bus), move |bus, batch| {
        let (store, keys) = operator.clone();
        async move {
            if !batch.is_empty() {
                order::stop(&store, "toy", Actor::new("li", &keys)).await.unwrap();
            }
            bus.publish(batch).await
        }
    });
    let (mut again, folder, shared) = (Again::new(fixture.context()), fixture.folder(), AdapterContext { bus, ..shared });
    while matches!(Box::pin(again.step(&folder, &shared)).await, Ok(Step::More)) {}
    fixture.road.settle().await;
    let sql = "SELECT CAST(SUM(records) AS BIGINT), (SELECT COUNT(*) FROM arrival) FROM handed_over";
    let counted = fixture.road.store.read(sql, &[]).await.unwrap().remove(0);
    assert_eq!((counted.int(0), counted.int(1)), (9, 9));
}
