//! A reading that an operator stops while it is under way.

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

/// Two files that have been delivered, and the order to deliver them again.
async fn asked_again(db: Db) -> (Place, AdapterContext) {
    let place = Place::new(db, FILES).await;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(place.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    place.run().await;
    place.delivered();
    place.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
    let shared = place.shared(&CancellationToken::new(), ControlView::default());
    (place, shared)
}

/// Its next batch went out with whatever reading was asked for next, days later.
async fn it_sends_nothing_when_the_next_is_asked_for(db: Db) {
    let (place, shared) = asked_again(db).await;
    let (mut again, folder, store) = (Again::new(place.context()), place.folder(), &place.road.store);
    while order::list(store, None, 1).await.unwrap()[0].sent == 0 {
        assert_eq!(Box::pin(again.step(&folder, &shared)).await.unwrap(), Step::More);
    }
    order::stop(store, "toy", Actor::new("li", &place.road.keys)).await.unwrap();
    place.road.settle().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000003");
    place.ask(Asked::default()).await.unwrap();
    while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
    place.road.settle().await;
    assert_eq!(place.delivered(), "");
}

/// The books took as many records that were lost later for these.
async fn what_it_had_on_the_bus_is_counted(db: Db) {
    let (place, shared) = asked_again(db).await;
    let operator = (place.road.store.clone(), place.road.keys.clone());
    let bus = meddled(Arc::<EmbeddedBus>::clone(&place.road.bus), move |bus, batch| {
        let (store, keys) = operator.clone();
        async move {
            if !batch.is_empty() {
                order::stop(&store, "toy", Actor::new("li", &keys)).await.unwrap();
            }
            bus.publish(batch).await
        }
    });
    let (mut again, folder, shared) = (Again::new(place.context()), place.folder(), AdapterContext { bus, ..shared });
    while matches!(Box::pin(again.step(&folder, &shared)).await, Ok(Step::More)) {}
    place.road.settle().await;
    let sql = "SELECT CAST(SUM(records) AS BIGINT), (SELECT COUNT(*) FROM arrival) FROM handed_over";
    let counted = place.road.store.read(sql, &[]).await.unwrap().remove(0);
    assert_eq!((counted.int(0), counted.int(1)), (9, 9));
}
