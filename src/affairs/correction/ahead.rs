//! A receiver may be quicker than the books: it has a delivery before the lane has written the receipt, and perhaps before the router
//! has noted the record. To tell it then that it was delivered nothing would be wrong, and final.

use std::time::{Duration, Instant};

use super::{Books, NOT_NOTED, NOT_RECEIVED, What, book::failed, versions};
use base::{
    clock,
    envelope::{DeliveryId, Occurrence, SubscriptionId, object_of},
    error::Fault,
};
use store::{Arg, Error, Pages};

/// A webhook that disputes before it answers waits for itself: it is told to come again before its own call runs out.
const PATIENCE: Duration = Duration::from_secs(3);
/// Before the router's commit nothing in the store tells of a call to a webhook, or leads from an event to its delivery.
const SECOND_LOOK: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);
/// Milliseconds after which a row of a mailbox without a receipt is one whose receipt has been forgotten.
const LATELY: i64 = 3_600_000;
/// Arrivals that are read at once. One place may have many more: all versions of a record share it, and all keys without digits.
pub(super) const ARRIVALS: i64 = 1_000;

/// What `look` finds when the books have caught up.
pub(super) async fn patiently<T, F: Future<Output = Result<T, Fault>>>(
    books: &Books,
    partner: &str,
    what: &What,
    look: impl Fn() -> F,
) -> Result<T, Fault> {
    wait(books, partner, what).await?;
    match look().await {
        Err(fault) if fault.code == NOT_RECEIVED => tokio::time::sleep(SECOND_LOOK).await,
        found => return found,
    }
    wait(books, partner, what).await?;
    look().await
}

/// Returns once the books have caught up with what a partner names, at once if they are not behind.
async fn wait(books: &Books, partner: &str, what: &What) -> Result<(), Fault> {
    let Some(named) = named(books, partner, what).await.map_err(failed)? else { return Ok(()) };
    if !is_ahead(books, partner, &named).await.map_err(failed)? || is_query(books, &named).await.map_err(failed)? {
        return Ok(());
    }
    let began = Instant::now();
    while is_ahead(books, partner, &named).await.map_err(failed)? {
        if began.elapsed() > PATIENCE {
            return Err(Fault::new(NOT_NOTED, "the delivery is not in the books yet").hint("send the same again in some seconds"));
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// A delivery, and how its occurrence begins. An id that is a hash alone says nothing of that.
struct Named {
    delivery: String,
    begins: Option<String>,
}

async fn named(books: &Books, partner: &str, what: &What) -> Result<Option<Named>, Error> {
    match what {
        What::Delivery(id) => {
            Ok(Some(Named { delivery: id.clone(), begins: DeliveryId::from(id.as_str()).place().map(str::to_owned) }))
        }
        What::Record { event: None, .. } => Ok(None),
        What::Record { source, dataschema, subject, event: Some(event) } => {
            let schema = versions::naming(&books.store, (source, dataschema, subject), Some(event.as_str())).await?;
            let words = versions::of(&books.store, &object_of(event, source, &schema, subject), None).await?;
            let to = words.iter().find(|word| word.event_id == *event).and_then(|word| word.to(partner));
            Ok(to.map(|to| Named { delivery: to.delivery(), begins: Some(to.occurrence.clone()) }))
        }
    }
}

async fn is_ahead(books: &Books, partner: &str, named: &Named) -> Result<bool, Error> {
    let (store, delivery) = (&books.store, named.delivery.as_str());
    let sql = "SELECT at FROM receipt WHERE delivery_id = $1 AND subscription = $2";
    if !store.read(sql, &[delivery.into(), partner.into()]).await?.is_empty() {
        let Some(copy) = versions::copies(books, &[delivery.to_owned()]).await?.remove(delivery) else { return Ok(false) };
        let sql = "SELECT open FROM arrival WHERE occurrence = $1 AND state = 'early'";
        return Ok(!store.read(sql, &[copy.occurrence.as_str().into()]).await?.is_empty());
    }
    let sql = "SELECT at FROM mailbox WHERE delivery_id = $1 AND partner = $2 AND at > $3";
    let args = [delivery.into(), partner.into(), (clock::millis() - LATELY).into()];
    Ok(!store.read(sql, &args).await?.is_empty() || is_open(books, partner, named).await?)
}

/// A query of a verification lies in a mailbox too, and never gets a receipt. It is found by its time, which has an index: it was
/// noted as sent just before it was put there.
async fn is_query(books: &Books, named: &Named) -> Result<bool, Error> {
    let sql = "SELECT query_no FROM verification_query WHERE sent_at > $2 AND delivery_id = $1 LIMIT 1";
    Ok(!books.store.read(sql, &[named.delivery.as_str().into(), (clock::millis() - 2 * LATELY).into()]).await?.is_empty())
}

/// Whether the lane has this delivery still before it or in its hands.
async fn is_open(books: &Books, partner: &str, named: &Named) -> Result<bool, Error> {
    let Some(place) = named.begins.as_deref() else { return Ok(false) };
    let sql = "SELECT occurrence FROM arrival WHERE occurrence > $3 AND occurrence < $1 AND open > 0 \
               AND NOT EXISTS (SELECT 1 FROM dead WHERE dead.occurrence = arrival.occurrence AND dead.subscription = $2) \
               ORDER BY occurrence LIMIT $4";
    let args = [Arg::from(format!("{place}z")), Arg::from(partner)];
    let mut pages = Pages::new(&books.store, sql, &args, vec![(0, Arg::from(place))], ARRIVALS);
    let partner = SubscriptionId::from(partner);
    while let Some(rows) = pages.read().await? {
        if rows.iter().any(|row| DeliveryId::derive(&Occurrence::from(row.str(0)), &partner).as_str() == named.delivery) {
            return Ok(true);
        }
    }
    Ok(false)
}
