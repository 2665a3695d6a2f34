//! The work list on the home page: alerts, identity reviews, corrections, disaster reports and dead letters, each with its
//! deadline.

use std::collections::BTreeMap;

use super::super::super::{
    Console,
    i18n::Lang,
    pages::{
        approvals,
        disasters::{office, unchecked::unchecked},
    },
    view::{Cell, Page, division_name, thousands},
    viewer::Viewer,
};
use community::deadlines;
use db::{Error, Store};
use disputes::list::Dispute;
use model::{china::workday, clock};
use supervision::actions::AlertTask;

/// Number of rows shown in the work list. `MAX_LOADED` is the number of items loaded for it, except for alerts, which the
/// database counts.
pub(super) const SHOWN: usize = 12;
pub(super) const MAX_LOADED: i64 = 500;

/// Deadline of an identity review task, in workdays.
const REVIEW_DAYS: u32 = 10;

/// An item of the work list.
pub(super) struct ToDo {
    pub(super) due_on: String,
    severity: Cell,
    what: String,
    about: String,
    amount: i64,
    href: String,
    verb: &'static str,
}

impl ToDo {
    pub fn is_approval(&self) -> bool {
        self.href == APPROVALS
    }
}

const APPROVALS: &str = "/console/failures";

/// Returns the caption of the home page's work list. `all` is the total number of pending items, which is mentioned if not all
/// are shown.
pub(super) fn todo_caption(lang: Lang, all: i64) -> String {
    match (lang, usize::try_from(all).is_ok_and(|all| all > SHOWN)) {
        (_, false) => lang.t("待办事项（按期限）", "Pending work by due date").to_owned(),
        (Lang::Zh, true) => format!("待办事项（{} 件中期限最近的 {SHOWN} 件，其余见各业务页面）", thousands(all)),
        (Lang::En, true) => format!("Pending work: the first {SHOWN} of {} (the others are on their own pages)", thousands(all)),
    }
}

pub(super) fn todo_table(lang: Lang, page: Page, caption: &str, todo: Vec<ToDo>, today: &str) -> Page {
    let rows = todo.into_iter().take(SHOWN).map(|one| {
        let late = one.due_on.as_str() <= today;
        let due = if one.due_on == today { lang.t("今日", "today").to_owned() } else { one.due_on.clone() };
        let amount = if one.amount == 0 { Cell::number("–") } else { Cell::number(super::super::audit_log::yuan(one.amount)) };
        vec![
            one.severity,
            Cell::link(one.what, one.href.as_str()),
            one.about.into(),
            amount,
            Cell::from(due).with_style(if late { "day bad" } else { "day" }),
            Cell::link(one.verb, one.href.as_str()),
        ]
    });
    let heads = lang.t("级别|事项|对象|涉及金额（元）|期限|操作", "grave|what|about|yuan|until|do");
    let none = lang.t("没有待办事项。", "You have no pending work.");
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), rows.collect(), none)
}

pub(super) async fn soonest(console: &Console, lang: Lang, tasks: &[AlertTask]) -> Result<Vec<ToDo>, Error> {
    let names = match console.stewardship() {
        Ok(service) => service.index.masked_names(tasks.iter().map(|task| task.person_key.as_str())).await?,
        Err(_) => BTreeMap::new(),
    };
    let todo = |task: &AlertTask| {
        let name = names.get(&task.person_key).map(|name| format!("{name} · ")).unwrap_or_default();
        ToDo {
            due_on: task.due_on.clone(),
            severity: super::super::alerts::severity_cell(lang, &task.severity),
            what: console.rule(lang, &task.rule),
            about: format!("{name}{}", division_name(&task.division)),
            amount: task.amount,
            href: format!("/console/alerts/{}", task.id),
            verb: lang.t("去处理", "Handle it"),
        }
    };
    Ok(tasks.iter().map(todo).collect())
}

/// Returns the ISO date by which an identity review task must be decided: `REVIEW_DAYS` workdays after `opened_at`, in Unix
/// milliseconds.
fn review_due_date(opened_at: i64) -> String {
    clock::iso_date(workday::add_workdays(deadlines::day(opened_at), REVIEW_DAYS))
}

/// Counts the open identity review tasks in `division` (a code prefix) whose deadline is on or before the ISO date `by`.
/// Deadlines are computed per opening day in China time.
pub(super) async fn reviews_due(store: &Store, division: &str, by: &str) -> Result<i64, Error> {
    let days = identity::repository::reviews::open_reviews_by_day(store, division).await?;
    Ok(days.iter().filter(|day| review_due_date(day.first_opened_at).as_str() <= by).map(|day| day.count).sum())
}

