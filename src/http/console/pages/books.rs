//! The daily reconciliation page: by source system, by verification provider and by medical institution.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{
    super::{
        Console,
        dashboard::DashboardSnapshot,
        form::Fields,
        i18n::Lang,
        view::{Cell, Form, Input, Page, duration_cell, show},
        viewer::Viewer,
    },
    settlements,
};
use db::Store;
use errors::Fault;
use ledger::books::{self, BalanceRow};
use model::{agreements::partner::Partner, clock};
use verification::providers::{ProviderConfig, ProviderRegistry};

/// Handles `GET /console/books?date=…`: shows one day's reconciliation of records by source system, verification queries by
/// provider, and settlements by hospital or pharmacy. Without a valid date, shows the newest day that has data.
pub(in super::super) async fn books(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let page = async {
        let page = day(&console, &viewer, fields.get("date")).await?;
        let snapshot = console.dashboard_snapshot().await.map_err(|error| error.fault())?;
        Ok(waiting(&console, viewer.lang, page, &snapshot))
    };
    show(&viewer, page.await)
}

/// Adds to `page` the table of partners that have not yet fetched some of their deliveries, although the hub counts these as
/// delivered. Each row has the number waiting and the age of the oldest.
fn waiting(console: &Console, lang: Lang, page: Page, snapshot: &DashboardSnapshot) -> Page {
    let row = |partner: &Partner| {
        let pickup = snapshot.pickups.get(&partner.slug).filter(|pickup| pickup.waiting > 0)?;
        let state =
            if pickup.has_fetched { lang.t("待领取", "waits") } else { lang.t("从未领取", "never fetched anything") };
        let name = Cell::link(lang.t(&partner.name, &partner.slug), format!("/console/partners/{}", partner.slug));
        let age = duration_cell(lang, (clock::millis() - pickup.since).max(0) / 1000);
        Some(vec![name, state.into(), Cell::count(pickup.waiting), age])
    };
    let rows = console.hub.agreements.partners().iter().filter_map(row).collect();
    let heads =
        [lang.t("对接单位", "receiver"), lang.t("状态", "state"), lang.t("数量", "deliveries"), lang.t("最早", "the oldest")];
    let none = lang.t("已推送的数据均已被接收。", "Everything that was delivered has been received.");
    let caption = lang.t("已推送、待领取（目前，全部日期）", "Delivered but not fetched yet (all days)");
    page.table_or(caption, &heads, rows, none)
}

async fn day(console: &Console, viewer: &Viewer, requested: &str) -> Result<Page, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: db::Error| error.fault());
    let newest = ledger::repository::books::newest_bookdate(store).await.map_err(failed)?;
    let date = clock::parse_day(requested).map(clock::iso_date).or(newest).unwrap_or_else(|| clock::iso_date(clock::today()));
    let lines = console.hub.recent.day(store, &date, books::waiting(store).await.map_err(failed)?).await.map_err(failed)?;
    let institutions = settlements::days::load(console, viewer, &date).await?;
    let gaps = lines.iter().filter(|line| line.gap != 0).count();
    let differences: i64 = institutions.iter().map(|one| one.differences).sum();
    let (look, verdict) = verdict(lang, lines.is_empty() && institutions.is_empty(), gaps, differences);
    let input = Input::day("date", lang.t("日期", "Day"), &date);
    let form = Form::get(lang.t("选择日期", "Choose a day"), "/console/books", vec![input], lang.t("查看", "Show"));
    let page = Page::new(&format!("{} {date}", lang.t("数据对账", "Reconciliation"))).note(look, verdict).with(form);
    let page = queries(store, &console.hub.books().providers, lang, systems(console, lang, page, &lines), &date)
        .await
        .map_err(failed)?;
    Ok(settlements::days::table(lang, page, &date, &institutions))
}

/// Returns the style and text of a day's verdict. `gaps` counts the systems with missing records, and `differences` the open
/// settlement differences.
fn verdict(lang: Lang, is_empty: bool, gaps: usize, differences: i64) -> (&'static str, String) {
    let records = lang.pick(format!("{gaps} 个系统的记录有差额"), format!("{gaps} systems have a gap"));
    let settlements =
        lang.pick(format!("医疗救助结算有 {differences} 笔差异未处理"), format!("{differences} settlement differences are open"));
    let problems: Vec<String> =
        [(gaps > 0).then_some(records), (differences > 0).then_some(settlements)].into_iter().flatten().collect();
    match problems.join(lang.t("，", ", and ")) {
        _ if is_empty => ("", lang.t("这一天没有可对账的数据。", "There is nothing to reconcile on that day.").to_owned()),
        none if none.is_empty() => ("good", lang.t("对账平衡", "The reconciliation balances").to_owned()),
        problems => ("bad", lang.pick(format!("对账不平：{problems}。"), format!("It does not balance: {problems}."))),
    }
}

