//! Finds records that grant or end assistance but were dead-lettered because no agreement covered them. Settlement and
//! supervision do not know these records. The warning remains after a renewal, because the replay is easily forgotten.

use super::{Category::Agreements, Check, Finding, history::query_database};
use db::{Error, Store};
use errors::Code;
use router::NO_AGREEMENT;
use settings::Config;

/// Error code: records that may change an entitlement are dead-lettered for lack of an agreement.
pub const UNCOVERED: Code = Code::new(8286);

/// Returns the check for records that may change an entitlement but were dead-lettered because no sharing agreement covered
/// them. It is a separate check with its own timeout, so that scanning all parked dead letters cannot make another check time
/// out.
pub(super) fn check(config: &Config) -> Check {
    let url = config.store_url();
    Check::with_database(Agreements, "records without an agreement", async move { query_database(&url, parked).await })
}

async fn parked(store: Store) -> Result<Vec<Finding>, Error> {
    let rows = dead_letters::repository::parked_entitlement_counts(&store, &NO_AGREEMENT.to_string()).await?;
    let findings = rows.iter().map(|(dataset, records)| {
        let message =
            format!("{records} records of `{dataset}` matched no agreement, so settlement and supervision do not have them");
        let hint = format!("add or renew an agreement, then `civilhub dead replay --code {NO_AGREEMENT}`");
        Finding::warn(Agreements, UNCOVERED, message, hint)
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_only_entitlement_records_parked_without_an_agreement() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
                   faults, body, at, note, place) VALUES ($1, $2, 'route', '', '', '', '', '', '', $3, $4, '[]', '', 0, '', 1)";
        for (id, state, dataset, code) in [
            ("a", "parked", "funeral-record", "CH-5303"),
            ("b", "parked", "funeral-record", "CH-5303"),
            ("c", "replayed", "household", "CH-5303"),
            ("d", "parked", "assistance-payment", "CH-5303"),
            // This record may be held behind any other, such as an oversized one.
            ("e", "parked", "assistance-case", "CH-5304"),
        ] {
            store.write(sql, &[id.into(), state.into(), dataset.into(), code.into()]).await.unwrap();
        }
        let findings = parked(store).await.unwrap();
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.starts_with("2 records of `funeral-record`"), "{}", findings[0].message);
    }
}
