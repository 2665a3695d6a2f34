//! Lists and replays a partner's undelivered items: rejected by the partner, dead-lettered for another reason, or waiting to
//! be fetched.

use super::{
    Api, Caller, format_time, page,
    problem::{PARAMETER, Problem},
    wire::{self, Delivery, DeliveryList},
};
use bus::Queue;
use db::{Error, Row};
use dead_letters::{Filter, replay};
use dispatcher::{mailbox::original_delivery_id, webhook::response::REFUSED};
use model::event::{DeliveryId, Occurrence, SubscriptionId};

/// Number of dead letters read per query when searching for a delivery ID.
const SEARCH_PAGE_SIZE: i64 = 10_000;
const SELECT_DEAD_LETTERS: &str =
    "SELECT id, occurrence, at, code, dataset, state FROM dead WHERE stage = 'deliver' AND subscription = $1";

/// Lists one page of the caller's deliveries in `state` (`refused`, `parked` or `waiting`), oldest first.
pub(super) async fn list(api: &Api, caller: &Caller, state: &str, page: &page::Page) -> Result<DeliveryList, Problem> {
    match state {
        "refused" | "parked" => list_dead_letters(api, caller, state, page).await,
        "waiting" => waiting(api, caller, page).await,
        _ => Err(Problem::from(PARAMETER).at("/query/state").detail("refused, parked or waiting")),
    }
}

/// Derives the delivery ID of an occurrence for the calling partner.
fn delivery(caller: &Caller, occurrence: &str) -> String {
    DeliveryId::derive(&Occurrence::from(occurrence), &SubscriptionId::from(caller.partner.as_str())).to_string()
}

async fn list_dead_letters(api: &Api, caller: &Caller, state: &str, page: &page::Page) -> Result<DeliveryList, Problem> {
    let (at, id) = page.after.clone().unwrap_or((i64::MIN, String::new()));
    let operator = if state == "refused" { "=" } else { "<>" };
    let sql = format!(
        "{SELECT_DEAD_LETTERS} AND state IN ('parked', 'replaying', 'underway') AND code {operator} $2 AND (at > $3 OR at = $3 AND id > $4) \
         AND at >= $5 AND at < $6 ORDER BY at, id LIMIT $7"
    );
    let args = [
        caller.partner.as_str().into(),
        REFUSED.to_string().into(),
        at.into(),
        id.into(),
        page.from.unwrap_or(i64::MIN).into(),
        page.to.unwrap_or(i64::MAX).into(),
        (i64::from(page.limit) + 1).into(),
    ];
    let rows = api.hub.store.read(&sql, &args).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.int(2), &last.text(0)));
    Ok(DeliveryList { deliveries: shown.iter().map(|row| dead_letter_body(caller, row)).collect(), next, queued: None })
}

/// Converts a row of [`SELECT_DEAD_LETTERS`] into the delivery shown to the partner.
fn dead_letter_body(caller: &Caller, row: &Row) -> Delivery {
    let state = if row.str(3) == REFUSED.to_string() { "refused" } else { "parked" };
    Delivery {
        id: delivery(caller, row.str(1)),
        state: Some(state.to_owned()),
        since: format_time(row.int(2)),
        code: Some(row.text(3)),
        dataset: Some(Some(row.text(4))),
        resendable: row.str(5) == "parked",
        ..Delivery::default()
    }
}

/// Lists the unacknowledged mailbox entries. Deliveries that are still in the hub's queue are only counted.
async fn waiting(api: &Api, caller: &Caller, page: &page::Page) -> Result<DeliveryList, Problem> {
    let after = page.after.as_ref().map_or(0, |(cursor, _)| *cursor);
    // Start after the acknowledged cursor, because acknowledged rows are kept for a while.
    let sql = "SELECT cursor, delivery_id, at FROM mailbox WHERE partner = $1 AND size > 0 AND cursor > \
               (SELECT CASE WHEN acknowledged > $2 THEN acknowledged ELSE $2 END FROM mailbox_head WHERE partner = $1) \
               AND at >= $3 AND at < $4 ORDER BY cursor LIMIT $5";
    let args = [
        caller.partner.as_str().into(),
        after.into(),
        page.from.unwrap_or(i64::MIN).into(),
        page.to.unwrap_or(i64::MAX).into(),
        (i64::from(page.limit) + 1).into(),
    ];
    let rows = api.hub.store.read(sql, &args).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.int(0), ""));
    let line = |row: &Row| Delivery {
        id: original_delivery_id(row.str(1)).to_owned(),
        state: Some("waiting".to_owned()),
        since: format_time(row.int(2)),
        cursor: Some(row.int(0)),
        resendable: false,
        ..Delivery::default()
    };
    let depth = api.hub.bus.depth(&Queue::Deliver(SubscriptionId::from(caller.slug()))).await.ok();
    let queued = depth.map(|depth| wire::count(depth.ready + depth.unsettled));
    Ok(DeliveryList { deliveries: shown.iter().map(line).collect(), next, queued: Some(queued) })
}

/// Finds the caller's dead letter in `state` that has the delivery ID `id`.
async fn find(api: &Api, caller: &Caller, id: &str, state: &str) -> Result<Option<Row>, Error> {
    let (sql, mut after) =
        (format!("{SELECT_DEAD_LETTERS} AND state = '{state}' AND id > $2 ORDER BY id LIMIT $3"), String::new());
    loop {
        let rows = api.hub.store.read(&sql, &[caller.partner.as_str().into(), after.into(), SEARCH_PAGE_SIZE.into()]).await?;
        let next = rows.last().filter(|_| rows.len() as i64 == SEARCH_PAGE_SIZE).map(|last| last.text(0));
        match (rows.into_iter().find(|row| delivery(caller, row.str(1)) == id), next) {
            (None, Some(next)) => after = next,
            (found, _) => return Ok(found),
        }
    }
}

/// Returns a dead-lettered delivery by ID, in the same form as the listing.
pub(super) async fn show(api: &Api, caller: &Caller, id: &str) -> Result<Option<Delivery>, Error> {
    for state in ["parked", "replaying", "underway"] {
        if let Some(row) = find(api, caller, id, state).await? {
            return Ok(Some(dead_letter_body(caller, &row)));
        }
    }
    Ok(None)
}

/// Requests a replay of a dead-lettered delivery. Returns false if no parked delivery has this ID.
pub(super) async fn replay(api: &Api, caller: &Caller, id: &str) -> Result<bool, Error> {
    let Some(row) = find(api, caller, id, "parked").await? else { return Ok(false) };
    let filter = Filter { id: Some(row.text(0)), subscription: Some(caller.partner.clone()), ..Filter::default() };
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

    /// Returns the next page as CSV lines, or `None` at the end.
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