/// Returns the headings of the source system and of [`balance_cells`].
pub(super) fn balance_heads(lang: Lang) -> &'static str {
    lang.t(
        "来源系统|已接收|已推送|校验未通过|待人工处理|已有新数据|重复数据|处理中|差额|已核销",
        "system|received|delivered|rejected|parked|superseded|duplicate|in flight|gap|lost",
    )
}

pub(super) fn balance_cells(numbers: [i64; 9]) -> [Cell; 9] {
    let [.., gap, _] = numbers;
    let mut cells = numbers.map(Cell::count);
    cells[7] = Cell::error_count(gap);
    cells
}

fn systems(console: &Console, lang: Lang, page: Page, lines: &[BalanceRow]) -> Page {
    let with_links = |numbers: [i64; 9], href: &str| {
        let mut cells = balance_cells(numbers);
        for column in [2, 3].into_iter().filter(|column| numbers[*column] > 0) {
            href.clone_into(&mut cells[column].href);
        }
        cells
    };
    let row = |line: &BalanceRow| {
        let cells = with_links(line.numbers(), &format!("/console/failures?system={}", line.system));
        std::iter::once(console.origin(lang, &line.system)).chain(cells).collect()
    };
    let total = std::array::from_fn(|column| lines.iter().map(|line| line.numbers()[column]).sum());
    let none = lang.t("这一天没有收到记录。", "Nothing was received on that day.");
    page.list(lang.t("按业务系统", "By system"), balance_heads(lang), lines.iter().map(row), none)
        .with_total(std::iter::once(lang.t("合计", "Total").into()).chain(with_links(total, "/console/failures")).collect())
}

/// Adds to `page` the table of asset verification queries made on `date`, per data provider such as a bank: total, answered,
/// failed or expired, other (cancelled or refused), and open.
async fn queries(store: &Store, providers: &ProviderRegistry, lang: Lang, page: Page, date: &str) -> Result<Page, db::Error> {
    let from = clock::beginning_of(date).unwrap_or(0);
    let to = from + clock::DAY_MS;
    let mut by_provider: BTreeMap<String, BTreeMap<String, i64>> = BTreeMap::new();
    for queries in verification::repository::requests::query_counts_by_provider(store, from, to).await? {
        by_provider.entry(queries.provider).or_default().insert(queries.state, queries.count);
    }
    let row = |source: &ProviderConfig| {
        let none = BTreeMap::new();
        let states = by_provider.get(source.code()).unwrap_or(&none);
        let of = |names: &[&str]| names.iter().filter_map(|name| states.get(*name)).sum::<i64>();
        let name = Cell::link(lang.t(&source.name, source.code()), format!("/console/partners/{}", source.partner));
        let open = of(&["CREATED", "SENT", "ACKED"]);
        let bad = of(&["FAILED", "EXPIRED"]);
        let accounted = of(&["ANSWERED"]) + open + bad;
        let all = states.values().sum::<i64>();
        vec![
            name,
            Cell::count(all),
            Cell::count(of(&["ANSWERED"])),
            Cell::error_count(bad),
            Cell::count(all - accounted),
            Cell::count(open),
        ]
    };
    let heads = lang
        .t("提供方|当日查询|已答复|失败与超时|其他|待答复", "provider|asked on that day|answered|failed or expired|other|open");
    let rows = if by_provider.is_empty() { Vec::new() } else { providers.iter().map(row).collect() };
    let none = lang.t("这一天没有发出查询。", "No queries were sent on that day.");
    Ok(page.table_or(
        lang.t("按提供方：家庭经济状况核对", "By provider: verification"),
        &heads.split('|').collect::<Vec<_>>(),
        rows,
        none,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_day_with_data_and_no_difference_balances() {
        let look = |is_empty, gaps, differences| verdict(Lang::Zh, is_empty, gaps, differences).0;
        assert_eq!([look(false, 0, 0), look(false, 0, 3), look(false, 1, 0), look(true, 0, 0)], ["good", "bad", "bad", ""]);
    }
}
