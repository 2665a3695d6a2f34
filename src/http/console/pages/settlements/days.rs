//! Settlements by institution and day.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{InstitutionNames, service};
use crate::{
    Console,
    form::Fields,
    i18n::Lang,
    names,
    pages::audit_log::yuan,
    table_params::MAX_EXPORT_ROWS,
    view::{Cell, Form, Health, Input, Page, division_name, format_timestamp, show},
    viewer::Viewer,
};
use errors::Fault;
use model::clock;
use settlement::overview::{self, DayTotals, SettlementLine};

/// One institution's day.
#[derive(Default)]
pub(crate) struct InstitutionDay {
    name: String,
    totals: DayTotals,
    /// The number of undecided differences.
    pub differences: i64,
}

/// Loads the institutions that have settlements or differences on `date` for the viewer's division.
pub(crate) async fn load(console: &Console, viewer: &Viewer, date: &str) -> Result<Vec<InstitutionDay>, Fault> {
    let totals = overview::day_totals(&console.hub.store, date, &viewer.division).await.map_err(|error| error.fault())?;
    let day = |totals: DayTotals| (totals.institution.clone(), InstitutionDay { totals, ..InstitutionDay::default() });
    let mut all: BTreeMap<String, InstitutionDay> = totals.into_iter().map(day).collect();
    for difference in
        service(console, viewer).differences_of_division(date, &viewer.division).await.map_err(|error| error.fault())?
    {
        all.entry(difference.institution).or_default().differences += 1;
    }
    let names = InstitutionNames::load(console, all.keys().map(String::as_str).collect()).await?;
    let named = |(institution, day): (String, InstitutionDay)| InstitutionDay {
        name: names.of(&institution),
        totals: DayTotals { institution, ..day.totals },
        ..day
    };
    Ok(all.into_iter().map(named).collect())
}

/// Adds the table of one day's institutions.
pub(crate) fn table(lang: Lang, page: Page, date: &str, all: &[InstitutionDay]) -> Page {
    let cells = |name: Cell, days: &[InstitutionDay]| {
        let sum = |of: fn(&InstitutionDay) -> i64| days.iter().map(of).sum::<i64>();
        let differences = Cell::error_count(sum(|day| day.differences));
        vec![
            name,
            Cell::count(sum(|day| day.totals.settlements)),
            Cell::count(sum(|day| day.totals.reversals)),
            Cell::number(yuan(sum(|day| day.totals.aid))),
            if sum(|day| day.differences) == 0 {
                differences
            } else {
                differences.to(format!("/console/settlements/differences?date={date}"))
            },
        ]
    };
    let row = |day: &InstitutionDay| {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        let query = query.append_pair("institution", &day.totals.institution).append_pair("date", date).finish();
        cells(Cell::link(day.name.as_str(), format!("/console/settlements/lines?{query}")), std::slice::from_ref(day))
    };
    let heads = lang.t(
        "医药机构|结算（笔）|冲正（笔）|救助净额（元）|未处理差异",
        "institution|settlements|reversals|net aid, yuan|open differences",
    );
    let none = lang.t("这一天没有医疗救助结算。", "Nothing was settled on that day.");
    page.list(lang.t("医疗救助结算", "Medical settlements"), heads, all.iter().map(row), none)
        .with_total(cells(lang.t("合计", "Total").into(), all))
}

async fn chosen_day(console: &Console, fields: &Fields) -> Result<String, Fault> {
    if let Some(day) = clock::parse_day(fields.get("date")) {
        return Ok(clock::iso_date(day));
    }
    let last = overview::last_day(&console.hub.store).await.map_err(|error| error.fault())?;
    Ok(last.unwrap_or_else(|| clock::iso_date(clock::today())))
}

