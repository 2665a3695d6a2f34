//! Finds in the ledger which deliveries nobody answered for, and sends the latest version of their records.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::Hub;
use base::{
    clock,
    envelope::{DeliveryId, Event, Occurrence, Op, PartitionKey, SubscriptionId, without_groups},
    error::{Code, Fault},
};
use bus::{
    Message,
    send::{self, Ordered, Sent},
};
use store::{
    Error, Row, Store,
    dead::{self, Letter, State},
    latest,
    ledger::{
        Entry, Kind, arrival,
        chain::note,
        holders,
        line::{self, Line},
        owed, page,
    },
};

/// A delivery was lost with the queue that held it, and the hub has no copy of the record.
pub const LOST: Code = Code::new(5306);

/// Rows of the ledger that are looked at in one go.
const PAGE: i64 = 1_000;

/// A delivery that is younger may be on its way.
const SETTLED_MS: i64 = 30_000;

/// By so much the time at which the oldest message of a queue came may be wrong.
const UNSURE_MS: i64 = 5_000;

/// Before when a delivery without a receipt is in no queue, whose oldest message came at `head`. A younger one that was taken for lost
/// would hide one that is, and be written off although it arrives.
fn settled(head: Option<i64>, now: i64) -> i64 {
    (now - SETTLED_MS).min(head.map_or(i64::MAX, |head| head - UNSURE_MS))
}

/// A record that went to a receiver and did not get there.
struct Missed {
    to: String,
    delivery: DeliveryId,
    object: String,
    /// What is known of it without a copy.
    stands: Event,
    /// It takes back what its receiver has, whatever the object says now.
    withdraws: bool,
}

/// What is to be done about it.
enum Way {
    Again(Box<Event>),
    /// The receiver gets, or has, a later version.
    Past,
    Lost,
}

/// Dead letters on their way again that no queue has go once more: those for the router, whose queues are empty, and for `quiet` receivers.
pub(super) async fn letters(store: &Store, quiet: &BTreeSet<String>) -> Result<(), Error> {
    let underway = store.read("SELECT DISTINCT stage, subscription FROM dead WHERE state = 'underway'", &[]).await?;
    for row in underway.iter().filter(|row| row.str(0) != "deliver" || quiet.contains(row.str(1))) {
        let mut tx = store.begin().await?;
        let sql = "UPDATE dead SET state = 'replaying' WHERE state = 'underway' AND stage = $1 AND subscription = $2";
        let again = tx.execute(sql, &[row.str(0).into(), row.str(1).into()]).await?;
        if row.str(0) == "deliver" {
            owed::add(&mut tx, &[(row.str(1), -i64::try_from(again).unwrap_or_default())]).await?;
        }
        tx.commit().await?;
    }
    Ok(())
}

/// Looks for so many deliveries of each receiver, the newest first, and takes care of them. `heads` says when the oldest message of
/// each queue came.
pub(super) async fn search(
    hub: &Hub,
    mut missing: BTreeMap<String, i64>,
    heads: &BTreeMap<String, i64>,
    cancel: &CancellationToken,
) -> Result<(), Error> {
    let now = clock::millis();
    let before = |receiver: &str| settled(heads.get(receiver).copied(), now);
    for (receiver, messages) in missing.iter().filter(|(_, messages)| **messages < i64::MAX) {
        tracing::warn!(
            subscription = receiver,
            records = messages,
            "deliveries are in no queue: they are looked for and sent again"
        );
    }
    if let Some(since) = oldest(&hub.store).await? {
        // Lanes and sources write of what they did themselves.
        let sql =
            "SELECT chain, seq FROM ledger_head WHERE chain NOT LIKE 'deliver.%' AND chain NOT LIKE 'adapter.%' ORDER BY chain";
        for chain in hub.store.read(sql, &[]).await? {
            let (chain, mut below, mut pages) = (chain.text(0), chain.int(1) + 1, Vec::new());
            while missing.values().any(|messages| *messages > 0) && !cancel.is_cancelled() {
                let page = page::before(&hub.store, &chain, below, PAGE).await?;
                let Some(last) = page.last() else { break };
                let missed = missed(hub, &page, &missing, before).await?;
                pages.extend((!missed.is_empty()).then(|| (below, missing.clone())));
                missed.iter().filter_map(|one| missing.get_mut(&one.to).map(|left| *left -= 1)).for_each(drop);
                below = last.seq;
                if clock::day_of(last.at) < since {
                    break;
                }
            }
            // They go in the order in which they came.
            for (below, wanted) in pages.into_iter().rev().take_while(|_| !cancel.is_cancelled()) {
                let mut page = page::before(&hub.store, &chain, below, PAGE).await?;
                page.reverse();
                take_care(hub, missed(hub, &page, &wanted, before).await?, cancel).await?;
            }
        }
    }
    if cancel.is_cancelled() {
        return Ok(());
    }
    // What is nowhere was counted wrongly: by a process of an earlier version, or twice.
    missing.retain(|receiver, _| before(receiver) == settled(None, now));
    let mut tx = hub.store.begin().await?;
    let wrong = missing.iter().filter(|(_, messages)| **messages > 0 && **messages < i64::MAX / 2);
    owed::add(&mut tx, &wrong.map(|(receiver, messages)| (receiver.as_str(), -messages)).collect::<Vec<_>>()).await?;
    tx.commit().await
}

