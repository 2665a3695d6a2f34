//! The desk of whoever has come in: what waits for this role and division, by its last day, and whether all is well.

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, response::Response};

use super::super::{
    Console,
    form::Act,
    glance::Glance,
    session::Viewer,
    verdict::Verdict,
    view::{self, Bar, Cell, Health, Page, Part, Work, moment, place, show, thousands},
    words::Lang,
};
use affairs::{
    correction::list::Dispute,
    service::due,
    supervise::{
        list::{Choice, Order, Sum},
        work::Task,
    },
};
use base::{clock, domain::workday};
use hub::role::Right;
use store::{Error, Store};

/// Rows of the list of work, and those that are looked at for it, but for alerts: those the store counts.
const SHOWN: usize = 12;
const MOST: i64 = 500;
/// Exceptions that are named.
const NAMED: usize = 6;
const DAYS: i64 = 30;
/// Workdays in which a question about persons is answered.
const REVIEW_DAYS: u32 = 10;

/// Something to do.
struct ToDo {
    due_on: String,
    grave: Cell,
    what: String,
    about: String,
    amount: i64,
    href: String,
    verb: &'static str,
}

/// `GET /console`
pub(in super::super) async fn desk(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let page = compose(&console, &viewer).await;
    show(&viewer, page.map_err(|error| error.fault()))
}

async fn compose(console: &Console, viewer: &Viewer) -> Result<Page, Error> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let glance = console.glance().await?;
    let alerts = Alerts::read(console, &viewer.division).await?;
    let mut disputed = super::disputes::seen(console, viewer, "open").await?;
    let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let is_cut = number(disputed.len()) == super::disputes::MOST;
    // One that is answered waits for its receivers, not for an officer.
    disputed.retain(|one| matches!(one.state.as_str(), "opened" | "sent"));
    let (mut todo, mut unread) = (Vec::new(), 0);
    if viewer.may(Right::Decide) {
        todo.extend(reviews(console, viewer).await?);
        if number(todo.len()) == MOST {
            unread = (viewer.waits.reviews - MOST).max(0);
        }
        if is_cut {
            unread += (viewer.waits.disputes - number(disputed.len())).max(0);
        }
        todo.extend(disputed.iter().map(|one| dispute(console, lang, one)));
    }
    if viewer.may(Right::Replay) {
        todo.extend(failures(console, viewer).await?);
    }
    let today = clock::iso_date(clock::today());
    let due = alerts.due + number(todo.iter().filter(|one| one.due_on <= today).count());
    let all = alerts.sums.iter().map(|sum| sum.alerts).sum::<i64>() + number(todo.len()) + unread;
    todo.extend(soonest(console, lang, &alerts.soonest).await?);
    todo.sort_by(|one, other| one.due_on.cmp(&other.due_on));
    let caption = todo_caption(lang, all);
    let (due, all) = (thousands(due), thousands(all));
    let mut page = Page::new(lang.t("工作台", "My desk"));
    page.counted = moment(glance.at);
    page = page.note(
        "",
        match lang {
            Lang::Zh => format!("{}，您好。今日到期或已逾期 {due} 件，待办共 {all} 件。", viewer.name),
            Lang::En => format!("{}: {due} things are due today or late, {all} wait in all", viewer.name),
        },
    );
    page = page.with(Part::Works(works(console, viewer, &alerts, &disputed).await?));
    page = todo_table(lang, page, &caption, todo, &today).width("wide");
    page = health(console, lang, &glance, page).width("narrow");
    page = page.with(new_alerts(store, viewer).await?).width("half");
    Ok(page.with(money(console, lang, &alerts.sums)).width("half"))
}

/// Of more things than the list has rows it says so.
fn todo_caption(lang: Lang, all: i64) -> String {
    match (lang, usize::try_from(all).is_ok_and(|all| all > SHOWN)) {
        (_, false) => lang.t("待办事项（按期限）", "What waits, by its last day").to_owned(),
        (Lang::Zh, true) => format!("待办事项（{} 件中期限最近的 {SHOWN} 件，其余见各业务页面）", thousands(all)),
        (Lang::En, true) => format!("What waits: the first {SHOWN} of {}, the others are on their pages", thousands(all)),
    }
}