/// Handles `GET /console/settlements?date=…`. Without a date, it shows the last day that has settlements.
pub(crate) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let (lang, fields) = (viewer.lang, Fields::parse(query.unwrap_or_default().as_bytes()));
    let page = async {
        let date = chosen_day(&console, &fields).await?;
        let all = load(&console, &viewer, &date).await?;
        let sum = |of: fn(&InstitutionDay) -> i64| all.iter().map(of).sum::<i64>();
        let (count, aid, open) = (sum(|day| day.totals.settlements), yuan(sum(|day| day.totals.aid)), sum(|day| day.differences));
        let sentence = lang.pick(
            format!("{date} 共结算 {count} 笔，救助净额 {aid} 元，{open} 笔对账差异未处理。"),
            format!("On {date}, {count} bills were settled with {aid} yuan of aid. {open} differences are open."),
        );
        let everywhere = service(&console, &viewer).differences_of_division("", &viewer.division).await;
        let elsewhere = everywhere.map_err(|error| error.fault())?.iter().filter(|one| one.date != date).count();
        let sentence = match elsewhere {
            0 => sentence,
            _ => {
                sentence
                    + &lang
                        .pick(format!("其他日期还有 {elsewhere} 笔差异未处理。"), format!(" Other days have {elsewhere} more."))
            }
        };
        let inputs = vec![Input::day("date", lang.t("结算日期", "Day"), &date)];
        let page = super::page(lang, lang.t("医疗救助", "Medical assistance"))
            .note(if open > 0 || elsewhere > 0 { "warn" } else { "" }, sentence)
            .with(Form::get(lang.t("选择日期", "Choose a day"), "/console/settlements", inputs, lang.t("查看", "Show")));
        Ok(table(lang, page, &date, &all))
    };
    show(&viewer, page.await)
}

/// Handles `GET /console/settlements/lines?institution=…&date=…`: lists one institution's settlements and reversals.
pub(crate) async fn lines(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let (lang, fields) = (viewer.lang, Fields::parse(query.unwrap_or_default().as_bytes()));
    let page = async {
        let (institution, date) = (fields.get("institution"), chosen_day(&console, &fields).await?);
        let limit = i64::try_from(MAX_EXPORT_ROWS).unwrap_or(i64::MAX);
        let lines = overview::lines(&console.hub.store, institution, &date, &viewer.division, limit)
            .await
            .map_err(|error| error.fault())?;
        let name = InstitutionNames::load(&console, vec![institution]).await?.of(institution);
        let heads = lang.t(
            "结算单号|时间|类别|救助县区|总费用（元）|救助金额（元）|个人自付（元）|状态|清算单",
            "number|at|service|paying county|total|aid|paid by the patient|state|statement",
        );
        let none = lang.t("这一天没有本区划救助对象的结算。", "No bill of your division was settled on that day.");
        let page = super::page(lang, &format!("{name} {date}"));
        Ok(page
            .list(lang.t("结算明细", "Settlements"), heads, lines.iter().map(|line| line_row(lang, line)), none)
            .note_limit_at(lang, limit))
    };
    show(&viewer, page.await)
}

fn line_row(lang: Lang, line: &SettlementLine) -> Vec<Cell> {
    let state = match line.status.as_str() {
        _ if !line.reverses.is_empty() => Cell::tag(lang.t("冲正记录", "reversal"), Health::Warn),
        status @ ("REVERSED" | "ADJUSTED") => Cell::tag(lang.t("已冲正", status), Health::Idle),
        status => Cell::tag(names::code(lang, "settle_status", status), Health::Healthy),
    };
    let [total, aid, personal] = [line.total, line.aid, line.personal].map(|fen| Cell::number(yuan(fen)));
    vec![
        Cell::code(line.settle_no.as_str()).to(format!("/console/records?q={}", line.settle_no)),
        format_timestamp(line.settled_at).into(),
        names::code(lang, "med_service", &line.service).into(),
        division_name(&line.county).into(),
        total,
        aid,
        personal,
        state,
        Cell::code(line.clearing_no.as_str()),
    ]
}
