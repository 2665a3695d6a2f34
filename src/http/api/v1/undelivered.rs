//! Lists and replays a partner's undelivered items: rejected by the partner, dead-lettered for another reason, or waiting to
//! be fetched.

use super::{
    Api, Caller, format_time, page,
    problem::{PARAMETER, Problem},
    wire,
};
use crate::wire::{Delivery, DeliveryList};
use bus::Queue;
use db::Error;
use dead_letters::{
    Filter, State, replay,
    repository::{FailedDelivery, FailedDeliveryPage, failed_deliveries, failed_deliveries_in_state},
};
use dispatcher::{
    mailbox::original_delivery_id,
    repository::mailbox::{UnacknowledgedEntry, list_unacknowledged},
    webhook::response::REFUSED,
};
use model::event::{DeliveryId, Occurrence, SubscriptionId};

/// Number of dead letters read per query when searching for a delivery ID.
const SEARCH_PAGE_SIZE: i64 = 10_000;

/// Lists one page of the calling partner's undelivered items, oldest first. `state` is `refused` (rejected by the partner),
/// `parked` (dead-lettered for another reason) or `waiting` (unacknowledged in its mailbox).
pub(super) async fn list(api: &Api, caller: &Caller, state: &str, page: &page::Page) -> Result<DeliveryList, Problem> {
    match state {
        "refused" | "parked" => list_dead_letters(api, caller, state, page).await,
        "waiting" => waiting(api, caller, page).await,
        _ => Err(Problem::from(PARAMETER).at("/query/state").detail("refused, parked or waiting")),
    }
}

/// Derives the ID of an event's delivery to the calling partner from the event's occurrence ID.
fn delivery(caller: &Caller, occurrence: &str) -> String {
    DeliveryId::derive(&Occurrence::from(occurrence), &SubscriptionId::from(caller.partner.as_str())).to_string()
}

async fn list_dead_letters(api: &Api, caller: &Caller, state: &str, page: &page::Page) -> Result<DeliveryList, Problem> {
    let (at, id) = page.after.clone().unwrap_or((i64::MIN, String::new()));
    let query = FailedDeliveryPage {
        partner: &caller.partner,
        code: &REFUSED.to_string(),
        has_code: state == "refused",
        after_at: at,
        after_id: &id,
        from: page.from.unwrap_or(i64::MIN),
        to: page.to.unwrap_or(i64::MAX),
        limit: page.rows_to_load(),
    };
    let rows = failed_deliveries(&api.hub.store, &query).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.at, &last.id));
    Ok(DeliveryList { deliveries: shown.iter().map(|row| dead_letter_body(caller, row)).collect(), next, queued: None })
}

/// Converts a dead letter into the API's description of a failed delivery to the calling partner. Its state is `refused` if the
/// partner rejected it, and `parked` for any other cause.
fn dead_letter_body(caller: &Caller, row: &FailedDelivery) -> Delivery {
    let state = if row.code == REFUSED.to_string() { "refused" } else { "parked" };
    Delivery {
        id: delivery(caller, &row.occurrence),
        state: Some(state.to_owned()),
        since: format_time(row.at),
        code: Some(row.code.clone()),
        dataset: Some(Some(row.dataset.clone())),
        resendable: row.is_parked,
        ..Delivery::default()
    }
}

/// Lists one page of the calling partner's unacknowledged mailbox entries. Deliveries that are still in the outbox are
/// only counted.
async fn waiting(api: &Api, caller: &Caller, page: &page::Page) -> Result<DeliveryList, Problem> {
    let after = page.after.as_ref().map_or(0, |(cursor, _)| *cursor);
    let (from, to) = (page.from.unwrap_or(i64::MIN), page.to.unwrap_or(i64::MAX));
    let rows = list_unacknowledged(&api.hub.store, &caller.partner, after, from, to, page.rows_to_load()).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.cursor, ""));
    let line = |row: &UnacknowledgedEntry| Delivery {
        id: original_delivery_id(&row.delivery_id).to_owned(),
        state: Some("waiting".to_owned()),
        since: format_time(row.at),
        cursor: Some(row.cursor),
        resendable: false,
        ..Delivery::default()
    };
    let depth = api.hub.outbox().depth(&Queue::Deliver(SubscriptionId::from(caller.slug()))).await.ok();
    let queued = depth.map(wire::count);
    Ok(DeliveryList { deliveries: shown.iter().map(line).collect(), next, queued: Some(queued) })
}

