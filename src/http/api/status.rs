//! The hub's status without a login: reconciliation totals, queue depths and dead letter counts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{
    Json, Router,
    extract::State,
    response::{IntoResponse, Response},
    routing::get,
};
use serde::Serialize;

use super::{
    query_cache::QueryCache,
    v1::problem::{Problem, UNAVAILABLE},
};
use db::Error;
use ledger::books::{self, BalanceRow, DAYS};
use runtime::{Hub, depths};

/// The data shown on the status page and returned by `/v1/status`.
#[derive(Serialize)]
pub struct Status {
    pub books: Vec<BalanceRow>,
    pub queues: BTreeMap<String, u64>,
    /// Dead letter counts as (code, stage, state, count).
    pub dead: Vec<(String, String, String, i64)>,
}

impl Status {
    /// Selects the reconciliation rows for the status page: the last `DAYS` days that have data, plus earlier rows with parked,
    /// in-flight or missing records.
    pub fn notable_rows(&self) -> Vec<&BalanceRow> {
        let days: BTreeSet<&str> = self.books.iter().map(|line| line.date.as_str()).collect();
        let first = days.into_iter().nth_back(DAYS - 1).unwrap_or_default();
        self.books
            .iter()
            .filter(|line| line.date.as_str() >= first || [line.parked, line.in_flight, line.gap] != [0; 3])
            .collect()
    }
}

/// The range of reconciliation rows to load. The status page loads only recent days, because it refreshes itself and a year has
/// ten thousand rows.
#[derive(Clone, Copy)]
pub enum DayRange {
    Last,
    All,
}

/// Loads the status, and shares one result among concurrent requests.
pub struct StatusSource {
    hub: Arc<Hub>,
    days: DayRange,
    last: QueryCache<Status>,
}

impl StatusSource {
    pub fn new(hub: Arc<Hub>, days: DayRange) -> Self {
        Self { hub, days, last: QueryCache::default() }
    }

    /// Returns the status, or `None` if the database is unavailable.
    pub async fn status(&self) -> Option<Arc<Status>> {
        self.last.get(Box::pin(async { load_status(&self.hub, self.days).await.ok() })).await
    }
}

/// Returns the route of `/v1/status`.
pub fn routes(hub: Arc<Hub>) -> Router {
    Router::new().route("/v1/status", get(json).with_state(Arc::new(StatusSource::new(hub, DayRange::All))))
}

async fn load_status(hub: &Hub, days: DayRange) -> Result<Status, Error> {
    let waiting = books::waiting(&hub.store).await?;
    let totals = dead_letters::repository::totals_by_state(&hub.store).await?;
    let dead = totals.into_iter().map(|total| (total.code, total.stage, total.state, total.records)).collect();
    let books = match days {
        DayRange::Last => hub.recent.last(&hub.store, waiting).await?,
        DayRange::All => books::books(&hub.store, None, waiting).await?,
    };
    Ok(Status { books, queues: depths(hub).await, dead })
}

/// Handles `GET /v1/status`: returns the status as JSON.
async fn json(State(source): State<Arc<StatusSource>>) -> Response {
    match source.status().await {
        Some(status) => Json(&*status).into_response(),
        None => Problem::from(UNAVAILABLE).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_shows_recent_days_and_unsettled_rows() {
        let mut books = vec![BalanceRow::default(); 12];
        for (line, day) in books.iter_mut().zip(10..) {
            line.date = format!("2017-07-{day}");
        }
        books[0].gap = -1;
        books[2].in_flight = 1;
        books[3].parked = 1;
        let status = Status { books, queues: BTreeMap::new(), dead: Vec::new() };
        let shown = status.notable_rows();
        let missing: Vec<u8> = (10..22).filter(|day| shown.iter().all(|line| line.date != format!("2017-07-{day}"))).collect();
        assert_eq!(missing, [11, 14]);
    }
}
