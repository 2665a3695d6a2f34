//! Telling departments and platforms, each by its own queue and under its own agreement.
//!
//! What is to be told is written by [`super::telling`]. It is published later, in order; then books, ledger and
//! its state are one transaction. A death between the two publishes it again under the same delivery id.
//! While a partner has no agreement in force it is held: renewals come late, and no back-fill makes up for a telling.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::json;

use super::{
    Desk, SYSTEM, partners,
    telling::{Said, event},
};
use base::{clock, govern::Outgoing};
use bus::{
    Bus, Confirm, Message,
    send::{self, Ordered, Rounds},
};
use store::{
    Arg, Error, Pages, Row,
    ledger::{
        Entry, Kind,
        chain::Chain,
        told::{self, Told},
    },
};

/// Tellings to one partner in one go.
const PAGE: u16 = 100;
/// The oldest of each partner, so that one whose queue takes nothing holds up nobody else.
const DUE: &str = "SELECT id, partner, body, matter, at FROM (SELECT id, partner, body, matter, at, ROW_NUMBER() OVER (PARTITION BY partner ORDER BY at, id) AS place \
     FROM service_telling WHERE state = 'due') AS due WHERE place <= $1 ORDER BY at, id";
/// The next of one partner.
const BEHIND: &str = "SELECT id, partner, body, matter, at FROM service_telling WHERE state = 'due' AND partner = $1 \
     AND at >= $2 AND (at > $2 OR id > $3) ORDER BY at, id LIMIT $4";

/// One telling on its way.
struct Due {
    id: String,
    partner: String,
    matter: String,
    person: String,
    /// `None`: no agreement allows it any more.
    copy: Option<Outgoing>,
    /// Its partner had no agreement at all when that was asked.
    is_held: bool,
}

/// Publishes the oldest that are due, then notes it. Answers how many there were.
pub(super) async fn tell(bus: &dyn Bus, desk: &Desk) -> Result<usize, Error> {
    let mut pages: BTreeMap<String, Vec<Row>> = BTreeMap::new();
    for row in desk.store.read(DUE, &[i64::from(PAGE).into()]).await? {
        pages.entry(row.text(1)).or_default().push(row);
    }
    if pages.is_empty() {
        return Ok(0);
    }
    let mut due: Vec<Due> = Vec::new();
    for (partner, rows) in pages {
        due.extend(opened(desk, &partner, rows).await?);
    }
    if due.is_empty() {
        return Err(store::sealed::shut());
    }
    let batch = deliveries(bus, &due);
    // What follows an unconfirmed one to the same partner is sent again too, under the same id: it must not come first.
    let left = send::try_once(bus, batch, &[Confirm::Stored]).await;
    let left: BTreeSet<String> = left.into_iter().map(|one| one.message.id).collect();
    due.retain(|one| one.copy.as_ref().is_none_or(|copy| !left.contains(copy.delivery.as_str())));
    if !due.is_empty() {
        mark(desk, &due).await?;
    }
    if !left.is_empty() {
        return Err(Error::Unreachable("the bus has not confirmed all that partners are told".to_owned()));
    }
    Ok(due.len())
}

/// A partner hears of a matter again when the step before is confirmed: a broker may refuse a step and store the next.
fn deliveries(bus: &dyn Bus, due: &[Due]) -> Vec<Ordered> {
    let (mut rounds, mut batch) = (Rounds::on(bus, due.len()), Vec::new());
    for one in due {
        let Some(copy) = &one.copy else { continue };
        let message = Message::delivery(&copy.subscription, &copy.delivery, &copy.event);
        batch.push(rounds.ordered(message, &one.partner, [(&one.partner, &one.matter)]));
    }
    batch
}