/// The first day of the books with a record that is open; none if there is none.
async fn oldest(store: &Store) -> Result<Option<String>, Error> {
    let sql = "SELECT MIN(bookdate) FROM (SELECT bookdate FROM tally WHERE what IN ('open', 'parked') GROUP BY bookdate HAVING SUM(records) > 0) AS days";
    Ok(store.read(sql, &[]).await?.first().and_then(|row| row.optional_text(0)))
}

/// The deliveries on a page of the ledger of which there is neither a receipt nor a dead letter.
async fn missed(
    hub: &Hub,
    page: &[Line],
    missing: &BTreeMap<String, i64>,
    before: impl Fn(&str) -> i64,
) -> Result<Vec<Missed>, Error> {
    let mut missed = Vec::new();
    for line in page.iter().filter(|line| line.is(Kind::Received)) {
        let body = line.said();
        for to in receivers(&body).filter(|to| missing.get(*to).is_some_and(|left| *left > 0) && line.at < before(to)) {
            missed.push(one(line, &body, to));
        }
    }
    if missed.is_empty() {
        return Ok(missed);
    }
    let asked: Value = missed.iter().map(|one| json!([one.delivery, one.stands.id])).collect();
    let sql = "SELECT delivery_id, '' FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) \
               UNION ALL SELECT occurrence, subscription FROM dead WHERE event_id IN (SELECT value ->> 1 FROM {rows}) AND stage = 'deliver'";
    let known = hub.store.read(sql, &[(&asked).into()]).await?;
    let known: BTreeSet<(String, String)> = known.iter().map(|row| (row.text(0), row.text(1))).collect();
    missed.retain(|one| {
        let (delivery, occurrence) = (one.delivery.as_str().to_owned(), one.stands.occurrence.as_str().to_owned());
        !known.contains(&(delivery, String::new())) && !known.contains(&(occurrence, one.to.clone()))
    });
    Ok(missed)
}

/// Gives each its object, and the schema that names it.
async fn name(hub: &Hub, missed: &mut [Missed]) -> Result<(), Error> {
    let mut said = Vec::new();
    for Missed { stands, .. } in &*missed {
        said.push([stands.id.as_str(), stands.system_name(), stands.dataset_name(), stands.subject.as_str()]);
    }
    let schemas = hub.naming(&said).await?;
    for (one, schema) in missed.iter_mut().zip(schemas) {
        one.stands.dataschema = schema;
        one.object = one.stands.object_id();
        one.stands.partitionkey = PartitionKey::new(one.object.as_str());
    }
    Ok(())
}

fn receivers(body: &Value) -> impl Iterator<Item = &str> {
    body["to"].as_array().into_iter().flatten().filter_map(|to| to[0].as_str())
}

fn one(line: &Line, body: &Value, to: &str) -> Missed {
    let text = |name: &str| body[name].as_str().unwrap_or_default();
    let (system, dataset, subject) = (&line.system, &line.dataset, without_groups(text("subject")));
    let occurrence = Occurrence::from(text("occurrence"));
    let delivery = DeliveryId::derive(&occurrence, &SubscriptionId::from(to));
    let event = Event::new(system, line.event_id.as_str().into(), dataset, json!({}));
    let stands = Event {
        subject,
        division: text("division").to_owned(),
        occurrence,
        bookdate: line.bookdate.clone(),
        backfill: body["backfill"].as_str().map(str::to_owned),
        ..event
    };
    let withdraws = body["withdraws"].is_string() || body["withdrawn"][to].is_string();
    Missed { to: to.to_owned(), delivery, object: String::new(), stands, withdraws }
}

/// The last word of an object.
struct Last {
    event: String,
    sequence: i64,
    is_deleted: bool,
}

/// What the hub knows of the objects of missed deliveries.
struct Known {
    last: BTreeMap<String, Last>,
    /// Last words with those to whom they went: a repeat goes to nobody.
    went: BTreeSet<(String, String)>,
    records: BTreeMap<String, Event>,
    /// Whether a withdrawal is the last that went of an object to a receiver.
    gone: BTreeMap<(String, String), bool>,
}

