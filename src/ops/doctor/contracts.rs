//! Warns about hospital and pharmacy contracts that expire soon. They end at New Year, when the counties that renew them are
//! on holiday.

use time::Date;

use super::{Category::Partners, Check, Finding, definitions::SOON_DAYS, history::query_database};
use db::{Error, Store};
use errors::Code;
use model::{agreements::partner::Partner, clock};
use settings::{Config, keys::Keys};
use settlement::institution_api::contracts_ending;

/// Error code: hospital or pharmacy contracts expire soon and have no successor.
pub const CONTRACTS_END: Code = Code::new(7231);

/// Maximum number of institutions named in one finding.
const MAX_NAMED: usize = 5;

/// Returns the check for hospital and pharmacy contracts that expire soon, or `None` if no partner uses medical settlement. An
/// unreadable key file is reported by another check.
pub(super) fn check(config: &Config, partners: &[Partner]) -> Option<Check> {
    let (path, url) = (config.key_file(), config.store_url());
    let work = async move {
        let Ok(keys) = Keys::load(&path) else { return Ok(Vec::new()) };
        query_database(&url, |store| async move { ending(&store, &keys, clock::today()).await }).await
    };
    let settles = partners.iter().any(|partner| partner.may("settlement"));
    settles.then(|| Check::with_database(Partners, "the contracts of hospitals and pharmacies", work))
}

async fn ending(store: &Store, keys: &Keys, today: Date) -> Result<Vec<Finding>, Error> {
    let ending = contracts_ending(store, keys, today, usize::try_from(SOON_DAYS).unwrap_or_default()).await?;
    let finding = |(last, codes): (Date, Vec<String>)| {
        let (last, named) = (clock::iso_date(last), codes[..codes.len().min(MAX_NAMED)].join("`, `"));
        let more = if codes.len() > MAX_NAMED { format!(" and {} more", codes.len() - MAX_NAMED) } else { String::new() };
        let message = format!("the contract of `{named}`{more} ends on {last}, and none follows it");
        let hint = "ask the counties to renew them in their system, or patients get no assistance there from the next day";
        Finding::warn(Partners, CONTRACTS_END, message, hint)
    };
    Ok(ending.into_iter().map(finding).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use time::macros::date;

    use super::*;

    fn hospital(from: &str, to: &str) -> Value {
        json!({ "type": "HOSPITAL", "division_code": "220105", "designated": true, "status": "open",
            "contract_from": from, "contract_to": to })
    }

    fn with(mut record: Value, field: &str, value: Value) -> Value {
        record[field] = value;
        record
    }

    #[tokio::test]
    async fn reports_contracts_that_end_within_a_month_without_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let year = || hospital("2027-01-01", "2027-12-31");
        let renewed = |from| with(hospital(from, "2028-12-31"), "earlier_terms", json!([["2027-01-01", "2027-12-31"]]));
        let others = [
            ("A-gap", renewed("2028-01-04")),
            ("renewed", renewed("2028-01-01")),
            ("endless", hospital("2027-01-01", "")),
            ("ended", hospital("2026-01-01", "2026-12-31")),
            ("closed", with(year(), "status", json!("closed"))),
            ("home", with(year(), "type", json!("CARE_HOME"))),
            ("twice", year()),
            ("twice", hospital("2027-01-01", "2028-12-31")),
            ("early", hospital("2027-01-01", "2027-12-15")),
        ];
        let sql = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                   VALUES ($1, 'institution', '', $2, '', '', $3, $4, 0, 0, 0)";
        let all = ["H1", "H2", "H3", "H4", "H5", "H6"].map(|code| (code, year())).into_iter().chain(others);
        for ((code, record), sequence) in all.zip(0_i64..) {
            let args =
                [sequence.to_string().into(), code.into(), sequence.into(), keys.seal(record.to_string().as_bytes()).into()];
            store.write(sql, &args).await.unwrap();
        }
        store.write(sql, &["damaged".into(), "H7".into(), 0_i64.into(), "not sealed".into()]).await.unwrap();
        let messages_on = async |today| -> Vec<String> {
            ending(&store, &keys, today).await.unwrap().into_iter().map(|finding| finding.message).collect()
        };
        let early = "the contract of `early` ends on 2027-12-15, and none follows it";
        let many = "the contract of `A-gap`, `H1`, `H2`, `H3`, `H4` and 2 more ends on 2027-12-31, and none follows it";
        assert_eq!(messages_on(date!(2027 - 12 - 01)).await, [early]);
        assert_eq!(messages_on(date!(2027 - 12 - 02)).await, [early, many]);
        assert_eq!(messages_on(date!(2027 - 12 - 31)).await, [many]);
        assert!(messages_on(date!(2028 - 01 - 01)).await.is_empty());
    }
}