fn todo_table(lang: Lang, page: Page, caption: &str, todo: Vec<ToDo>, today: &str) -> Page {
    let rows = todo.into_iter().take(SHOWN).map(|one| {
        let late = one.due_on.as_str() <= today;
        let due = if one.due_on == today { lang.t("今日", "today").to_owned() } else { one.due_on.clone() };
        let amount = if one.amount == 0 { Cell::number("–") } else { Cell::number(super::registers::yuan(one.amount)) };
        vec![
            one.grave,
            Cell::link(one.what, one.href.as_str()),
            one.about.into(),
            amount,
            Cell::from(due).look(if late { "day bad" } else { "day" }),
            Cell::link(one.verb, one.href.as_str()),
        ]
    });
    let heads = lang.t("级别|事项|对象|涉及金额（元）|期限|操作", "grave|what|about|yuan|until|do");
    let none = lang.t("没有待办事项。", "Nothing waits for you.");
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), rows.collect(), none)
}

/// The alerts that are open in a division: the soonest, and how many there are.
struct Alerts {
    soonest: Vec<Task>,
    sums: Vec<Sum>,
    /// Due today, or late.
    due: i64,
}

impl Alerts {
    async fn read(console: &Console, division: &str) -> Result<Self, Error> {
        let (choice, store) = (Choice::open(division), &console.hub.store);
        Ok(Self {
            soonest: choice.part(store, Order::LastDay, false, 0..SHOWN).await?,
            sums: console.sums(&choice).await?,
            due: choice.due(store, &clock::iso_date(clock::today())).await?,
        })
    }
}

async fn soonest(console: &Console, lang: Lang, tasks: &[Task]) -> Result<Vec<ToDo>, Error> {
    let names = match console.desk() {
        Ok(desk) => desk.index.masked_names(tasks.iter().map(|task| task.person_key.as_str())).await?,
        Err(_) => BTreeMap::new(),
    };
    let todo = |task: &Task| {
        let name = names.get(&task.person_key).map(|name| format!("{name} · ")).unwrap_or_default();
        ToDo {
            due_on: task.due_on.clone(),
            grave: super::alerts::grave(lang, &task.severity),
            what: console.rule(lang, &task.rule),
            about: format!("{name}{}", place(&task.division)),
            amount: task.amount,
            href: format!("/console/alerts/{}", task.id),
            verb: lang.t("去处理", "Work on it"),
        }
    };
    Ok(tasks.iter().map(todo).collect())
}

async fn reviews(console: &Console, viewer: &Viewer) -> Result<Vec<ToDo>, Error> {
    let lang = viewer.lang;
    let Ok(desk) = console.desk() else { return Ok(Vec::new()) };
    let items = desk.index.reviews_in(&viewer.division, MOST).await?;
    let names = desk.index.masked_names(items.iter().map(|item| item.person_key.as_str())).await?;
    Ok(items
        .iter()
        .map(|item| ToDo {
            due_on: clock::iso_date(workday::add_workdays(due::day(item.opened_at), REVIEW_DAYS)),
            grave: super::alerts::grave(lang, "low"),
            what: super::reviews::about(lang, &item.reason),
            about: names.get(item.person_key.as_str()).cloned().unwrap_or_default(),
            amount: 0,
            href: format!("/console/reviews/{}", item.id),
            verb: lang.t("去核实", "Look at it"),
        })
        .collect())
}

fn dispute(console: &Console, lang: Lang, one: &Dispute) -> ToDo {
    ToDo {
        due_on: one.due_on.clone(),
        grave: super::alerts::grave(lang, "medium"),
        what: lang.t("数据更正", "A correction").to_owned(),
        about: console.system(lang, &one.system),
        amount: 0,
        href: format!("/console/disputes/{}", one.id),
        verb: lang.t("去处理", "Work on it"),
    }
}