impl Known {
    async fn of(hub: &Hub, missed: &[Missed]) -> Result<Self, Error> {
        let objects: Vec<String> = missed.iter().map(|one| one.object.clone()).collect::<BTreeSet<_>>().into_iter().collect();
        let asked: Value = objects.iter().map(|object| json!([object])).collect();
        let sql = "SELECT object_id, event_id, sequence, said FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
        let last = |row: &Row| {
            let is_deleted = row.text(3).starts_with("delete:");
            (row.text(0), Last { event: row.text(1), sequence: row.int(2), is_deleted })
        };
        let last: BTreeMap<String, Last> = hub.store.read(sql, &[(&asked).into()]).await?.iter().map(last).collect();
        let (events, mut went) = (last.values().map(|last| last.event.clone()).collect(), BTreeSet::new());
        for line in line::stored(&hub.store, &events, line::counts).await?.iter().filter(|line| line.is(Kind::Received)) {
            went.extend(receivers(&line.said()).map(|to| (line.event_id.clone(), to.to_owned())));
        }
        let records = latest::of(&hub.store, &hub.keys, &objects).await?;
        let withdraws = hub.agreements.withdraws() || missed.iter().any(|one| one.withdraws);
        let gone = if withdraws { holders::gone(&hub.store, &objects).await? } else { BTreeMap::new() };
        Ok(Self { last, went, gone, records: records.into_iter().map(|event| (event.object_id(), event)).collect() })
    }

    fn way(&self, one: &Missed) -> Way {
        let Some(last) = self.last.get(&one.object) else { return Way::Lost };
        if last.event != one.stands.id.as_str() && self.went.contains(&(last.event.clone(), one.to.clone())) {
            return Way::Past;
        }
        // A version that was withdrawn since, or a withdrawal of what has come back.
        if self.gone.get(&(one.object.clone(), one.to.clone())).is_some_and(|is_gone| *is_gone != one.withdraws) {
            return Way::Past;
        }
        let stands = one.stands.clone();
        let record = if last.is_deleted || one.withdraws {
            // Its subject says what is gone.
            Some(Event { kind: format!("{}.delete", stands.dataset()), sequence: last.sequence, ..stands.clone() })
        } else {
            self.records.get(&one.object).cloned()
        };
        // The receiver knows the delivery by its occurrence, the books have it on its day.
        let again =
            |record| Event { occurrence: stands.occurrence, bookdate: stands.bookdate, backfill: stands.backfill, ..record };
        record.map_or(Way::Lost, |record| Way::Again(Box::new(again(record))))
    }
}

