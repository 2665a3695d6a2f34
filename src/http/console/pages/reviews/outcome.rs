//! Reads the outcome of a review task from the ledger. After a merge the task has the same key on both sides, and only the
//! ledger shows that it concerned two persons.

use serde_json::Value;

use super::super::{
    super::{i18n::Lang, view::Cell},
    decisions::{change_url, review_entry_label},
};
use db::{Error, Store};

/// Returns a cell with the label of `decision` on the identity review task `id`, linked to the resulting merge if any. Searches
/// the audit log entries of `event`, the event that raised the task, and returns `None` if none has that decision.
pub(super) async fn outcome_cell(
    store: &Store,
    lang: Lang,
    id: &str,
    event: &str,
    decision: &str,
) -> Result<Option<Cell>, Error> {
    let decisions = ledger::repository::chains::decision_bodies(store, event).await?;
    let mut bodies = decisions.iter().filter_map(|body| serde_json::from_str::<Value>(body).ok());
    let Some(body) = bodies.find(|body| body["review"] == id && body["decision"] == decision) else { return Ok(None) };
    let label = review_entry_label(lang, decision, &body);
    Ok(Some(match body["change"].as_str() {
        Some(change) if !change.is_empty() => Cell::link(label, change_url(change)),
        _ => Cell::from(label),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After a merge the task has one key on both sides, but must still show the merge and link to it.
    #[tokio::test]
    async fn outcome_of_a_merging_review_links_to_the_merge() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   VALUES ('operator', 1, 1, 'decided', 'e', '', '', '', $1, '')";
        let body = r#"{"decision":"accepted","review":"1","persons":["a","b"],"change":"m"}"#;
        store.write(sql, &[body.into()]).await.unwrap();
        let cell = outcome_cell(&store, Lang::Zh, "1", "e", "accepted").await.unwrap().unwrap();
        assert_eq!((cell.text.as_str(), cell.href.as_str()), ("认定为同一人", "/console/changes/m"));
        for [id, event, decision] in [["2", "e", "accepted"], ["1", "e", ""]] {
            assert!(
                outcome_cell(&store, Lang::Zh, id, event, decision).await.unwrap().is_none(),
                "another task, or a reopened one"
            );
        }
    }
}