pub(super) async fn reviews(console: &Console, viewer: &Viewer) -> Result<Vec<ToDo>, Error> {
    let lang = viewer.lang;
    let Ok(service) = console.stewardship() else { return Ok(Vec::new()) };
    let items = service.index.oldest_reviews_in(&viewer.division, MAX_LOADED).await?;
    let names = service.index.masked_names(items.iter().map(|item| item.person_key.as_str())).await?;
    Ok(items
        .iter()
        .map(|item| ToDo {
            due_on: review_due_date(item.opened_at),
            severity: super::super::alerts::severity_cell(lang, "low"),
            what: super::super::reviews::reason_label(lang, &item.reason),
            about: names.get(item.person_key.as_str()).cloned().unwrap_or_default(),
            amount: 0,
            href: format!("/console/reviews/{}", item.id),
            verb: lang.t("去核实", "Review"),
        })
        .collect())
}

pub(super) fn dispute(console: &Console, lang: Lang, one: &Dispute) -> ToDo {
    ToDo {
        due_on: one.due_on.clone(),
        severity: super::super::alerts::severity_cell(lang, "medium"),
        what: lang.t("数据更正", "A correction").to_owned(),
        about: console.system(lang, &one.system),
        amount: 0,
        href: format!("/console/disputes/{}", one.id),
        verb: lang.t("去处理", "Handle it"),
    }
}

/// Returns one work item per disaster with reports awaiting this office's review. Their deadlines are in hours, so they are
/// always due today.
pub(super) async fn disasters(store: &Store, viewer: &Viewer, today: &str) -> Result<Vec<ToDo>, Error> {
    let lang = viewer.lang;
    let pending = unchecked(store, lang, &office(viewer)).await?;
    Ok(pending
        .into_iter()
        .map(|one| ToDo {
            due_on: today.to_owned(),
            severity: super::super::alerts::severity_cell(lang, "high"),
            what: match lang {
                Lang::Zh => format!("灾情报告待审核 {} 份", thousands(one.reports)),
                Lang::En => format!("Disaster reports to review: {}", thousands(one.reports)),
            },
            about: one.hazard,
            amount: 0,
            href: format!("/console/disasters/{}#reports", one.event),
            verb: lang.t("去审核", "Review"),
        })
        .collect())
}

/// Returns one work item for each request that the viewer can approve. Someone is waiting for it, so it is due today.
pub(super) async fn approvals(console: &Console, viewer: &Viewer, today: &str) -> Result<Vec<ToDo>, Error> {
    let (lang, requests) = (viewer.lang, approvals::oldest(&console.hub.store, viewer).await?);
    let todo = |request: &approvals::ApprovalRequest| ToDo {
        due_on: today.to_owned(),
        severity: super::super::alerts::severity_cell(lang, "high"),
        what: approvals::caption(console, lang, request),
        about: viewer.officer(&request.requested_by),
        amount: 0,
        href: APPROVALS.to_owned(),
        verb: lang.t("去审批", "Decide"),
    };
    Ok(requests.iter().filter(|request| request.requested_by != viewer.name).map(todo).collect())
}

/// Returns one work item per group of dead letters, due one workday after its first failure.
pub(super) async fn failures(console: &Console, viewer: &Viewer) -> Result<Vec<ToDo>, Error> {
    let lang = viewer.lang;
    let groups = console.failures(&viewer.division).await?;
    let open = groups.into_iter().filter(|group| matches!(group.state.as_str(), "parked" | "rejected"));
    Ok(open
        .map(|group| ToDo {
            due_on: clock::iso_date(workday::add_workdays(deadlines::day(group.first), 1)),
            severity: super::super::alerts::severity_cell(lang, "medium"),
            what: super::super::super::error_text::title(lang, &group.code),
            about: match group.subscription.is_empty() {
                true => console.system(lang, &group.system),
                false => console.receiver(lang, &group.subscription),
            },
            amount: 0,
            href: super::super::failures::group_url(&group, Some(viewer.division.as_str()).filter(|digits| !digits.is_empty())),
            verb: lang.t("去处理", "Handle it"),
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Arg;

    #[test]
    fn work_list_caption_says_when_there_is_more() {
        assert_eq!(todo_caption(Lang::Zh, 12), "待办事项（按期限）");
        assert!(todo_caption(Lang::Zh, 13).contains("13 件中期限最近的 12 件"));
    }

    /// The count must not stop at the number of loaded tasks.
    #[tokio::test]
    async fn counts_all_due_review_tasks() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
                   closed_at, division) SELECT value ->> 0, '', 'open', '', '', '', '', '', '', $2, 0, '220105' FROM {rows}";
        let tuesday = clock::beginning_of("2017-07-04").unwrap();
        for (at, count) in [(tuesday - 1, MAX_LOADED + 1), (tuesday, 1)] {
            store.write(sql, &[Arg::rows((0..count).map(|one| format!("{at}-{one}"))), Arg::Int(at)]).await.unwrap();
        }
        for (division, by, late) in
            [("2201", "2017-07-17", MAX_LOADED + 1), ("", "2017-07-18", MAX_LOADED + 2), ("2202", "2017-07-18", 0)]
        {
            assert_eq!(reviews_due(&store, division, by).await.unwrap(), late, "{division} {by}");
        }
    }
}