/// A page's worth for one partner, from its oldest rows on. One that cannot be opened waits, and behind it what else the partner is to
/// hear of that matter.
async fn opened(desk: &Desk, partner: &str, rows: Vec<Row>) -> Result<Vec<Due>, Error> {
    let (args, mut shut) = ([Arg::from(partner)], BTreeSet::<String>::new());
    let pages = Pages::new(&desk.store, BEHIND, &args, vec![(4, Arg::Int(i64::MIN)), (0, "".into())], i64::from(PAGE));
    let open = |row: Row| {
        if shut.contains(row.str(3)) {
            return Err(store::sealed::shut());
        }
        copy(desk, row.text(0), partner, row.str(2)).inspect_err(|_| shut.extend([row.text(3)]))
    };
    Ok(pages.beginning_with(rows).open(open).await?.0)
}

fn copy(desk: &Desk, id: String, partner: &str, sealed: &str) -> Result<Due, Error> {
    let said = serde_json::from_slice::<Said>(&store::sealed::open(&desk.keys, sealed)?);
    let Ok(said) = said else {
        return Ok(Due {
            id,
            partner: partner.to_owned(),
            matter: String::new(),
            person: String::new(),
            copy: None,
            is_held: false,
        });
    };
    let (event, today) = (event(&id, &said), clock::today());
    let copy = desk.agreements.on_request(partner, &event, today);
    let is_held = copy.is_none() && partners::lapsed(&desk.agreements, today).any(|slug| slug == partner);
    Ok(Due { id, partner: partner.to_owned(), matter: said.matter, person: said.person, copy, is_held })
}

/// What was held for others than those who are still without an agreement is due again. Of one whose file is gone it is void then.
pub(super) async fn release(desk: &Desk) -> Result<(), Error> {
    let lapsed: BTreeSet<&str> = partners::lapsed(&desk.agreements, clock::today()).collect();
    let held = desk.store.read("SELECT DISTINCT partner FROM service_telling WHERE state = 'held'", &[]).await?;
    for partner in held.iter().map(|row| row.str(0)).filter(|partner| !lapsed.contains(partner)) {
        let sql = "UPDATE service_telling SET state = 'due' WHERE state = 'held' AND partner = $1";
        desk.store.write(sql, &[partner.into()]).await?;
    }
    Ok(())
}

const SENT: &str = "UPDATE service_telling SET state = value ->> 1, body = CASE value ->> 1 WHEN 'held' THEN body ELSE '' END \
     FROM {rows} WHERE service_telling.id = value ->> 0 AND COALESCE(state = 'due', FALSE)";

/// State, books and ledger, in one transaction.
async fn mark(desk: &Desk, due: &[Due]) -> Result<(), Error> {
    let mut chain = Chain::open(&desk.store, SYSTEM, Arc::clone(&desk.keys.ledger)).await?;
    let mut tx = desk.store.begin().await?;
    let state = |one: &Due| match one.copy {
        Some(_) => "sent",
        None if one.is_held => "held",
        None => "void",
    };
    let states = Arg::rows(due.iter().map(|one| (&one.id, state(one))));
    if tx.execute(SENT, &[states]).await? != due.len() as u64 {
        return Err(Error::Taken("another process has told it".to_owned()));
    }
    // One by its occurrence, as the books have it.
    let sent: BTreeMap<&str, (&Outgoing, &str)> = due
        .iter()
        .filter_map(|one| one.copy.as_ref().map(|copy| (copy.event.occurrence.as_str(), (copy, one.person.as_str()))))
        .collect();
    let told: Vec<Told<'_>> = sent
        .values()
        .map(|(copy, person)| Told { event: &copy.event, receivers: vec![copy.subscription.as_str()], persons: vec![*person] })
        .collect();
    told::count(&mut tx, &told).await?;
    let entries: Vec<Entry> = sent.values().map(|(copy, person)| entry(copy, person)).collect();
    chain.append(&mut tx, &entries).await?;
    tx.commit().await
}

fn entry(copy: &Outgoing, person: &str) -> Entry {
    let event = &copy.event;
    let body = json!({ "occurrence": event.occurrence, "to": [[copy.subscription, copy.agreement, copy.purpose]], "persons": [person],
        "division": event.division });
    Entry::of(Kind::Received, event, body)
}
