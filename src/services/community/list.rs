//! Queries on matters: statistics by department, filtered lists, and one matter with its history.

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    CommunityServices, NO_MATTER,
    deadlines::DeadlineStatus,
    items,
    matter::Matter,
    request::{self, PlatformRequest},
    unit_of_work::{find, matter},
};
use db::{Arg, Error, Store};
use errors::Fault;
use model::{china::workday, clock};

/// Statistics of one department's matters.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DepartmentSummary {
    pub dept: &'static str,
    pub name_zh: &'static str,
    pub name_en: &'static str,
    pub items: usize,
    /// Number of open matters.
    pub open: i64,
    /// Number of open matters that have used 70 % of their time but are not overdue.
    pub due: i64,
    /// Number of open matters past their deadline.
    pub overdue: i64,
    /// Number of ended matters.
    pub ended: i64,
    /// Number of matters that citizens have scored.
    pub evaluated: i64,
    /// The average of citizens' scores, with two decimals. Default scores of 5 are excluded.
    pub average_score: Option<String>,
}

/// Selects up to two rows per department. The conditions match the partial indexes `service_matter_open` and
/// `service_matter_ended`.
const SUMMARY_SQL: &str = "SELECT dept, COUNT(*), COUNT(CASE WHEN state <> 'SUSPENDED' AND due_on >= $2 AND yellow_on <= $2 THEN 1 END), \
     COUNT(CASE WHEN (state <> 'SUSPENDED' OR escalated_at > 0) AND due_on <> '' AND due_on < $2 THEN 1 END), 0, \
     COUNT(CASE WHEN score > 0 AND auto = 0 THEN 1 END), CAST(SUM(CASE WHEN auto = 0 THEN score ELSE 0 END) AS BIGINT) \
     FROM service_matter WHERE COALESCE(ended_at = 0, FALSE) AND state <> 'JOINED' AND substr(division, 1, length($1)) = $1 \
     GROUP BY dept UNION ALL SELECT dept, 0, 0, 0, COUNT(*), \
     COUNT(CASE WHEN score > 0 AND auto = 0 THEN 1 END), CAST(SUM(CASE WHEN auto = 0 THEN score ELSE 0 END) AS BIGINT) \
     FROM service_matter WHERE COALESCE(ended_at > 0 AND state <> 'JOINED', FALSE) AND substr(division, 1, length($1)) = $1 \
     GROUP BY dept";

/// Returns the statistics of every department for the division prefix `prefix`.
///
/// # Errors
/// The database failed.
pub async fn department_summaries(store: &Store, prefix: &str) -> Result<Vec<DepartmentSummary>, Error> {
    let rows = store.read(SUMMARY_SQL, &[prefix.into(), clock::iso_date(clock::today()).into()]).await?;
    let summarize = |department: &'static items::Department| {
        let sum =
            |column: usize| rows.iter().filter(|row| row.str(0) == department.no).map(|row| row.int(column + 1)).sum::<i64>();
        let hundredths = (sum(5) * 100 + sum(4) / 2).checked_div(sum(4));
        DepartmentSummary {
            dept: &department.no,
            name_zh: &department.name_zh,
            name_en: &department.name_en,
            items: department.items,
            open: sum(0),
            due: sum(1),
            overdue: sum(2),
            ended: sum(3),
            evaluated: sum(4),
            average_score: hundredths.map(|score| format!("{}.{:02}", score / 100, score % 100)),
        }
    };
    Ok(items::departments().iter().map(summarize).collect())
}

/// Filter for listing matters.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    /// Number of a department.
    pub dept: String,
    /// A state, `open` for all open matters, or empty for any state.
    pub state: String,
    /// Division code prefix.
    pub division_prefix: String,
    pub overdue: bool,
    /// Only matters that have no department yet, or whose department has no partner file.
    pub stranded: bool,
    /// The partners that have a file, if known. A matter assigned to any other partner also counts as stranded.
    pub partners: Option<Vec<String>>,
    pub limit: i64,
}

/// Lists matters, most urgent first.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Matter>, Error> {
    let sql = list_sql(&filter.state);
    let flag = |set: bool| if set { clock::iso_date(clock::today()) } else { String::new() };
    let args: [Arg; 9] = [
        Arg::rows(filter.partners.iter().flatten()),
        filter.dept.as_str().into(),
        filter.state.as_str().into(),
        filter.division_prefix.as_str().into(),
        flag(filter.overdue).into(),
        flag(filter.stranded).into(),
        super::matter::BY_PLATFORM.into(),
        flag(filter.partners.is_some()).into(),
        filter.limit.into(),
    ];
    Ok(store.read(&sql, &args).await?.iter().filter_map(matter).collect())
}

/// Builds the SQL for [`list`].
fn list_sql(state: &str) -> String {
    let (open, order) = if state == "open" {
        // Match the condition of the partial index `service_matter_open`.
        ("COALESCE(ended_at = 0, FALSE) AND", "")
    } else {
        ("", "CASE WHEN ended_at = 0 THEN 0 ELSE 1 END,")
    };
    format!(
        "SELECT body FROM service_matter WHERE {open} ($2 = '' OR dept = $2) \
         AND ($3 = '' AND state <> 'JOINED' OR state = $3 OR $3 = 'open') AND substr(division, 1, length($4)) = $4 \
         AND ($5 = '' OR ended_at = 0 AND (state <> 'SUSPENDED' OR escalated_at > 0) AND due_on <> '' AND due_on < $5) \
         AND ($6 = '' OR ended_at = 0 AND (partner = '' AND (state IN ('ACCEPTED', 'DISPATCHED') OR body LIKE $7) \
         OR partner <> '' AND $8 <> '' AND partner NOT IN (SELECT value ->> 0 FROM {{rows}}))) \
         ORDER BY {order} due_on, opened_at, id LIMIT $9"
    )
}

