//! The home page: the work pending for the user's role and division, ordered by deadline, and the overall health.

mod todo;

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, http::StatusCode, response::Response};

use super::super::{
    Console,
    dashboard::DashboardSnapshot,
    form::SubmittedForm,
    i18n::Lang,
    table_params,
    verdict::HealthSummary,
    view::{self, Bar, BarChart, Cell, Health, Page, Part, WorkCard, format_timestamp, show, thousands},
    viewer::Viewer,
};
use auth::role::Permission;
use community::deadlines;
use db::{Error, Store};
use disputes::list::{self, Dispute};
use model::clock;
use supervision::actions::AlertTask;
use todo::{MAX_LOADED, SHOWN, disasters, dispute, failures, reviews, reviews_due, soonest, todo_caption, todo_table};
use versions::repository::alert_list::{AlertFilter, AlertOrder, AlertTotals};

/// Maximum number of health problems listed by name.
const MAX_NAMED: usize = 6;
const DAYS: i64 = 30;

/// Handles `GET /console`: shows the user's work list.
pub(in super::super) async fn home_page(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let page = compose(&console, &viewer).await;
    show(&viewer, page.map_err(|error| error.fault()))
}

/// Responds with the console's 404 page to an unknown path under `/console/`.
pub(in super::super) async fn no_page(viewer: Viewer) -> Response {
    let lang = viewer.lang;
    let text = lang.t("请检查网址，或从菜单进入。", "Check the address, or choose from the menu.");
    let page = Page::new(lang.t("没有这个页面", "There is no such page")).note("bad", text);
    view::render(&viewer, page, StatusCode::NOT_FOUND)
}

async fn compose(console: &Console, viewer: &Viewer) -> Result<Page, Error> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let snapshot = console.dashboard_snapshot().await?;
    let alerts = Alerts::read(console, &viewer.division).await?;
    let mut disputed = super::disputes::list_visible(console, viewer, "open").await?;
    let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let is_truncated = number(disputed.len()) == super::disputes::MAX_DISPUTES;
    // An answered dispute waits for its receivers, not for an officer.
    disputed.retain(|one| matches!(one.state.as_str(), "opened" | "sent"));
    let today = clock::iso_date(clock::today());
    let (mut todo, mut unloaded, mut unloaded_due) = (Vec::new(), 0, 0);
    if viewer.may(Permission::Decide) {
        todo.extend(reviews(console, viewer).await?);
        if number(todo.len()) == MAX_LOADED {
            unloaded = (viewer.waits.reviews - MAX_LOADED).max(0);
            // The loaded tasks are the oldest, so they are the first to be due.
            unloaded_due = (reviews_due(store, &viewer.division, &today).await? - MAX_LOADED).max(0);
        }
        if is_truncated {
            unloaded += (viewer.waits.disputes - number(disputed.len())).max(0);
            let read = number(disputed.iter().filter(|one| one.due_on <= today).count());
            unloaded_due += (list::count_due(store, &viewer.division, &today).await? - read).max(0);
        }
        todo.extend(disputed.iter().map(|one| dispute(console, lang, one)));
        todo.extend(disasters(store, viewer, &today).await?);
    }
    todo.extend(todo::approvals(console, viewer, &today).await?);
    if viewer.may(Permission::Replay) {
        todo.extend(failures(console, viewer).await?);
    }
    let mut due = unloaded_due + number(todo.iter().filter(|one| one.due_on <= today).count());
    let mut all = number(todo.len()) + unloaded;
    // Users who cannot act on alerts see them only on the summary card.
    if viewer.may(Permission::Decide) {
        due += alerts.due;
        all += alerts.sums.iter().map(|sum| sum.alerts).sum::<i64>();
        todo.extend(soonest(console, lang, &alerts.soonest).await?);
    }
    // A colleague waits for an approval, so older overdue work must not push it off the list.
    todo.sort_by(|one, other| (!one.is_approval(), &one.due_on).cmp(&(!other.is_approval(), &other.due_on)));
    let caption = todo_caption(lang, all);
    let (due, all) = (thousands(due), thousands(all));
    let mut page = Page::new(lang.t("工作台", "My work"));
    page.counted = format_timestamp(snapshot.at);
    page = page.note(
        "",
        match lang {
            Lang::Zh => format!(
                "{}，您好。今日到期或已逾期 {due} 件，待办共 {all} 件。",
                viewer.display_names.get(&viewer.name).unwrap_or(&viewer.name)
            ),
            Lang::En => format!("{}: {due} items are due today or overdue, {all} are pending in total", viewer.name),
        },
    );
    page = page.with(Part::Works(summary_cards(console, viewer, &alerts, &disputed).await?));
    page = todo_table(lang, page, &caption, todo, &today).width("wide");
    page = health(console, lang, &snapshot, page).width("narrow");
    page = page.with(new_alerts(store, viewer).await?).width("half");
    Ok(page.with(money(console, lang, &alerts.sums)).width("half"))
}

