//! The list of household asset verifications, with the number of answered and overdue queries for each.

pub(super) mod detail;
mod report;

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, response::Response};

use super::super::{
    Console,
    i18n::Lang,
    view::{Cell, Health, Page, division_name, format_timestamp, show},
    viewer::Viewer,
};
use db::{Error, Store};
use model::{china::text::mask, clock};
use verification::{
    Subject,
    repository::requests::{ListedRequest, count_in_division, list_with_query_counts, query_progress},
};

/// Maximum number of rows that are searched and sorted.
const MAX_ROWS: usize = 2_000;

/// The combined status of one provider's queries for a request.
#[derive(Debug, Clone, Default)]
struct ProviderStatus {
    all: i64,
    answered: i64,
    waiting: i64,
    /// Number of waiting queries that the hub has tried to send.
    tried: i64,
    /// Number of unanswered queries that are still in the provider's mailbox.
    unfetched: i64,
    /// Whether the queries are in a mailbox that the provider has no credentials for.
    lacks_access: bool,
    /// Number of queries whose deadline passed without an answer.
    expired: i64,
    due_at: i64,
    fault: String,
}

impl ProviderStatus {
    fn is_late(&self) -> bool {
        self.expired > 0 || self.waiting > 0 && self.due_at < clock::millis()
    }

    fn cell(&self, lang: Lang) -> Cell {
        let (health, text) = match self {
            Self { all: 0, .. } => (Health::Idle, lang.t("未查询", "not queried")),
            Self { lacks_access: true, .. } => (Health::NotConnected, lang.t("尚未接入", "not connected yet")),
            Self { tried: 1.., due_at, .. } if *due_at < clock::millis() => (Health::Bad, lang.t("已逾期", "late")),
            Self { waiting: 1.., due_at, .. } if *due_at < clock::millis() => (Health::Bad, lang.t("未发出", "not sent")),
            Self { waiting: 1.., tried: 0, .. } => (Health::Warn, lang.t("未发出", "not sent")),
            Self { waiting: 1.., .. } => (Health::Warn, lang.t("等待答复", "waits")),
            Self { expired: 1.., fault, .. } if fault.is_empty() => (Health::Bad, lang.t("已逾期", "late")),
            Self { all, answered, fault, .. } if answered == all && !fault.is_empty() => {
                (Health::Warn, lang.t("更正被拒绝", "correction refused"))
            }
            Self { all, answered, .. } if answered == all => (Health::Healthy, lang.t("已答复", "answered")),
            _ => (Health::NotConnected, lang.t("未能答复", "no answer")),
        };
        Cell { text: text.to_owned(), ..Cell::health(lang, health) }
    }
}

async fn provider_statuses(store: &Store, request: &str) -> Result<BTreeMap<String, ProviderStatus>, Error> {
    let mut all: BTreeMap<String, ProviderStatus> = BTreeMap::new();
    for query in query_progress(store, request).await? {
        let one = all.entry(query.provider).or_default();
        one.all += 1;
        one.unfetched += i64::from(query.is_unfetched);
        match query.state.as_str() {
            "ANSWERED" if query.fault.is_empty() => one.answered += 1,
            "ANSWERED" => {
                one.answered += 1;
                one.fault = query.fault;
            }
            "CREATED" | "SENT" | "ACKED" => {
                one.waiting += 1;
                one.tried += i64::from(query.attempts > 0);
                one.due_at = if one.due_at == 0 { query.due_at } else { one.due_at.min(query.due_at) };
            }
            state => {
                if state == "EXPIRED" {
                    (one.expired, one.due_at) = (one.expired + 1, query.due_at);
                }
                one.fault = query.fault;
            }
        }
    }
    Ok(all)
}

/// Decrypts a request's members. There are none once its details are destroyed.
fn members(console: &Console, sealed: &str) -> Vec<Subject> {
    console.hub.keys.open(sealed).and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// Returns a household's label: the masked name of its first member, and the member count if there are several. `sealed` is the
/// encrypted member list. Returns a dash if the list is empty or unreadable.
fn household(console: &Console, sealed: &str) -> String {
    let members = members(console, sealed);
    match members.as_slice() {
        [] => "–".to_owned(),
        [one] => mask(&one.name),
        [one, ..] => format!("{}（{}）", mask(&one.name), members.len()),
    }
}

/// Handles `GET /console/checks`: lists the household asset verifications in the viewer's division, with their answered and
/// overdue queries.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, list_page(&console, &viewer).await.map_err(|error| error.fault()))
}

fn state(lang: Lang, state: &str) -> &'static str {
    match state {
        "OPEN" => lang.t("核对中", "in progress"),
        "REPORTED" => lang.t("已出具报告", "reported"),
        "CLOSED" => lang.t("已出具报告，明细已销毁", "reported, details destroyed"),
        _ => lang.t("未受理", "refused"),
    }
}

