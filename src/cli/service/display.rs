//! `civilhub service items|view|list|show`: prints service items, departments and service requests as tables or JSON.

use std::process::ExitCode;

use super::super::output;
use community::{CommunityServices, NO_DEPARTMENT, deadlines::DeadlineStatus, items, list};
use errors::Fault;
use model::{china::workday, clock};

/// Returns the two-digit number of the government department whose number or slug is `name`, or an empty string for `None`.
/// Fails if the department is unknown.
pub(super) fn department_number(name: Option<&str>) -> Result<String, Fault> {
    let Some(name) = name else { return Ok(String::new()) };
    let unknown =
        || Fault::new(NO_DEPARTMENT, "there is no such department").expected("01 to 11, or a slug like `civil-affairs`");
    items::department(name).map(|one| one.no.clone()).ok_or_else(unknown)
}

pub(super) fn items(department: Option<&str>, format: output::Format) -> anyhow::Result<ExitCode> {
    let dept = department_number(department)?;
    let found: Vec<&items::ServiceItem> = items::items().iter().filter(|item| dept.is_empty() || item.dept == dept).collect();
    if format.is_json() {
        output::json(&found)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = found.iter().map(|item| {
        let department = items::department(&item.dept).map_or_else(String::new, |one| one.slug.clone());
        let days = item.promised_workdays.to_string();
        [item.code.clone(), department, item.name_zh.clone(), item.name_en.clone(), days, item.hub_system.clone()]
    });
    output::say!("{}", output::table(["item", "department", "name", "in English", "workdays", "becomes a case of"], rows));
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn view(service: &CommunityServices, division: &str, format: output::Format) -> anyhow::Result<ExitCode> {
    let lines = list::department_summaries(&service.store, model::china::division::stem(division))
        .await
        .map_err(|error| error.fault())?;
    let overdue = lines.iter().any(|line| line.overdue > 0);
    if format.is_json() {
        output::json(&lines)?;
        return Ok(output::exit_code_for(overdue));
    }
    let rows = lines.iter().map(|line| {
        let name = format!("{} {}", line.dept, line.name_zh);
        let [items, open, due, overdue_count, ended, evaluated] =
            [i64::try_from(line.items).unwrap_or(0), line.open, line.due, line.overdue, line.ended, line.evaluated]
                .map(|n| n.to_string());
        [name, items, open, due, overdue_count, ended, evaluated, line.average_score.clone().unwrap_or_default()]
    });
    output::say!(
        "{}",
        output::table(["department", "items", "open", "due", "overdue", "ended", "evaluated", "average score"], rows)
    );
    Ok(output::exit_code_for(overdue))
}

pub(super) async fn matters(
    service: &CommunityServices,
    filter: &list::Filter,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let found = list::list(&service.store, filter).await.map_err(|error| error.fault())?;
    output::warn_if_limited(found.len(), filter.limit);
    if format.is_json() {
        output::json(&found.iter().map(list::summary_json).collect::<Vec<_>>())?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = found.iter().map(|one| {
        let item = items::item(&one.item).map_or_else(|| one.item.clone(), |item| format!("{} {}", item.code, item.name_zh));
        let deadline = match one.light() {
            DeadlineStatus::Red => "OVERDUE",
            DeadlineStatus::Yellow => "due",
            DeadlineStatus::Green => "",
        };
        let assignee = if one.partner.is_empty() { one.dept.clone() } else { one.partner.clone() };
        [one.id.clone(), one.number.clone(), item, assignee, one.state.clone(), one.due_on.clone(), deadline.to_owned()]
    });
    output::say!("{}", output::table(["matter", "number", "item", "with", "state", "last day", ""], rows));
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn show(service: &CommunityServices, name: &str, format: output::Format) -> anyhow::Result<ExitCode> {
    let matter = list::find_matter_for_officer(&service.store, name).await?;
    let detail = list::detail_json(service, &matter).await.map_err(|error| error.fault())?;
    if format.is_json() {
        output::json(&detail)?;
        return Ok(ExitCode::SUCCESS);
    }
    let last = workday::describe_deadline(clock::today(), &matter.due_on);
    output::say!("{}: item {}, {}, last day {last}", matter.id, matter.item, matter.state);
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let table = |list: &str, names: [&str; 5]| -> Vec<[String; 5]> {
        detail[list].as_array().into_iter().flatten().map(|line| names.map(|name| text(&line[name]))).collect()
    };
    let requests = table("requests", ["system", "request_no", "status", "link", "first_at"]);
    output::say!("{}", output::table(["platform", "number", "reported status", "link", "asked"], requests));
    let history = table("course", ["at", "act", "state", "dept", "by"]);
    output::say!("{}", output::table(["time", "step", "state", "department", "by"], history));
    let notifications =
        table("told", ["at", "partner", "state", "", ""]).into_iter().map(|[at, partner, state, ..]| [at, partner, state]);
    output::say!("{}", output::table(["time", "notified", "state"], notifications));
    Ok(ExitCode::SUCCESS)
}
