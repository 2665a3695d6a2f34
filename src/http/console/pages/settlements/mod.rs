//! The medical assistance pages: settlements by institution and day, reconciliation differences, and clearing statements.

pub(super) mod days;
pub(super) mod differences;
pub(super) mod statements;

use std::collections::BTreeMap;

use crate::{
    Console,
    i18n::Lang,
    view::{Cell, Page, Part},
    viewer::Viewer,
};
use errors::Fault;
use settlement::processing::SettlementService;
use versions::{latest, repository::facts::institution_objects};

/// Returns the settlement service, with the viewer as the officer whom the audit log names. It cannot settle new bills.
fn service(console: &Console, viewer: &Viewer) -> SettlementService {
    let hub = &console.hub;
    SettlementService::of_hub(hub.store.clone(), hub.keys.clone(), None, &hub.config.settlement).of_officer(viewer.name.clone())
}

/// Begins a page with the tabs that lead to the others.
fn page(lang: Lang, title: &str) -> Page {
    let tabs =
        [("结算", "Settlements", ""), ("对账差异", "Differences", "/differences"), ("清算单", "Statements", "/statements")];
    Page::new(title)
        .with(Part::Tabs(tabs.map(|(zh, en, path)| (lang.t(zh, en).to_owned(), format!("/console/settlements{path}"))).to_vec()))
}

/// The names of hospitals and pharmacies, by institution code.
struct InstitutionNames(BTreeMap<String, String>);

impl InstitutionNames {
    async fn load(console: &Console, codes: Vec<&str>) -> Result<Self, Fault> {
        let (store, failed) = (&console.hub.store, |error: db::Error| error.fault());
        let objects = institution_objects(store, &codes).await.map_err(failed)?;
        let records = latest::readable(store, &console.hub.keys, &objects).await.map_err(failed)?;
        let named =
            records.iter().filter_map(|event| Some((event.subject.clone(), event.data.record["name"].as_str()?.to_owned())));
        Ok(Self(named.collect()))
    }

    /// Returns an institution's name, or its code if no system has reported a name.
    fn of(&self, code: &str) -> String {
        self.0.get(code).map_or(code, String::as_str).to_owned()
    }
}

/// Converts decimal yuan, as the settlement service returns them, to a cell with thousands separators.
fn money(text: &str) -> Cell {
    Cell::number(text.replace('.', "").parse().map_or_else(|_| text.to_owned(), super::audit_log::yuan))
}
