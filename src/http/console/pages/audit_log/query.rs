//! Queries the audit log by date range and officer, one page at a time.

use super::super::super::{
    access::CHAIN, form::Fields, login_log, table_params::MAX_EXPORT_ROWS, typed_input::normalize_input, viewer::Viewer,
};
use db::Store;
pub(super) use ledger::repository::chains::AuditRow;
use ledger::repository::chains::{AuditQuery, AuditWindow};
use model::{china::date, clock};
use runtime::agreement_audit;

/// Maximum number of rows read per chain. Older rows are reached with the date filter.
const MAX_ROWS_PER_CHAIN: usize = 2_000;

/// The audit log filter: a date range and optionally one officer.
pub(super) struct AuditFilter {
    /// The range of sequence numbers in each chain. The start is exclusive and the end inclusive.
    console: (i64, i64),
    operator: (i64, i64),
    disputes: (i64, i64),
    logins: (i64, i64),
    agreements: (i64, i64),
    /// `LIKE` patterns that match the officer's entries, or empty strings for all officers.
    by: [String; 3],
}

impl AuditFilter {
    pub(super) async fn read(store: &Store, fields: &Fields) -> Result<Self, db::Error> {
        let day = |name: &str| date::cn_date(fields.get(name)).ok();
        let (from, to) = (day("from"), day("to").and_then(time::Date::next_day));
        let range = async |chain: &str| {
            let before = async |day: Option<time::Date>, open: i64| match day {
                Some(day) => last_seq_before(store, chain, clock::midnight(day)).await,
                None => Ok(open),
            };
            Ok::<_, db::Error>((before(from, i64::MIN).await?, before(to, i64::MAX).await?))
        };
        // The parameter is not called `by`, because in URLs that names the sort column.
        let by = patterns(fields.get("officer"));
        Ok(Self {
            console: range(CHAIN).await?,
            operator: range("operator").await?,
            disputes: range(disputes::CHAIN).await?,
            logins: range(login_log::CHAIN).await?,
            agreements: range(agreement_audit::CHAIN).await?,
            by,
        })
    }
}

/// Builds the three SQL `LIKE` patterns that find the account `name` in the JSON of audit log entries: in `by`, at the start of
/// `reason`, or in `who`. The patterns are empty if `name` is empty.
fn patterns(name: &str) -> [String; 3] {
    // No account name contains these characters. Replace them, because removing them could leave an empty name that matches
    // everyone.
    let name = normalize_input(name).replace(['%', '\\', '"'], "?");
    // Names may contain `_`, so escape it: `li_a` must not match `lina`.
    let name = name.replace('!', "!!").replace('_', "!_");
    if name.is_empty() {
        return Default::default();
    }
    [format!("%\"by\":\"{name}\"%"), format!("%\"reason\":\"{name}: %"), format!("%\"who\":\"{name}\"%")]
}

/// Returns the position of the last row that the audit log hash chain `chain` received before `at`, in Unix milliseconds.
async fn last_seq_before(store: &Store, chain: &str, at: i64) -> Result<i64, db::Error> {
    Ok(ledger::page::first_since(store, chain, at).await? - 1)
}

/// Loads the newest audit log rows that match `filter` for one `table`: 0 for data accesses, 1 for decisions, 2 for logins, 3
/// for agreement changes. Returns the requested page and the total count, or all rows without a count if the table is sorted,
/// searched or exported.
pub(super) async fn rows(
    store: &Store,
    viewer: &Viewer,
    filter: &AuditFilter,
    table: usize,
) -> Result<(Vec<AuditRow>, Option<usize>), db::Error> {
    let params = viewer.table_params.of(table);
    let limit = if params.is_export { MAX_EXPORT_ROWS } else { MAX_ROWS_PER_CHAIN };
    let window = |chain, range: (i64, i64)| AuditWindow { chain, after: range.0, up_to: range.1, only_accesses: false };
    let windows = match table {
        // `dispute show --plain` logs its access in the dispute chain.
        0 => vec![window(CHAIN, filter.console), AuditWindow { only_accesses: true, ..window(disputes::CHAIN, filter.disputes) }],
        1 => vec![window(CHAIN, filter.console), window("operator", filter.operator)],
        2 => vec![window(login_log::CHAIN, filter.logins)],
        _ => vec![window(agreement_audit::CHAIN, filter.agreements)],
    };
    let query = AuditQuery {
        windows,
        access_chains: [CHAIN, disputes::CHAIN],
        wants_accesses: table == 0,
        officer_patterns: &filter.by,
        limit,
    };
    let count = query.count(store).await?;
    let needs_all = params.column.is_some() || !params.find.is_empty() || params.is_export;
    let (range, total) = if needs_all { (0..count, None) } else { (params.row_range(count), Some(count)) };
    Ok((query.page(store, range).await?, total))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Kind, actor::operator_entry, chain::append_shared, repository::chains::OFFICER_CONDITION};
    use settings::keys::Keys;

    /// The access that `dispute show --plain` logs must appear in the access table.
    #[tokio::test]
    async fn lists_dispute_access_and_omits_key_rotation_entries() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (old, new) = (Keys::dry_run(), Keys::dry_run().next().unwrap());
        let mut tx = store.begin().await.unwrap();
        for (keys, chain, kind) in [
            (&old, disputes::CHAIN, Kind::Disputed),
            (&old, disputes::CHAIN, Kind::Seen),
            (&old, "operator", Kind::Decided),
            (&new, "operator", Kind::Decided),
        ] {
            append_shared(&keys.ledger, &mut tx, chain, &[operator_entry(kind, "", serde_json::json!({}))]).await.unwrap();
        }
        tx.commit().await.unwrap();
        let viewer = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        let filter = AuditFilter::read(&store, &Fields::parse(b"")).await.unwrap();
        for (table, expected) in [(0, "correction#2"), (1, "operator#3 operator#1")] {
            let (found, _) = rows(&store, &viewer, &filter, table).await.unwrap();
            assert_eq!(found.iter().map(|row| row.proof.as_str()).collect::<Vec<_>>().join(" "), expected);
        }
    }

    #[test]
    fn invalid_name_does_not_match_every_officer() {
        assert!(patterns("").iter().all(String::is_empty));
        assert_eq!(patterns("ｌｉ"), patterns("li"));
        assert_eq!(patterns("王芳")[2], r#"%"who":"王芳"%"#);
        assert_eq!(patterns("%")[0], r#"%"by":"?"%"#);
    }

    #[tokio::test]
    async fn officer_filter_ignores_case_and_matches_no_other_name() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&settings::sqlite::url(&dir.path().join("hub.db"))).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        // As on PostgreSQL.
        tx.execute("PRAGMA case_sensitive_like = ON", &[]).await.unwrap();
        for (name, by, found) in [("Li", "li", 1), ("root", "Root", 1), ("li_a", "li_a", 1), ("li_a", "lina", 0)] {
            let sql = format!(r#"SELECT body FROM (SELECT '{{"by":"{by}"}}' AS body) WHERE {OFFICER_CONDITION}"#);
            let args = patterns(name).map(db::Arg::from);
            assert_eq!(tx.read(&sql, &args).await.unwrap().len(), found, "{name}, {by}");
        }
    }
}