/// Finds the caller's dead letter in `state` that has the delivery ID `id`.
async fn find(api: &Api, caller: &Caller, id: &str, state: State) -> Result<Option<FailedDelivery>, Error> {
    let mut after = String::new();
    loop {
        let rows = failed_deliveries_in_state(&api.hub.store, &caller.partner, state, &after, SEARCH_PAGE_SIZE).await?;
        let next = rows.last().filter(|_| rows.len() as i64 == SEARCH_PAGE_SIZE).map(|last| last.id.clone());
        match (rows.into_iter().find(|row| delivery(caller, &row.occurrence) == id), next) {
            (None, Some(next)) => after = next,
            (found, _) => return Ok(found),
        }
    }
}

/// Returns the calling partner's dead-lettered delivery with this delivery ID, or `None` if no such delivery is parked or being
/// replayed.
pub(super) async fn show(api: &Api, caller: &Caller, id: &str) -> Result<Option<Delivery>, Error> {
    for state in [State::Parked, State::Replaying, State::Underway] {
        if let Some(row) = find(api, caller, id, state).await? {
            return Ok(Some(dead_letter_body(caller, &row)));
        }
    }
    Ok(None)
}

/// Requests a replay of the calling partner's dead-lettered delivery with this delivery ID. Returns false if no parked delivery
/// has this ID.
pub(super) async fn replay(api: &Api, caller: &Caller, id: &str) -> Result<bool, Error> {
    let Some(row) = find(api, caller, id, State::Parked).await? else { return Ok(false) };
    let filter = Filter { id: Some(row.id), subscription: Some(caller.partner.clone()), ..Filter::default() };
    let key = std::sync::Arc::clone(&api.hub.keys.ledger);
    let dead_letters = replay::replayable(&api.hub.store, &filter).await?;
    let reason = format!("{}: asked for by the partner", super::keys::signed_by(caller));
    Ok(replay::request(&api.hub.store, key, &dead_letters, &reason).await? > 0)
}

/// Paged reader for the second CSV table of a daily bill, which lists undelivered items: delivery ID, since, state and code.
pub(super) struct UndeliveredCsv {
    caller: Caller,
    /// The delivery states that have not been read completely yet.
    states: &'static [&'static str],
    page: page::Page,
    head: &'static str,
}

impl UndeliveredCsv {
    pub(super) fn new(partner: &str, from: i64, to: i64) -> Self {
        Self {
            caller: Caller { partner: partner.to_owned(), serial: 0 },
            states: &["refused", "parked", "waiting"],
            page: page::Page { limit: page::MAX_LIMIT, after: None, from: Some(from), to: Some(to) },
            head: "\ndelivery_id,since,state,code\n",
        }
    }

    /// Returns the next page of the partner's undelivered items as CSV lines, with the header before the first page. Returns
    /// `None` at the end.
    pub(super) async fn read(&mut self, api: &Api) -> Result<Option<String>, Problem> {
        let Some((state, later)) = self.states.split_first() else { return Ok(None) };
        let found = list(api, &self.caller, state, &self.page).await?;
        let mut text = std::mem::take(&mut self.head).to_owned();
        for Delivery { id, since, code, .. } in found.deliveries {
            text.push_str(&format!("{id},{},{state},{}\n", since.unwrap_or_default(), code.unwrap_or_default()));
        }
        self.page.after = found.next.as_deref().map(page::decode_cursor).transpose()?;
        if self.page.after.is_none() {
            self.states = later;
        }
        Ok(Some(text))
    }
}
