//! The evidence of an alert: the records that triggered it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{
    Console,
    access::{divisions, not_found},
    i18n::Lang,
    masked,
    record_fields::{field_name, leaves},
    view::{Health, Part, Step, format_timestamp},
    viewer::Viewer,
};
use errors::Fault;
use versions::facts::alert::REPLACED;
use versions::repository::facts::{AlertOrigin, alert_origin, evidence_facts};

const REPLACED_ZH: &str =
    "这条记录已被同一编号的新记录覆盖，不再生效。若新记录不是对它的更正，请来源系统用另一个编号重新报送这条记录。";
const REPLACED_EN: &str = "This record no longer applies, because another record with the same number has replaced it. Unless that was a \
     correction, ask the source to send it again under a different number.";

/// Builds the timeline of the records that triggered the supervision alert `id`, with their values masked. Also returns
/// a sentence that tells them in the order of time.
pub(super) async fn evidence(console: &Console, viewer: &Viewer, id: &str) -> Result<(Part, String), Fault> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let alert = alert_origin(store, id).await.map_err(|error| error.fault())?.ok_or_else(not_found)?;
    let mut objects = vec![alert.object_id.clone()];
    let references: Value = serde_json::from_str(&alert.evidence).unwrap_or_default();
    let replaced = references[REPLACED].as_str();
    for reference in references.as_array().into_iter().flatten() {
        let text = |name: &str| reference[name].as_str().unwrap_or_default();
        objects.extend(console.hub.objects(text("system"), text("dataset"), text("subject")));
    }
    let facts = evidence_facts(store, &objects).await.map_err(|error| error.fault())?;
    let events: Vec<&str> =
        facts.iter().map(|fact| fact.event_id.as_str()).chain([alert.event_id.as_str()]).chain(replaced).collect();
    let event_divisions = divisions(store, &events).await.map_err(|error| error.fault())?;
    let sees = |event: &str| viewer.sees(event_divisions.get(event).map_or("", String::as_str));
    let mut steps: BTreeMap<(String, String), Step> = BTreeMap::new();
    let mut story = BTreeSet::new();
    for fact in &facts {
        let (dataset, event) = (&fact.dataset, &fact.event_id);
        let body: Value =
            console.hub.keys.open(&fact.body).and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let at = day(&body).unwrap_or_else(|| format_timestamp(fact.at).get(..10).unwrap_or_default().to_owned());
        story.insert((at.clone(), happening(console, lang, dataset, &body)));
        let hit = fact.object_id == alert.object_id;
        let step = Step {
            at: at.clone(),
            what: format!("{} · {}", console.system(lang, &fact.system), console.dataset(lang, dataset)),
            health: if hit { Health::Bad } else { Health::Healthy },
            lines: with_deletion_notice(
                lang,
                fact_lines(console, lang, dataset, &body),
                fact.is_deleted.then_some(fact.deleted_on.as_str()),
            ),
            proof: String::new(),
            bodies: Vec::new(),
            href: format!("/console/records/{event}?object={}", fact.object_id),
        };
        steps.insert((at, fact.object_id.clone()), restrict_to_division(lang, step, sees(event)));
    }
    // The rules store no facts for some records. In that case, only link to the record.
    if !steps.keys().any(|(_, object)| *object == alert.object_id) && replaced != Some(alert.event_id.as_str()) {
        let step = version(console, lang, &alert, &alert.event_id);
        steps.insert((step.at.clone(), alert.object_id.clone()), restrict_to_division(lang, step, sees(&alert.event_id)));
    }
    if let Some(event) = replaced {
        let lines = vec![lang.t(REPLACED_ZH, REPLACED_EN).to_owned()];
        let step = Step { at: lang.t("此前", "before").to_owned(), lines, ..version(console, lang, &alert, event) };
        steps.insert(Default::default(), restrict_to_division(lang, step, sees(event)));
    }
    if story.is_empty() {
        story.extend(steps.values().map(|step| (step.at.clone(), step.what.clone())));
    }
    let skipped = story.len().saturating_sub(MAX_HAPPENINGS);
    let story: Vec<String> = story.into_iter().skip(skipped).map(|(at, what)| format!("{at} {what}")).collect();
    let timeline =
        Part::Steps { caption: lang.t("为什么预警", "Evidence").to_owned(), steps: steps.into_values().collect() };
    Ok((timeline, story.join(lang.t("；", "; ")) + lang.t("。", ".")))
}

/// The most records that the opening sentence mentions. It keeps the latest.
const MAX_HAPPENINGS: usize = 5;