async fn take_care(hub: &Hub, mut missed: Vec<Missed>, cancel: &CancellationToken) -> Result<(), Error> {
    if missed.is_empty() {
        return Ok(());
    }
    name(hub, &mut missed).await?;
    let known = Known::of(hub, &missed).await?;
    let (mut again, mut past, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    for one in missed {
        match known.way(&one) {
            Way::Again(event) => again.push((one, *event)),
            Way::Past => past.push(one),
            Way::Lost => lost.push(one),
        }
    }
    let (ones, events): (Vec<Missed>, Vec<Event>) = again.into_iter().unzip();
    let deletions = events.iter().filter(|event| event.op() == Some(Op::Delete)).count();
    if deletions > 0 {
        tracing::warn!(records = deletions, "deletions are sent again with their subject and without their key fields");
    }
    let named = hub.router().with_persons(events).await?;
    let (mut messages, mut sent) = (Vec::new(), Vec::<Missed>::new());
    for (one, (event, _)) in ones.into_iter().zip(named) {
        let copies = hub.agreements.outgoing(&event, clock::today());
        match copies.into_iter().find(|copy| copy.subscription.as_str() == one.to) {
            Some(copy) => {
                messages.push(Ordered { message: Message::delivery(&copy.subscription, &copy.delivery, &copy.event), order: 0 });
                sent.push(one);
            }
            None => lost.push(one),
        }
    }
    loop {
        let (limit, left) = match send::publish(hub.bus.as_ref(), messages, cancel).await {
            Sent::All => return write_down(hub, &sent, &past, &lost).await,
            Sent::Stopped => return Ok(()),
            Sent::TooLarge { limit, left } => (limit, left),
        };
        // The router says why when the source is read again.
        let large: BTreeSet<String> = left.iter().filter(|one| !one.fits(limit)).map(|one| one.message.id.clone()).collect();
        lost.extend(sent.extract_if(.., |one| large.contains(one.delivery.as_str())));
        messages = left.into_iter().filter(|one| one.fits(limit)).collect();
    }
}

/// Ledger, books and dead letters, in one transaction. What was sent again is owed as before.
async fn write_down(hub: &Hub, sent: &[Missed], past: &[Missed], lost: &[Missed]) -> Result<(), Error> {
    let mut tx = hub.store.begin().await?;
    let letters: Vec<Letter> =
        past.iter().map(|one| letter(one, State::Discarded)).chain(lost.iter().map(|one| letter(one, State::Parked))).collect();
    let filed = dead::file(&mut tx, &hub.keys, &letters).await?;
    let is_new = |one: &&Missed| filed.ids.contains(&dead::letter_id(&one.stands, "deliver", &one.to));
    let (past, lost): (Vec<&Missed>, Vec<&Missed>) = (past.iter().filter(is_new).collect(), lost.iter().filter(is_new).collect());
    owed::add(&mut tx, &past.iter().chain(&lost).map(|one| (one.to.as_str(), -1)).collect::<Vec<_>>()).await?;
    let changes = past.iter().map(|one| (&one.stands, (-1, 0))).chain(lost.iter().map(|one| (&one.stands, (0, 1))));
    arrival::add(&mut tx, &changes.collect::<Vec<arrival::Change<'_>>>()).await?;
    let overtaken: Value = past.iter().map(|one| json!([one.stands.occurrence])).collect();
    let sql = "UPDATE arrival SET state = 'superseded' WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND open = 0";
    tx.execute(sql, &[(&overtaken).into()]).await?;
    let entry = |kind: Kind, one: &Missed| {
        let body = json!({ "subscription": one.to, "delivery": one.delivery, "occurrence": one.stands.occurrence, "reason": "no queue had it" });
        Entry::of(kind, &one.stands, body)
    };
    let entries = sent.iter().map(|one| entry(Kind::Replayed, one));
    let entries = entries.chain(past.iter().map(|one| entry(Kind::Superseded, one)));
    let entries: Vec<Entry> = entries.chain(lost.iter().map(|one| entry(Kind::Parked, one))).collect();
    note(&hub.keys.ledger, &mut tx, "astray", &entries).await?;
    let mut counts: BTreeMap<&str, [i64; 3]> = BTreeMap::new();
    let all = sent.iter().map(|one| (one, 0)).chain(past.iter().map(|one| (*one, 1))).chain(lost.iter().map(|one| (*one, 2)));
    all.for_each(|(one, column)| counts.entry(&one.to).or_default()[column] += 1);
    let rows: Value = counts.iter().map(|(to, [sent, past, lost])| json!([to, sent, past, lost])).collect();
    let sql = "INSERT INTO astray (subscription, at, sent, past, lost) SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT), \
               CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (subscription) DO UPDATE SET at = excluded.at, sent = astray.sent + excluded.sent, \
               past = astray.past + excluded.past, lost = astray.lost + excluded.lost";
    tx.execute(sql, &[(&rows).into(), clock::millis().into()]).await?;
    tx.commit().await
}

/// Without a body: it cannot go again as it is.
fn letter(one: &Missed, state: State) -> Letter {
    let fault = match state {
        State::Discarded => {
            Fault::new(LOST, "the delivery was lost with its queue; its receiver gets a later version of the record")
        }
        _ => Fault::new(LOST, "the delivery was lost with its queue, and the hub has no copy of the record")
            .hint("read the source again and deliver what it has: `civilhub adapter reread <system> --deliver`"),
    };
    Letter::of_event(&one.stands, "deliver", &one.to, state, vec![fault], &[])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_younger_than_the_head_of_its_queue_is_not_missed() {
        assert_eq!([None, Some(99_000), Some(20_000)].map(|head| settled(head, 100_000)), [70_000, 70_000, 15_000]);
    }

    #[test]
    fn a_withdrawal_goes_again_as_a_deletion_unless_its_record_came_back() {
        let stands = Event::new("tekun", "w1".into(), "person", json!({}));
        let one = Missed { to: "bank".to_owned(), delivery: "d1".into(), object: "o1".to_owned(), stands, withdraws: true };
        let last = Last { event: "e2".to_owned(), sequence: 2, is_deleted: false };
        let last = [("o1".to_owned(), last)].into();
        let mut known = Known { last, went: BTreeSet::new(), records: BTreeMap::new(), gone: BTreeMap::new() };
        let key = ("o1".to_owned(), "bank".to_owned());
        known.gone.insert(key.clone(), true);
        assert!(matches!(known.way(&one), Way::Again(event) if event.op() == Some(Op::Delete)));
        // Its last word is a repeat, which went to nobody.
        known.gone.insert(key.clone(), false);
        assert!(matches!(known.way(&one), Way::Past));
        // The version before it was written off as lost, and the withdrawal waited behind that letter.
        known.gone.insert(key, true);
        assert!(matches!(known.way(&Missed { withdraws: false, ..one }), Way::Past));
    }
}
