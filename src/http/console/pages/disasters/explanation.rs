//! What a township says beside its figures: the explanation, the reporter and the lists of persons. All of it may name persons.

use serde_json::Value;

use super::names::place_of;
use crate::{
    Console,
    access::DataAccess,
    masked::MASK,
    pages::{
        payload::{PayloadSide, load_payloads},
        unmask,
    },
    view::{Cell, Page},
    viewer::Viewer,
};
use disaster::{Report, person_lists};
use errors::Fault;

const DATASET: &str = "disaster-report";

pub(super) async fn add(console: &Console, viewer: &Viewer, page: Page, report: &Report) -> Result<Page, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: db::Error| error.fault());
    let event = disaster::event_id_of_report(store, &report.key).await.map_err(failed)?.unwrap_or_default();
    let steps = ledger::trace::steps(store, &event).await.map_err(failed)?;
    let payloads = load_payloads(console, &event, "", &steps).await.map_err(failed)?;
    let record =
        payloads.iter().find(|payload| payload.side == PayloadSide::Before).map(|payload| payload.record()).unwrap_or_default();
    let reason = viewer.unmask_reason.as_deref();
    if let Some(reason) = reason {
        console
            .audit_access(viewer, &[DataAccess { what: "lists", about: &report.key, system: DATASET, dataset: DATASET }], reason)
            .await?;
    }
    let text = |value: &Value| match value.as_str().filter(|text| !text.is_empty()) {
        None => Cell::from("–"),
        Some(text) => (if reason.is_some() { text } else { MASK }).into(),
    };
    let mut page = unmask::offer(viewer, page).pairs(
        lang.t("填报说明", "Explanation"),
        [
            (lang.t("填报人", "Reporter"), text(&record["reporter"]["name"])),
            (lang.t("联系电话", "Telephone"), text(&record["reporter"]["phone"])),
            (lang.t("文字说明", "Narrative"), text(&record["narrative"])),
        ],
    );
    let lists =
        match person_lists::read(store, &console.hub.keys, &report.key, reason.is_some(), reason.unwrap_or_default()).await {
            Err(fault) if fault.code == disaster::NO_REPORT => Vec::new(),
            lists => lists?,
        };
    for list in lists {
        let caption = match list.kind.as_str() {
            "deaths" => lang.t("死亡失踪人员台账", "Dead and missing"),
            "collapsed" => lang.t("倒损住房户台账", "Owners of collapsed houses"),
            _ => lang.t("冬春救助人员台账", "Recipients of winter aid"),
        };
        let row = |person: &Value| {
            let [name, number, division, note] =
                ["name", "id_number", "division_code", "note"].map(|field| person[field].as_str().unwrap_or_default());
            vec![name.into(), number.into(), place_of(division).into(), note.into()]
        };
        page = page.list(caption, lang.t("姓名|证件号|地点|备注", "name|ID number|place|note"), list.persons.iter().map(row), "");
    }
    Ok(page)
}