/// Says in a few words what a record of the evidence states, such as a death or a payment with its amount.
fn happening(console: &Console, lang: Lang, dataset: &str, body: &Value) -> String {
    let schema = console.hub.registry.latest(&dataset.into());
    let shown =
        |pointer: &str| Some(masked::value(lang, schema, pointer, body.pointer(pointer)?)).filter(|text| text != masked::MASK);
    match (dataset, shown("/amount")) {
        ("funeral-record", _) => lang.t("死亡", "died").to_owned(),
        ("assistance-payment", Some(amount)) => lang.pick(format!("发放 {amount} 元"), format!("was paid {amount} yuan")),
        _ => {
            let details: Vec<String> = ["/category", "/kind", "/status"].into_iter().filter_map(shown).collect();
            let name = console.dataset(lang, dataset);
            if details.is_empty() { name } else { format!("{name}（{}）", details.join(lang.t("，", ", "))) }
        }
    }
}

/// Builds a step of the evidence timeline that links to one version of the record that triggered the alert, without showing its
/// values. `event` is that version's event ID.
fn version(console: &Console, lang: Lang, alert: &AlertOrigin, event: &str) -> Step {
    Step {
        at: format_timestamp(alert.at).get(..10).unwrap_or_default().to_owned(),
        what: format!("{} · {}", console.system(lang, &alert.system), console.dataset(lang, &alert.dataset)),
        health: Health::Bad,
        lines: Vec::new(),
        proof: String::new(),
        bodies: Vec::new(),
        href: format!("/console/records/{event}?object={}", alert.object_id),
    }
}

/// Prepends a "deleted by the source" notice to the display `lines` of an alert's evidence record, if `deleted_on` is `Some`. A
/// non-empty date is shown too, because the alert may depend on it.
///
/// A closed alert still refers to a deleted record's last version, which must not look current.
fn with_deletion_notice(lang: Lang, mut lines: Vec<String>, deleted_on: Option<&str>) -> Vec<String> {
    if let Some(day) = deleted_on {
        if !day.is_empty() {
            lines.insert(0, format!("{}{day}", lang.t("删除日期：", "Deleted on: ")));
        }
        lines.insert(0, lang.t("来源系统已删除该记录。", "The source has deleted this record.").to_owned());
    }
    lines
}

/// Removes the record link from a step of an alert's evidence timeline and adds an "outside your division" notice, unless
/// `is_visible` is true. The masked values stay. This happens when a delegated alert is based on another county's record.
fn restrict_to_division(lang: Lang, mut step: Step, is_visible: bool) -> Step {
    if !is_visible {
        step.href.clear();
        let text = lang.t(
            "该记录不属于本行政区划，详情请向上级民政部门了解。",
            "This record is outside your division. Ask the higher office for details.",
        );
        step.lines.push(text.to_owned());
    }
    step
}

/// Returns the date or month that an evidence record refers to, taken from the first of several known fields such as `died_on`,
/// in a format that sorts chronologically. Returns `None` if it has none of them.
fn day(body: &Value) -> Option<String> {
    let fields = [
        "died_on",
        "cremated_at",
        "registered_at",
        "admit_date",
        "period",
        "from_month",
        "from_date",
        "filed_on",
        "decision_date",
        "apply_date",
        "as_of",
    ];
    let text = fields.iter().find_map(|field| body[*field].as_str())?;
    Some(match text.split_at_checked(4) {
        Some((year, month)) if month.len() == 2 => format!("{year}-{month}"),
        _ => text.get(..10).unwrap_or(text).to_owned(),
    })
}

/// Formats the values that the supervision rules stored for a record as `name：value` lines. Masked values, list items and fields
/// outside the dataset's schema are omitted.
fn fact_lines(console: &Console, lang: Lang, dataset: &str, body: &Value) -> Vec<String> {
    let schema = console.hub.registry.latest(&dataset.into());
    let mut lines = Vec::new();
    leaves(body, "", &mut |pointer, value| {
        let in_schema = schema.is_some_and(|schema| schema.fields.iter().any(|field| field.pointer == pointer && field.leaf));
        if in_schema && !pointer.contains('*') {
            let shown = Some(masked::value(lang, schema, pointer, value)).filter(|text| text != masked::MASK);
            lines.extend(shown.map(|text| format!("{}：{text}", field_name(lang, schema, pointer))));
        }
    });
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A cancelled cremation must not look like proof of a death.
    #[test]
    fn deletion_notice_comes_first() {
        let lines = |deleted_on: Option<&str>| with_deletion_notice(Lang::En, vec!["died".to_owned()], deleted_on);
        assert_eq!(lines(Some("")), ["The source has deleted this record.", "died"]);
        assert_eq!(lines(Some("2018-03-01")), ["The source has deleted this record.", "Deleted on: 2018-03-01", "died"]);
        assert_eq!(lines(None), ["died"]);
    }

    /// Written as `201703`, a month would sort after every day of its year.
    #[test]
    fn months_sort_among_days() {
        let facts =
            [json!({"period": "201703"}), json!({"cremated_at": "2017-06-20T09:00:00+08:00"}), json!({"from_month": "201707"})];
        let mut days: Vec<String> = facts.iter().filter_map(day).collect();
        days.sort();
        assert_eq!(days, ["2017-03", "2017-06-20", "2017-07"]);
    }
}