/// What failed, by its kind; it should be gone in a day.
async fn failures(console: &Console, viewer: &Viewer) -> Result<Vec<ToDo>, Error> {
    let lang = viewer.lang;
    let groups = store::dead::groups(&console.hub.store, &viewer.division, MOST).await?;
    let waits = groups.into_iter().filter(|group| matches!(group.state.as_str(), "parked" | "rejected"));
    Ok(waits
        .map(|group| ToDo {
            due_on: clock::iso_date(workday::add_workdays(due::day(group.first), 1)),
            grave: super::alerts::grave(lang, "medium"),
            what: super::super::faults::title(lang, &group.code),
            about: match group.subscription.is_empty() {
                true => console.system(lang, &group.system),
                false => console.receiver(lang, &group.subscription),
            },
            amount: 0,
            href: super::failures::address(&group, Some(viewer.division.as_str()).filter(|digits| !digits.is_empty())),
            verb: lang.t("去处理", "Work on it"),
        })
        .collect())
}

/// The four kinds of work of an office.
async fn works(console: &Console, viewer: &Viewer, alerts: &Alerts, disputed: &[Dispute]) -> Result<Vec<Work>, Error> {
    let (lang, waits) = (viewer.lang, viewer.waits);
    let grave = alerts.sums.iter().filter(|sum| sum.severity == "high").map(|sum| sum.alerts).sum::<i64>();
    let say = |number: i64, zh: &str, en: &str| match lang {
        Lang::Zh => format!("{zh} {}", thousands(number)),
        Lang::En => format!("{} {en}", thousands(number)),
    };
    let banks = super::checks::silent(&console.hub.store, &viewer.division).await?;
    let left = disputed.iter().map(|one| one.workdays_left()).min();
    let work = |name: &str, number: i64, page: &str, lines: Vec<(&'static str, String)>| Work {
        name: name.to_owned(),
        number: thousands(number),
        href: format!("/console/{page}"),
        lines,
    };
    let red = |number: i64| if number > 0 { "bad" } else { "" };
    let mut all = vec![
        work(
            lang.t("监管预警", "Alerts"),
            waits.alerts,
            "alerts",
            vec![(red(grave), say(grave, "高风险", "are grave")), (red(alerts.due), say(alerts.due, "到期", "are due"))],
        ),
        work(
            lang.t("人员核实", "Persons"),
            waits.reviews,
            "reviews",
            vec![("", lang.t("疑似重复人员", "may be one person").to_owned())],
        ),
        work(
            lang.t("家庭经济状况核对", "Verification"),
            waits.checks,
            "checks",
            vec![(red(banks), say(banks, "未答复单位", "have not answered"))],
        ),
        work(
            lang.t("数据更正", "Corrections"),
            waits.disputes,
            "disputes",
            left.map(|left| say(left, "最近一件剩余工作日", "workdays are left for the next"))
                .map(|text| ("", text))
                .into_iter()
                .collect(),
        ),
    ];
    all.retain(|work| work.href != "/console/reviews" || viewer.may(Right::Decide));
    Ok(all)
}

/// One line when all is well; else the exceptions by their names.
fn health(console: &Console, lang: Lang, glance: &Glance, page: Page) -> Page {
    let verdict = Verdict::of(console, lang, glance);
    let row = |one: &super::super::verdict::Exception| {
        vec![Cell::health(lang, one.health), Cell::link(one.name.as_str(), one.href.as_str())]
    };
    let mut rows: Vec<Vec<Cell>> = verdict.exceptions.iter().take(NAMED).map(row).collect();
    if let Some(next) = verdict.exceptions.get(NAMED) {
        let more = format!("{} {}", lang.t("其余需要关注的：", "More to look at:"), verdict.exceptions.len() - NAMED);
        rows.push(vec![Cell::health(lang, next.health), Cell::link(more, "/console/monitor")]);
    }
    rows.push(vec![Cell::health(lang, Health::Well), Cell::link(verdict.sentence(lang), "/console/monitor")]);
    page.table(lang.t("数据接收与共享", "What flows"), &[lang.t("状态", "state"), lang.t("名称", "name")], rows)
}

