//! Finds deliveries and verification queries for a partner whose file was removed. No lane sends them, so reconciliation
//! counts the deliveries as in flight, and reports keep waiting for the queries.

use super::{Category::Partners, Finding};
use db::{Error, Store};
use errors::Code;

/// Deliveries wait for a partner that the hub does not know.
pub const UNSERVED: Code = Code::new(8287);

pub(super) async fn inspect(store: &Store, partners: &[String]) -> Result<Vec<Finding>, Error> {
    let depths = outbox::depths(store).await?;
    let waiting = depths.iter().filter_map(|(queue, number)| Some((queue.strip_prefix("deliver.")?, number)));
    let findings = waiting.filter(|(partner, _)| partners.iter().all(|known| known != partner)).map(|(partner, number)| {
        let message = format!("{number} deliveries wait for partner `{partner}`, which has no valid partner file");
        Finding::warn(Partners, UNSERVED, message, "restore its file. To retire a partner, first set `valid_to` to a past date")
    });
    Ok(findings.collect())
}

/// Warns about open verification queries whose provider code is not in `providers`, the codes of the current partner files.
/// Nothing sends these queries, and their answers are not accepted.
pub(super) async fn queries(store: &Store, providers: &[String]) -> Result<Vec<Finding>, Error> {
    let rows = verification::repository::queries::open_queries_by_provider(store).await?;
    let findings = rows.iter().filter(|(provider, _)| !providers.contains(provider)).map(|(provider, count)| {
        let message = format!("{count} queries wait for provider `{provider}`, which no partner file names");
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
    use bus::{Message, Route};
    use outbox::Outbox;
    use settings::keys::Keys;

    #[tokio::test]
    async fn reports_only_partners_with_pending_deliveries_and_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let message = |partner: &str| Message { route: Route::Deliver(partner.into()), id: "a".to_owned(), body: "{}".into() };
        Outbox::new(store.clone(), Keys::dry_run(), 1).publish(&["bank", "gone", "gone"].map(message)).await.unwrap();
        let findings = inspect(&store, &["bank".to_owned()]).await.unwrap();
        assert_eq!(findings.len(), 1);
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
