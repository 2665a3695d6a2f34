//! What is known about the persons of a review task: their source systems, their benefits and their files.

use std::collections::BTreeSet;

use crate::{
    Console,
    pages::citizens::{file_link, keys_of, sections::facts},
    view::Page,
    viewer::Viewer,
};
use errors::Fault;
use identity::index::review::ReviewTask;

pub(super) async fn add_table(console: &Console, viewer: &Viewer, page: Page, task: &ReviewTask) -> Result<Page, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: db::Error| error.fault());
    let persons = [(lang.t("人员甲", "First person"), &task.person_key), (lang.t("人员乙", "Second person"), &task.other_key)];
    let mut rows = Vec::new();
    for (label, key) in persons.into_iter().take(if task.is_about_one() { 1 } else { 2 }) {
        let person = console.stewardship()?.index.person(key).await.map_err(failed)?;
        let systems: BTreeSet<String> =
            person.iter().flat_map(|person| &person.records).map(|record| console.system(lang, &record.system)).collect();
        let facts = facts(store, &keys_of(store, key.as_str()).await.map_err(failed)?).await.map_err(failed)?;
        let datasets: BTreeSet<&str> = facts.iter().map(|fact| fact.dataset.as_str()).collect();
        let counted = |dataset: &str| {
            format!("{} × {}", console.dataset(lang, dataset), facts.iter().filter(|fact| fact.dataset == dataset).count())
        };
        let [systems, benefits] = [systems.into_iter().collect::<Vec<_>>(), datasets.into_iter().map(counted).collect()];
        let [systems, benefits] = [systems, benefits].map(|names| names.join(lang.t("、", ", ")).into());
        rows.push(vec![
            label.into(),
            systems,
            benefits,
            file_link(console, viewer, lang.t("查看档案", "Open the file"), key.as_str()).await?,
        ]);
    }
    let heads = lang.t("人员|来源系统|待遇和业务|档案", "person|systems|benefits and cases|file");
    Ok(page.list(lang.t("来源和待遇", "Sources and benefits"), heads, rows, ""))
}
