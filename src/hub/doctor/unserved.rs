//! Deliveries that wait for a partner whose file is gone: no lane takes them, and the books count them as in flight.

use super::{Category::Partners, Finding};
use base::error::Code;
use store::{Error, Store};

/// Deliveries wait for a partner that the hub does not know.
pub const UNSERVED: Code = Code::new(8287);

pub(super) async fn look(store: &Store, partners: &[String]) -> Result<Vec<Finding>, Error> {
    let sql = "SELECT subscription, CAST(SUM(messages) AS BIGINT) FROM owed GROUP BY subscription HAVING SUM(messages) > 0";
    let rows = store.read(sql, &[]).await?;
    let unknown = rows.iter().filter(|row| !partners.iter().any(|partner| partner == row.str(0)));
    let findings = unknown.map(|row| {
        let message = format!("{} deliveries wait for partner `{}`, which has no file that can be read", row.int(1), row.str(0));
        Finding::warn(Partners, UNSERVED, message, "put its file back; to end a partner, put `valid_to` in the past first")
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use store::ledger::owed;

    use super::*;

    #[tokio::test]
    async fn only_who_is_owed_something_and_has_no_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for changes in [[("bank", 2), ("gone", 3), ("ended", 4)], [("bank", 1), ("gone", -1), ("ended", -4)]] {
            let mut tx = store.begin().await.unwrap();
            owed::add(&mut tx, &changes).await.unwrap();
            tx.commit().await.unwrap();
        }
        let findings = look(&store, &["bank".to_owned()]).await.unwrap();
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.starts_with("2 deliveries wait for partner `gone`"), "{}", findings[0].message);
    }
}
