//! Inserts test reports directly into the database.

use super::{Store, TOWN};

/// The columns of `disaster_report` that tests vary.
pub(super) struct Stored<'a> {
    pub key: &'a str,
    pub event: &'a str,
    pub place: &'a str,
    pub seq: i64,
    pub kind: &'a str,
    pub occurred_at: i64,
    pub as_of: i64,
    pub submitted_at: i64,
    pub revision: i64,
    pub status: &'a str,
    /// The indicators, as JSON.
    pub stated: &'a str,
}

impl<'a> Stored<'a> {
    /// Builds an event's first report, just entered by [`TOWN`]. Its key is the event number.
    pub fn first(event: &'a str, as_of: i64, stated: &'a str) -> Self {
        let (key, area, kind, status) = (event, TOWN, "INITIAL", "ENTERED");
        Self { key, event, place: area, seq: 1, kind, occurred_at: 0, as_of, submitted_at: as_of, revision: 1, status, stated }
    }

    /// Builds a continuing report of the event `e`, with a submission time of 0.
    pub fn continuing(key: &'a str, seq: i64, as_of: i64, status: &'a str) -> Self {
        Self { key, seq, kind: "CONTINUING", submitted_at: 0, status, ..Self::first("e", as_of, "{}") }
    }

    pub async fn put(self, store: &Store) {
        let sql = "INSERT INTO disaster_report (report_key, event_no, division, report_type, status, indicators, seq, occurred_at, as_of, \
                   submitted_at, revision, hazard, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, '010200', '', 0, 0, 0, 0, 0, '')";
        let texts = [self.key, self.event, self.place, self.kind, self.status, self.stated].map(db::Arg::from);
        let numbers = [self.seq, self.occurred_at, self.as_of, self.submitted_at, self.revision].map(db::Arg::from);
        store.write(sql, &texts.into_iter().chain(numbers).collect::<Vec<_>>()).await.unwrap();
    }
}
