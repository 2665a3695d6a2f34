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
    audit_log::yuan,
};
use db::Store;
use ledger::books;
use model::{agreements::partner::Partner, clock};
use verification::providers::{ProviderConfig, ProviderRegistry};

/// Handles `GET /console/books?date=…`: shows one day's reconciliation of records by source system, verification queries by
/// provider, and settlements by hospital or pharmacy. Without a valid date, shows the newest day that has data.
pub(in super::super) async fn books(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let page = async {
        let page = day(&console, viewer.lang, fields.get("date")).await?;
        let snapshot = console.dashboard_snapshot().await?;
        Ok(waiting(&console, viewer.lang, page, &snapshot))
    };
    show(&viewer, page.await.map_err(|error: db::Error| error.fault()))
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

async fn day(console: &Console, lang: Lang, requested: &str) -> Result<Page, db::Error> {
    let store = &console.hub.store;
    let newest = ledger::repository::books::newest_bookdate(store).await?.unwrap_or_else(|| clock::iso_date(clock::today()));
    let date = if clock::parse_day(requested).is_some() { requested.to_owned() } else { newest };
    let input = Input::day("date", lang.t("日期", "Day"), &date);
    let form = Form::get(lang.t("选择日期", "Choose a day"), "/console/books", vec![input], lang.t("查看", "Show"));
    let page = Page::new(&format!("{} {date}", lang.t("数据对账", "Reconciliation"))).with(form);
    let page = systems(console, lang, page, &date).await?;
    let page = queries(store, &console.hub.books().providers, lang, page, &date).await?;
    settlements(store, lang, page, &date).await
}

async fn systems(console: &Console, lang: Lang, page: Page, date: &str) -> Result<Page, db::Error> {
    let store = &console.hub.store;
    let lines = console.hub.recent.day(store, date, books::waiting(store).await?).await?;
    let gaps = lines.iter().filter(|line| line.gap != 0).count();
    let page = match gaps {
        0 => page.note("good", lang.t("对账平衡", "The reconciliation balances")),
        _ => page.note("bad", lang.t("对账不平，见差额一栏", "The reconciliation does not balance: see the gap column")),
    };
    let heads = lang.t(
        "来源系统|已接收|已推送|校验未通过|待人工处理|已有新数据|重复数据|处理中|差额|已核销",
        "system|received|delivered|rejected|parked|superseded|duplicate|in flight|gap|lost",
    );
    let shown = heads.split('|').count() - usize::from(lines.iter().all(|line| line.lost == 0));
    let rows = lines.iter().map(|line| {
        let [numbers @ .., gap, lost] = line.numbers();
        let cells = numbers.into_iter().map(Cell::count).chain([Cell::error_count(gap), Cell::count(lost)]);
        std::iter::once(console.origin(lang, &line.system)).chain(cells).take(shown).collect()
    });
    let none = lang.t("这一天没有收到记录。", "Nothing was received on that day.");
    Ok(page.table_or(lang.t("按业务系统", "By system"), &heads.split('|').take(shown).collect::<Vec<_>>(), rows.collect(), none))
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

/// Adds to `page` the table of medical assistance settlements on `date` per hospital or pharmacy, with the open differences
/// from the nightly reconciliation.
async fn settlements(store: &Store, lang: Lang, page: Page, date: &str) -> Result<Page, db::Error> {
    let open = settlement::open_differences_by_institution(store, date).await?;
    // Values are [settlements, aid, differences]. An institution may have differences but no settlements at the hub.
    let mut all: BTreeMap<String, [i64; 3]> =
        open.into_iter().map(|(institution, differences)| (institution, [0, 0, differences])).collect();
    for totals in settlement::day_totals_by_institution(store, date).await? {
        let [settled, aid, _] = all.entry(totals.institution).or_default();
        (*settled, *aid) = (totals.settlements, totals.aid);
    }
    let rows = all.into_iter().map(|(institution, [settled, aid, differences])| {
        vec![institution.into(), Cell::count(settled), Cell::number(yuan(aid)), Cell::error_count(differences)]
    });
    let heads = lang.t("机构|结算|救助金额（元）|未平差异", "institution|settlements|aid, yuan|open differences");
    let none = lang.t("这一天没有医疗救助结算。", "Nothing was settled on that day.");
    Ok(page.table_or(lang.t("医疗救助结算", "Medical settlement"), &heads.split('|').collect::<Vec<_>>(), rows.collect(), none))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Part;

    #[tokio::test]
    async fn shows_a_difference_for_an_institution_without_settlements() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO recon_line (settled_on, institution, idem_key, result, hub_aid, site_aid, state, at) \
                   VALUES ('2017-07-03', 'H1', 'H1-Z1-1', 'SITE_ONLY', 0, 500, 'open', 0)";
        store.write(sql, &[]).await.unwrap();
        let page = settlements(&store, Lang::En, Page::new(""), "2017-07-03").await.unwrap();
        let Some(Part::Table(table)) = page.parts.last() else { panic!("no table") };
        let cells: Vec<&str> = table.rows.iter().flatten().map(|cell| cell.text.as_str()).collect();
        assert_eq!(cells, ["H1", "0", "0.00", "1"]);
    }
}