/// New alerts of each of the last days.
async fn new_alerts(store: &Store, viewer: &Viewer) -> Result<Part, Error> {
    let lang = viewer.lang;
    // Days of China, counted from 1970.
    let day = |at: i64| (at + 8 * 3_600_000) / clock::DAY_MS;
    let today = day(clock::millis());
    let since = (today - DAYS + 1) * clock::DAY_MS - 8 * 3_600_000;
    let sql = "SELECT (at + 28800000) / 86400000 AS day, COUNT(*) FROM alert WHERE at >= $1 \
               AND ($2 = '' OR substr(division, 1, length($2)) = $2) GROUP BY (at + 28800000) / 86400000";
    let rows = store.read(sql, &[since.into(), viewer.division.as_str().into()]).await?;
    let counts: BTreeMap<i64, i64> = rows.iter().map(|row| (row.int(0), row.int(1))).collect();
    let most = counts.values().copied().max().unwrap_or_default().max(1);
    let name = |number: i64| clock::iso_date(due::day(number * clock::DAY_MS));
    let bars = (today - DAYS + 1..=today).map(|day| {
        let count = counts.get(&day).copied().unwrap_or_default();
        Bar { name: name(day), value: thousands(count), share: count * 100 / most }
    });
    let caption = lang.t("近 30 天新增预警", "New alerts of thirty days").to_owned();
    Ok(Part::Days { caption, bars: bars.collect(), from: name(today - DAYS + 1), to: name(today) })
}

/// Money concerned, by rule.
fn money(console: &Console, lang: Lang, alerts: &[Sum]) -> Part {
    let mut sums: BTreeMap<&str, i64> = BTreeMap::new();
    for sum in alerts.iter().filter(|sum| sum.amount > 0) {
        *sums.entry(sum.rule.as_str()).or_default() += sum.amount;
    }
    let mut sums: Vec<(&str, i64)> = sums.into_iter().collect();
    sums.sort_by_key(|(_, fen)| std::cmp::Reverse(*fen));
    let most = sums.first().map_or(1, |(_, fen)| *fen).max(1);
    let bar = |(rule, fen): (&str, i64)| Bar {
        name: console.rule(lang, rule),
        value: super::registers::yuan(fen),
        share: (fen * 100 / most).max(1),
    };
    let caption = lang.t("待处理预警涉及资金（元）", "Money of open alerts, yuan").to_owned();
    Part::Shares { caption, bars: sums.into_iter().map(bar).collect() }
}

/// `POST /console/find`: from the head of every page.
pub(in super::super) async fn find(State(console): State<Arc<Console>>, act: Act) -> Response {
    let word = act.fields.get("q");
    // A number of a person, or a name with the end of one.
    if super::super::desk::is_personal(word) || super::citizens::name_and_end(word).is_some() {
        return show(&act.viewer, super::citizens::ask(&act.viewer, word));
    }
    super::records::look(&console, &act.viewer, word).await
}

/// `POST /console/filter`: what is looked for in a table goes sealed into its address.
pub(in super::super) async fn filter(State(console): State<Arc<Console>>, act: Act) -> Response {
    let (page, word) = (super::login::back(act.fields.get("page")), act.fields.get("find"));
    if let Err(fault) = super::super::desk::refuse_personal(word) {
        return view::fault(&act.viewer, &fault);
    }
    let find = if word.is_empty() { String::new() } else { console.hub.keys.seal(word.as_bytes()) };
    let wishes = [("t", act.fields.get("t").to_owned()), ("find", find)];
    axum::response::IntoResponse::into_response(axum::response::Redirect::to(&super::super::tables::with(&page, &wishes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Twelve rows passed for all that waits.
    #[test]
    fn the_list_of_work_says_when_there_is_more() {
        assert_eq!(todo_caption(Lang::Zh, 12), "待办事项（按期限）");
        assert!(todo_caption(Lang::Zh, 13).contains("13 件中期限最近的 12 件"));
    }
}
