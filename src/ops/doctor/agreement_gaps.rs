//! Finds periods in which a partner had no agreement for a dataset. Changes from such a period were never sent to it and left
//! no dead letter, so nothing looks wrong after the renewal.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Category::Agreements, Check, Finding, definitions::AGREEMENT_EXPIRED, history::query_database};
use db::{Error, Store};
use ledger::repository::chains::{self, AgreementEntry};
use model::{
    agreements::{agreement::DisclosureMode, partner::Partner},
    clock,
};
use runtime::agreement_audit::{CHAIN, REMOVED};
use settings::Config;

/// How long a gap is reported, in milliseconds. It may have been repaired in a way that the check cannot see.
const REPORT_FOR_MS: i64 = 90 * clock::DAY_MS;
/// Tolerance in milliseconds, because the ledger entries of one edit may have different timestamps.
const EDIT_TOLERANCE_MS: i64 = 1_000;
/// Tolerance in milliseconds for a backfill requested right after the edit. Such a request is older than the renewal's ledger
/// entry and waits for it.
const BACKFILL_TOLERANCE_MS: i64 = 60_000;

/// A period in which an agreement was in force, as (start, end, agreement ID). The times are Unix milliseconds.
type Span = (i64, i64, String);

pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let slugs: Vec<String> = partners.iter().map(|partner| partner.slug.clone()).collect();
    let url = config.store_url();
    Check::with_database(Agreements, "gaps between agreements", async move {
        query_database(&url, move |store| inspect(store, slugs, clock::millis())).await
    })
}

async fn inspect(store: Store, slugs: Vec<String>, now: i64) -> Result<Vec<Finding>, Error> {
    let all = spans(&chains::agreement_entries(&store, CHAIN).await?);
    let mut findings = Vec::new();
    for ((partner, dataset), periods) in all {
        let Some((from, to, id)) = last_gap(periods, now) else { continue };
        if to < now - REPORT_FOR_MS || !slugs.contains(&partner) {
            continue;
        }
        if !backfill::repository::has_completed(&store, &partner, &id, to, to - BACKFILL_TOLERANCE_MS).await? {
            // Show exact times: a briefly missing file also leaves a gap, and only the operator knows whether records arrived
            // during it.
            let (from, to) = (clock::rfc3339_of(from), clock::rfc3339_of(to));
            let message = format!("`{partner}` had no agreement for `{dataset}` from {from} to {to}: it may have missed changes");
            let hint = format!(
                "no action is needed if no such records were routed in that period. Otherwise wait until the partner's \
                 backlog is delivered, then run `civilhub partner backfill {partner}`. The manual explains when the \
                 partner may drop records that are not resent (agreements, \"Back-fill\")"
            );
            findings.push(Finding::warn(Agreements, AGREEMENT_EXPIRED, message, hint));
        }
    }
    Ok(findings)
}

/// Returns the periods in which each partner had an agreement that pushes a dataset, keyed by (partner, dataset). Each period
/// is (start, end, agreement ID), in Unix milliseconds.
///
/// It is the agreement's validity, limited to the time between its audit ledger entry in `rows` and its next entry.
fn spans(rows: &[AgreementEntry]) -> BTreeMap<(String, String), Vec<Span>> {
    let mut all: BTreeMap<(String, String), Vec<Span>> = BTreeMap::new();
    let mut next: BTreeMap<(String, String), i64> = BTreeMap::new();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for row in rows.iter().rev() {
        let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
        let (partner, id, terms) = (text(&body["partner"]), text(&body["agreement"]), &body["terms"]);
        let replaced = next.insert((partner.clone(), id.clone()), row.at).unwrap_or(i64::MAX);
        let day = |name: &str| terms[name].as_str().and_then(clock::beginning_of);
        let (Some(first), Some(last)) = (day("valid_from"), day("valid_to")) else { continue };
        let (from, to) = (first.max(row.at), replaced.min(last + clock::DAY_MS));
        if from < to && body["change"] != REMOVED && terms["when"] == DisclosureMode::Recorded.as_str() {
            all.entry((partner, text(&terms["dataset"]))).or_default().push((from, to, id));
        }
    }
    all
}

/// Returns the latest gap between the `periods` in which agreements were in force, as (start, end, ID of the agreement that
/// closed the gap). Gaps within `EDIT_TOLERANCE_MS` are ignored. Returns `None` if there is no gap, or no agreement is in force
/// at `now`.
fn last_gap(mut periods: Vec<Span>, now: i64) -> Option<Span> {
    periods.retain(|span| span.0 <= now);
    periods.sort();
    let (mut until, mut gap) = (periods.first()?.1, None);
    for (from, to, id) in periods {
        if from > until + EDIT_TOLERANCE_MS {
            gap = Some((until, from, id));
        }
        until = until.max(to);
    }
    gap.filter(|_| until > now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// After a late renewal, the partner may keep entitlements that ended during the gap.
    #[tokio::test]
    async fn a_late_renewal_is_reported_until_a_backfill_is_done() {
        let at = |day: &str| clock::beginning_of(day).unwrap();
        for (recorded, id, valid_from, filled, expected) in [
            ("2018-01-10", "a", "2017-01-01", "2018-01-09", 1),
            ("2018-01-10", "a", "2017-01-01", "2018-01-10", 0),
            ("2018-01-10", "a", "2017-01-01", "2018-01-11", 0),
            ("2017-12-20", "a", "2017-01-01", "2017-07-01", 0),
            ("2017-12-20", "b", "2018-01-01", "2017-07-01", 0),
            ("2017-12-20", "b", "2018-01-10", "2017-07-01", 1),
            ("2017-12-20", "b", "2018-03-01", "2017-07-01", 0),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let store = Store::scratch(dir.path()).await.unwrap();
            let sql = "INSERT INTO ledger VALUES ('agreements', $1, $1, 'agreed', '', '', '', '', $2, '')";
            for (day, id, from, to) in [("2017-06-01", "a", "2017-01-01", "2017-12-31"), (recorded, id, valid_from, "2018-12-31")]
            {
                let terms = json!({ "dataset": "person", "when": "recorded", "valid_from": from, "valid_to": to });
                let body = json!({ "change": "added", "partner": "bank", "agreement": id, "terms": terms });
                store.write(sql, &[at(day).into(), body.to_string().into()]).await.unwrap();
            }
            let sql = "INSERT INTO backfill VALUES ('x', 'bank', '', '', 'done', 0, 0, 0, 0, 0, $1, $2)";
            store.write(sql, &[(at(filled) - 2_000).into(), (at(filled) + 2_000).into()]).await.unwrap();
            let findings = inspect(store, vec!["bank".to_owned()], at("2018-01-20")).await.unwrap();
            assert_eq!(findings.len(), expected, "{recorded} {id} {valid_from} {filled}");
            assert!(findings.iter().all(|finding| finding.message.contains("from 2018-01-01T00:00:00+08:00 to 2018-01-10T")));
        }
    }
}