/// The open alerts that a division has to work on: those with the earliest deadlines, and the totals.
struct Alerts {
    soonest: Vec<AlertTask>,
    sums: Vec<AlertTotals>,
    /// Number of alerts that are due today or overdue.
    due: i64,
}

impl Alerts {
    async fn read(console: &Console, division: &str) -> Result<Self, Error> {
        let (filter, store) = (AlertFilter { is_own_work: true, ..AlertFilter::open(division) }, &console.hub.store);
        Ok(Self {
            soonest: filter.page(store, AlertOrder::DueDate, false, 0..SHOWN).await?,
            sums: console.sums(&filter).await?,
            due: filter.count_due(store, &clock::iso_date(clock::today())).await?,
        })
    }
}

/// Builds the summary cards for alerts, identity reviews, verifications and corrections.
async fn summary_cards(
    console: &Console,
    viewer: &Viewer,
    alerts: &Alerts,
    disputed: &[Dispute],
) -> Result<Vec<WorkCard>, Error> {
    let (lang, pending) = (viewer.lang, viewer.waits);
    let high_severity = alerts.sums.iter().filter(|sum| sum.severity == "high").map(|sum| sum.alerts).sum::<i64>();
    let label = |number: i64, zh: &str, en: &str| match lang {
        Lang::Zh => format!("{zh} {}", thousands(number)),
        Lang::En => format!("{} {en}", thousands(number)),
    };
    let banks = verification::repository::requests::count_pending_providers(&console.hub.store, &viewer.division).await?;
    // Compute this only for the earliest deadline, because workdays are counted one day at a time.
    let left = disputed.iter().min_by_key(|one| one.due_on.as_str()).map(Dispute::workdays_left);
    let work = |name: &str, number: i64, page: &str, lines: Vec<(&'static str, String)>| WorkCard {
        name: name.to_owned(),
        number: thousands(number),
        href: format!("/console/{page}"),
        lines,
    };
    let red = |number: i64| if number > 0 { "bad" } else { "" };
    let mut all = vec![
        work(
            lang.t("监管预警", "Alerts"),
            alerts.sums.iter().map(|sum| sum.alerts).sum(),
            "alerts",
            vec![
                (red(high_severity), label(high_severity, "高风险", "high severity")),
                (red(alerts.due), label(alerts.due, "到期", "are due")),
            ],
        ),
        work(
            lang.t("人员核实", "Persons"),
            pending.reviews,
            "reviews",
            vec![("", lang.t("疑似重复人员", "possible duplicates").to_owned())],
        ),
        work(
            lang.t("家庭经济状况核对", "Verification"),
            pending.verifications,
            "checks",
            vec![(red(banks), label(banks, "未答复单位", "have not answered"))],
        ),
        work(
            lang.t("数据更正", "Corrections"),
            pending.disputes,
            "disputes",
            left.map(|left| label(left, "最近一件剩余工作日", "workdays left for the next one due"))
                .map(|text| ("", text))
                .into_iter()
                .collect(),
        ),
    ];
    all.retain(|work| work.href != "/console/reviews" || viewer.may(Permission::Decide));
    Ok(all)
}

/// Adds the home page's health table: up to `MAX_NAMED` current health problems by name, the number of any others, and a
/// summary line.
fn health(console: &Console, lang: Lang, snapshot: &DashboardSnapshot, page: Page) -> Page {
    let summary = HealthSummary::of(console, lang, snapshot);
    let row = |one: &super::super::verdict::HealthProblem| {
        vec![Cell::health(lang, one.health), Cell::link(one.name.as_str(), one.href.as_str())]
    };
    let mut rows: Vec<Vec<Cell>> = summary.problems.iter().take(MAX_NAMED).map(row).collect();
    if let Some(next) = summary.problems.get(MAX_NAMED) {
        let more = format!("{} {}", lang.t("其余需要关注的：", "More problems:"), summary.problems.len() - MAX_NAMED);
        rows.push(vec![Cell::health(lang, next.health), Cell::link(more, "/console/monitor")]);
    }
    rows.push(vec![Cell::health(lang, Health::Healthy), Cell::link(summary.sentence(lang), "/console/monitor")]);
    page.table(lang.t("数据接收与共享", "Data flow"), &[lang.t("状态", "state"), lang.t("名称", "name")], rows)
}