async fn list_page(console: &Console, viewer: &Viewer) -> Result<Page, Error> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let params = viewer.table_params.of(0);
    let count = count_in_division(store, &viewer.division, params.count_limit()).await?;
    let is_arranged = params.column.is_some() || !params.find.is_empty();
    let row_range = if is_arranged { 0..count.min(MAX_ROWS) } else { params.row_range(count) };
    let rows = list_with_query_counts(store, &viewer.division, row_range, clock::millis()).await?;
    let row = |row: &ListedRequest| {
        vec![
            Cell::link(household(console, &row.members), format!("/console/checks/{}", row.request_no)),
            Cell::code(row.request_no.clone()),
            division_name(&row.division).into(),
            state(lang, &row.state).into(),
            Cell::number(format!("{} / {}", row.answered, row.queries)),
            Cell::error_count(row.overdue),
            format_timestamp(row.at).into(),
        ]
    };
    let heads = lang.t(
        "家庭|申请编号|行政区划|状态|已答复 / 已查询|逾期未答复|申请时间",
        "household|request|division|state|answered / asked|late|asked at",
    );
    let none = if count == 0 {
        lang.t("还没有核对申请。", "There are no verification requests yet.")
    } else {
        lang.t("没有符合的申请。", "No request matches.")
    };
    let mut page = Page::new(lang.t("家庭经济状况核对", "Verification of households"));
    let search_hint = lang.t("筛选和排序限前 2,000 条", "search and sorting cover the first 2,000 rows");
    if is_arranged && count > MAX_ROWS {
        page = page.note("", search_hint);
    }
    let heads: Vec<&str> = heads.split('|').collect();
    let page = page.table_or(lang.t("每户一行", "One row per household"), &heads, rows.iter().map(row).collect(), none);
    Ok(if is_arranged || params.is_export {
        page
    } else {
        page.queried_in_database(Some(count), &[], search_hint).or_more(count == params.count_limit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A closed request is not refused, a bank that missed its deadline is late, and an answer to an appeal counts.
    #[tokio::test]
    async fn finished_verification_shows_its_actual_outcome() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, \
                   declared, state, version, at) VALUES ('HD1', '', '', '220102000000', '', '', '', '', '', '', 'CLOSED', 2, 0)";
        store.write(sql, &[]).await.unwrap();
        let sql = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
                   next_at, attempts, sent_at, answered_at, turn) VALUES ($1, 'HD1', 0, $2, $3, '', '', '', 0, 0, 1, 0, 0, $4)";
        let queries = [("1", "ABC", "EXPIRED", 0_i64), ("2", "ICBC", "EXPIRED", 0), ("3", "ICBC", "ANSWERED", 1)];
        for (number, bank, ended, round) in queries {
            store.write(sql, &[number.into(), bank.into(), ended.into(), round.into()]).await.unwrap();
        }
        for (division, limit, count) in
            [("", 9, 1), ("2201", 9, 1), ("220102", 9, 1), ("220102001", 9, 0), ("2202", 9, 0), ("", 0, 0)]
        {
            assert_eq!(count_in_division(&store, division, limit).await.unwrap(), count, "{division}");
        }
        let rows = list_with_query_counts(&store, "220102", 0..10, clock::millis()).await.unwrap();
        assert_eq!(state(Lang::En, &rows[0].state), "reported, details destroyed");
        assert_eq!([rows[0].queries, rows[0].answered, rows[0].overdue], [2, 1, 1], "asked, answered, late");
        let banks = provider_statuses(&store, "HD1").await.unwrap();
        assert_eq!(["ABC", "ICBC"].map(|bank| banks[bank].cell(Lang::En).text), ["late", "answered"]);
        // A query that the hub never sent does not count against the bank, before or after it expires.
        let sql = "UPDATE verification_query SET state = $1, fault = $2, attempts = $3 WHERE provider = 'ABC'";
        for (now, fault, attempts, late, shown) in [
            ("EXPIRED", "CH-6718", 0_i64, 0, "no answer"),
            ("CREATED", "", 0, 0, "not sent"),
            ("SENT", "", 1, 1, "late"),
            ("ANSWERED", "CH-6711", 1, 0, "correction refused"),
        ] {
            store.write(sql, &[now.into(), fault.into(), attempts.into()]).await.unwrap();
            assert_eq!(list_with_query_counts(&store, "220102", 0..10, clock::millis()).await.unwrap()[0].overdue, late, "{now}");
            assert_eq!(provider_statuses(&store, "HD1").await.unwrap()["ABC"].cell(Lang::En).text, shown);
        }
        // Before its deadline, an unsent query is not shown as waiting for an answer.
        let open = |tried| ProviderStatus { all: 1, waiting: 1, tried, due_at: i64::MAX, ..ProviderStatus::default() };
        assert_eq!([0, 1].map(|tried| open(tried).cell(Lang::En).text), ["not sent", "waits"]);
    }
}