/// Returns one page of a partner's matters opened in a time range, oldest first, starting after the cursor `after`.
///
/// # Errors
/// The database failed.
pub async fn of_partner(
    store: &Store,
    partner: &str,
    after: (i64, &str),
    (from, to): (i64, i64),
    limit: i64,
) -> Result<Vec<Matter>, Error> {
    let sql = "SELECT body FROM service_matter WHERE partner = $1 AND (opened_at > $2 OR opened_at = $2 AND id > $3) \
               AND opened_at >= $4 AND opened_at < $5 ORDER BY opened_at, id LIMIT $6";
    let args = [partner.into(), after.0.into(), after.1.into(), from.into(), to.into(), limit.into()];
    Ok(store.read(sql, &args).await?.iter().filter_map(matter).collect())
}

/// Finds a matter by its ID, or by the number of one of its requests.
///
/// # Errors
/// The matter does not exist, or the database failed.
pub async fn find_matter(store: &Store, name: &str) -> Result<Matter, Fault> {
    let failed = |error: Error| error.fault();
    let mut id = name.to_owned();
    if let [request] = request::numbered(store, "", name).await.map_err(failed)?.as_slice() {
        id.clone_from(&request.matter);
    }
    let found = find(store, &[&id]).await.map_err(failed)?.into_iter().next();
    let hint = "`civilhub service list` shows the service requests. A new one appears within seconds";
    found.ok_or_else(|| Fault::new(NO_MATTER, "service request not found").hint(hint))
}

/// Like [`find_matter`], but also accepts `SYSTEM/NUMBER` and numbers that several systems share. For officers only, because it
/// reveals requests of all systems.
///
/// # Errors
/// The matter does not exist, the number belongs to several matters, or the database failed.
pub async fn find_matter_for_officer(store: &Store, name: &str) -> Result<Matter, Fault> {
    let not_found = match find_matter(store, name).await {
        Err(fault) if fault.code == NO_MATTER => fault,
        found => return found,
    };
    let requests = request::named(store, name).await.map_err(|error| error.fault())?;
    let Some(first) = requests.first() else { return Err(not_found) };
    if requests.iter().any(|other| other.matter != first.matter) {
        return Err(Fault::new(NO_MATTER, "several systems have a request with this number").expected("SYSTEM/NUMBER"));
    }
    find_matter(store, &first.matter).await
}

/// Renders the fields of a matter that every involved party may see.
pub fn summary_json(matter: &Matter) -> Value {
    let mut summary = matter.status();
    summary["id"] = json!(matter.id);
    summary["request_no"] = json!(matter.number);
    summary["due_on"] = json!(non_empty(&matter.due_on));
    summary["due_provisional"] = json!(workday::is_provisional(clock::today(), &matter.due_on));
    summary["light"] = json!(matter.light());
    summary["overdue"] = json!(matter.light() == DeadlineStatus::Red);
    summary["auto"] = json!(matter.auto == 1);
    summary
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

/// Renders a matter for officers, with its requests, history, cases and notifications. Encrypted notes are omitted.
///
/// # Errors
/// The database failed.
pub async fn detail_json(services: &CommunityServices, matter: &Matter) -> Result<Value, Error> {
    let requests = request::of_matters(&services.store, &[&matter.id]).await?;
    let request = |one: &PlatformRequest| json!({ "system": one.system, "request_no": one.request_no, "status": one.status, "link": one.link, "first_at": clock::rfc3339_of(one.first_at) });
    let step = |one: &super::matter::Step| json!({ "act": one.act, "state": one.state, "dept": one.dept, "by": one.by, "at": clock::rfc3339_of(one.at) });
    let id = [matter.id.as_str().into()];
    let sql = "SELECT system, case_no, status FROM service_case WHERE matter = $1 ORDER BY system, case_no";
    let cases = services.store.read(sql, &id).await?;
    let notifications =
        services.store.read("SELECT partner, state, at FROM service_telling WHERE matter = $1 ORDER BY at, id", &id).await?;
    let mut detail = summary_json(matter);
    detail["partner"] = json!(non_empty(&matter.partner));
    detail["returned"] = json!(matter.returned);
    detail["joined"] = json!(non_empty(&matter.joined));
    detail["escalated_to"] = json!((matter.escalated_at > 0).then(|| matter.subdistrict()));
    detail["requests"] = requests.iter().map(request).collect();
    detail["course"] = matter.course.iter().map(step).collect();
    detail["cases"] =
        cases.iter().map(|row| json!({ "system": row.text(0), "case_no": row.text(1), "status": row.text(2) })).collect();
    detail["told"] = notifications
        .iter()
        .map(|row| json!({ "partner": row.text(0), "state": row.text(1), "at": clock::rfc3339_of(row.int(2)) }))
        .collect();
    Ok(detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn listing_open_matters_uses_the_partial_index() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {}", list_sql("open")), &[]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("service_matter_open")));
    }

    #[tokio::test]
    async fn the_summary_query_uses_the_partial_indexes() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {SUMMARY_SQL}"), &[]).await.unwrap();
        for index in ["service_matter_open", "service_matter_ended"] {
            assert!(plan.iter().any(|step| step.str(3).ends_with(index)), "{index}");
        }
    }
}