/// Builds the bar chart of new alerts per day for the last 30 days.
async fn new_alerts(store: &Store, viewer: &Viewer) -> Result<Part, Error> {
    let lang = viewer.lang;
    // Days since 1970, in China time.
    let day = |at: i64| (at + 8 * 3_600_000) / clock::DAY_MS;
    let today = day(clock::millis());
    let since = (today - DAYS + 1) * clock::DAY_MS - 8 * 3_600_000;
    let counts = versions::repository::facts::new_alerts_by_day(store, since, &viewer.division).await?;
    let name = |number: i64| clock::iso_date(deadlines::day(number * clock::DAY_MS)).split_off("2017-".len());
    let values = (today - DAYS + 1..=today).map(|day| (name(day), counts.get(&day).copied().unwrap_or_default())).collect();
    Ok(Part::Chart(BarChart {
        caption: lang.t("近 30 天新增预警（条）", "New alerts in the last 30 days").to_owned(), values
    }))
}

/// Builds the bar chart of the amounts involved in open alerts, by rule.
fn money(console: &Console, lang: Lang, alerts: &[AlertTotals]) -> Part {
    let mut sums: BTreeMap<&str, i64> = BTreeMap::new();
    for sum in alerts.iter().filter(|sum| sum.amount > 0) {
        *sums.entry(sum.rule.as_str()).or_default() += sum.amount;
    }
    let mut sums: Vec<(&str, i64)> = sums.into_iter().collect();
    sums.sort_by_key(|(_, fen)| std::cmp::Reverse(*fen));
    let highest = sums.first().map_or(1, |(_, fen)| *fen).max(1);
    let bar = |(rule, fen): (&str, i64)| Bar {
        name: console.rule(lang, rule),
        value: super::audit_log::yuan(fen),
        share: (fen * 100 / highest).max(1),
    };
    let caption = lang.t("待处理预警涉及资金（元）", "Amounts in open alerts (yuan)").to_owned();
    Part::Shares { caption, bars: sums.into_iter().map(bar).collect() }
}

/// Handles `POST /console/find`, the search box in every page header. A term that identifies a person opens the prefilled
/// person search form, which is audited. Any other term searches for records.
pub(in super::super) async fn find(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let term = form.fields.get("q");
    // An ID or phone number, or a name with the end of an ID number, goes to the audited person search.
    if super::super::access::is_personal(term) || super::citizens::parse_name_and_suffix(term).is_some() {
        return show(&form.viewer, super::citizens::search_page(&form.viewer, term));
    }
    let is_name =
        (2..=6).contains(&term.chars().count()) && term.chars().all(|c| model::china::text::is_ideograph(c) || c == '·');
    if is_name && form.viewer.may(Permission::Unmask) {
        let hint = form.viewer.lang.t(
            "同名的人很多，请在姓名后补上证件号后四位。",
            "Many persons share a name. Add the last four characters of the ID number.",
        );
        return show(&form.viewer, super::citizens::search_page(&form.viewer, term).map(|page| page.note("warn", hint)));
    }
    super::records::redirect_to_results(&console, &form.viewer, term)
}

/// Handles `POST /console/filter`, a table's search box: redirects back to the table's page with the search term encrypted in
/// the URL. Resident ID numbers and mobile numbers are rejected.
pub(in super::super) async fn filter(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let (page, term) = (crate::site::safe_return_path(form.fields.get("page")), form.fields.get("find"));
    if let Err(fault) = super::super::access::refuse_personal(term) {
        return view::fault(&form.viewer, &fault);
    }
    let find = table_params::encrypt_search_term(&console.hub.keys, term);
    let params = [("t", form.fields.get("t").to_owned()), ("find", find)];
    axum::response::IntoResponse::into_response(axum::response::Redirect::to(&table_params::with_table_params(&page, &params)))
}
