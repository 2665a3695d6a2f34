//! Finds deliveries and verification queries for a partner whose file was removed. No lane sends them, so reconciliation
//! counts the deliveries as in flight, and reports keep waiting for the queries.

use std::collections::BTreeMap;

use super::{Category::Partners, Finding};
use db::{Error, Store};
use errors::Code;
use ledger::outstanding;

/// Deliveries wait for a partner that the hub does not know.
pub const UNSERVED: Code = Code::new(8287);

pub(super) async fn inspect(store: &Store, partners: &[String]) -> Result<Vec<Finding>, Error> {
    let mut waiting = BTreeMap::new();
    // The released version did not count per receiver. Its last queue sample remains and may predate its last receipts, so
    // use it only while reconciliation has such deliveries.
    let uncounted = outstanding::some_are_uncounted(store).await?;
    for row in store.read("SELECT queue, messages FROM queue_depth WHERE messages > 0", &[]).await?.iter().filter(|_| uncounted) {
        if let Some(partner) = row.str(0).strip_prefix("deliver.") {
            waiting.insert(partner.to_owned(), format!("about {}", row.int(1)));
        }
    }
    let sql = "SELECT subscription, CAST(SUM(messages) AS BIGINT) FROM owed GROUP BY subscription HAVING SUM(messages) > 0";
    waiting.extend(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1).to_string())));
    let findings = waiting.into_iter().filter(|(partner, _)| !partners.contains(partner)).map(|(partner, number)| {
        let message = format!("{number} deliveries wait for partner `{partner}`, which has no valid partner file");
        Finding::warn(Partners, UNSERVED, message, "restore its file. To retire a partner, first set `valid_to` to a past date")
    });
    Ok(findings.collect())
}

/// Warns about open queries to providers that are not in `providers`. Nothing sends them, and their answers are not accepted.
pub(super) async fn queries(store: &Store, providers: &[String]) -> Result<Vec<Finding>, Error> {
    let sql = "SELECT provider, COUNT(*) FROM verification_query WHERE state IN ('CREATED', 'SENT', 'ACKED') \
               GROUP BY provider ORDER BY provider";
    let rows = store.read(sql, &[]).await?;
    let findings = rows.iter().filter(|row| !providers.contains(&row.text(0))).map(|row| {
        let message = format!("{} queries wait for provider `{}`, which no partner file names", row.int(1), row.str(0));
        Finding::warn(
            Partners,
            UNSERVED,
            message,
            "restore its file or its `code`. Otherwise their reports wait until the deadline",
        )
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_only_partners_with_pending_deliveries_and_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for changes in [[("bank", 2), ("gone", 3), ("ended", 4)], [("bank", 1), ("gone", -1), ("ended", -4)]] {
            let mut tx = store.begin().await.unwrap();
            outstanding::add(&mut tx, &changes).await.unwrap();
            tx.commit().await.unwrap();
        }
        // The deliveries to `old` were queued by the released version, so only the queue depth shows them.
        let sql = "INSERT INTO queue_depth (queue, messages, at) \
                   VALUES ('deliver.old', 5, 0), ('deliver.gone', 3, 0), ('deliver.ended', 0, 0), ('deliver.bank', 3, 0), ('records.0', 1, 0)";
        store.write(sql, &[]).await.unwrap();
        // While every open record is counted, that queue depth is merely outdated.
        let open = "INSERT INTO tally (bookdate, system, what, records) VALUES ('2017-07-03', $1, 'open', 5)";
        store.write(open, &["a".into()]).await.unwrap();
        assert_eq!(inspect(&store, &["bank".to_owned()]).await.unwrap().len(), 1);
        store.write(open, &["b".into()]).await.unwrap();
        let findings = inspect(&store, &["bank".to_owned()]).await.unwrap();
        assert_eq!(findings.len(), 2);
        assert!(findings[1].message.starts_with("about 5 deliveries wait for partner `old`"), "{}", findings[1].message);
        assert!(findings[0].message.starts_with("2 deliveries wait for partner `gone`"), "{}", findings[0].message);
    }

    #[tokio::test]
    async fn reports_open_queries_to_a_provider_without_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
                   next_at, attempts, sent_at, answered_at) VALUES ($1, 'HD1', 0, $2, $3, '', '', '', 0, 0, 1, 0, 0)";
        for (number, provider, state) in [("1", "ICBC", "SENT"), ("2", "GONE", "ACKED"), ("3", "GONE", "EXPIRED")] {
            store.write(sql, &[number.into(), provider.into(), state.into()]).await.unwrap();
        }
        let findings = queries(&store, &["ICBC".to_owned()]).await.unwrap();
        let messages: Vec<String> = findings.into_iter().map(|finding| finding.message).collect();
        assert_eq!(messages, ["1 queries wait for provider `GONE`, which no partner file names"]);
    }
}
