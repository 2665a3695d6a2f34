//! Queries on matters: statistics by department, filtered lists, and one matter with its history.

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    CommunityServices, NO_MATTER,
    deadlines::DeadlineStatus,
    items,
    matter::Matter,
    repository::{
        matters::{self, find},
        requests,
    },
    request::PlatformRequest,
};
use db::{Error, Store};
use errors::Fault;
use model::{china::workday, clock};

pub use super::repository::matters::{Filter, list, of_partner};

/// Statistics of one department's service requests.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DepartmentSummary {
    pub dept: &'static str,
    pub name_zh: &'static str,
    pub name_en: &'static str,
    pub items: usize,
    /// Number of open service requests.
    pub open: i64,
    /// Number of open service requests that have used 70 % of their time but are not overdue.
    pub due: i64,
    /// Number of open service requests past their deadline.
    pub overdue: i64,
    /// Number of ended service requests.
    pub ended: i64,
    /// Number of service requests that citizens have scored.
    pub evaluated: i64,
    /// The average of citizens' scores, with two decimals. Default scores of 5 are excluded.
    pub average_score: Option<String>,
}

/// Returns the service request counts and average citizen score of every department, within the administrative division code
/// `prefix`.
///
/// # Errors
/// The database failed.
pub async fn department_summaries(store: &Store, prefix: &str) -> Result<Vec<DepartmentSummary>, Error> {
    let departments = matters::count_by_department(store, prefix).await?;
    let summarize = |department: &'static items::Department| {
        let counts = departments.get(&department.no).copied().unwrap_or_default();
        let hundredths = (counts.total_score * 100 + counts.evaluated / 2).checked_div(counts.evaluated);
        DepartmentSummary {
            dept: &department.no,
            name_zh: &department.name_zh,
            name_en: &department.name_en,
            items: department.items,
            open: counts.open,
            due: counts.due,
            overdue: counts.overdue,
            ended: counts.ended,
            evaluated: counts.evaluated,
            average_score: hundredths.map(|score| format!("{}.{:02}", score / 100, score % 100)),
        }
    };
    Ok(items::departments().iter().map(summarize).collect())
}

/// Finds a service request by its id, or by the unambiguous number of one of its platform requests.
///
/// # Errors
/// The matter does not exist, or the database failed.
pub async fn find_matter(store: &Store, name: &str) -> Result<Matter, Fault> {
    let failed = |error: Error| error.fault();
    let mut id = name.to_owned();
    if let [request] = requests::numbered(store, "", name).await.map_err(failed)?.as_slice() {
        id.clone_from(&request.matter);
    }
    let found = find(store, &[&id]).await.map_err(failed)?.into_iter().next();
    let hint = "`civilhub service list` shows the service requests. A new one appears within seconds";
    found.ok_or_else(|| Fault::new(NO_MATTER, "service request not found").hint(hint))
}

/// Finds a service request like [`find_matter`], but also accepts `SYSTEM/NUMBER` and platform request numbers that several
/// systems share. For officers only, because it reveals requests of all systems.
///
/// # Errors
/// The matter does not exist, the number belongs to several matters, or the database failed.
pub async fn find_matter_for_officer(store: &Store, name: &str) -> Result<Matter, Fault> {
    let not_found = match find_matter(store, name).await {
        Err(fault) if fault.code == NO_MATTER => fault,
        found => return found,
    };
    let requests = requests::named(store, name).await.map_err(|error| error.fault())?;
    let Some(first) = requests.first() else { return Err(not_found) };
    if requests.iter().any(|other| other.matter != first.matter) {
        return Err(Fault::new(NO_MATTER, "several systems have a request with this number").expected("SYSTEM/NUMBER"));
    }
    find_matter(store, &first.matter).await
}

/// Returns as JSON the status and deadline fields of a service request, which every involved party may see.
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

/// Returns a service request as JSON for officers, with its platform requests, history, source system cases and notifications.
/// Encrypted notes are omitted.
///
/// # Errors
/// The database failed.
pub async fn detail_json(services: &CommunityServices, matter: &Matter) -> Result<Value, Error> {
    let requests = requests::of_matters(&services.store, &[&matter.id]).await?;
    let request = |one: &PlatformRequest| json!({ "system": one.system, "request_no": one.request_no, "status": one.status, "link": one.link, "first_at": clock::rfc3339_of(one.first_at) });
    let step = |one: &super::matter::Step| json!({ "act": one.act, "state": one.state, "dept": one.dept, "by": one.by, "at": clock::rfc3339_of(one.at) });
    let cases = requests::cases_of(&services.store, &matter.id).await?;
    let notifications = matters::notifications_of(&services.store, &matter.id).await?;
    let mut detail = summary_json(matter);
    detail["partner"] = json!(non_empty(&matter.partner));
    detail["returned"] = json!(matter.returned);
    detail["joined"] = json!(non_empty(&matter.joined));
    detail["escalated_to"] = json!((matter.escalated_at > 0).then(|| matter.subdistrict()));
    detail["requests"] = requests.iter().map(request).collect();
    detail["course"] = matter.course.iter().map(step).collect();
    detail["cases"] =
        cases.iter().map(|case| json!({ "system": case.system, "case_no": case.case_no, "status": case.status })).collect();
    detail["told"] = notifications
        .iter()
        .map(|one| json!({ "partner": one.partner, "state": one.state, "at": clock::rfc3339_of(one.at) }))
        .collect();
    Ok(detail)
}
