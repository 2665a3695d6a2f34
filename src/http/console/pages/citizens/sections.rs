//! The sections of the citizen file: source records, benefits, disclosures, access history and corrections.

use serde_json::Value;

use super::super::{
    super::{
        Console,
        access::shown_key,
        i18n::{Lang, localized_term},
        masked, names, pickup_status,
        record_fields::field_name,
        view::{Cell, Page, Part, division_name, format_duration, format_timestamp},
        viewer::Viewer,
    },
    reviews::{display_value, field},
};
use crate::repository::joins;
use db::Store;
use identity::stewardship::citizen::CitizenReport;
use identity::{index::AccountRole, stewardship::citizen::Omission};
use model::clock;
use versions::repository::facts::{CitizenFact, newest_facts_of_persons};

/// The attributes of a person, in the order in which they are shown.
const ATTRIBUTES: [&str; 6] = ["name", "id_number", "sex", "birth_date", "address", "phone"];
/// Maximum number of rows per section.
const MAX_ROWS: i64 = 200;
/// Maximum number of rows in the list of deliveries.
const MAX_DELIVERIES: usize = 500;

pub(super) fn records(console: &Console, lang: Lang, page: Page, citizen: &CitizenReport) -> Page {
    let golden =
        |name: &str| Some((field(lang, name), display_value(lang, name, citizen.golden.get(name)?["value"].as_str()?).into()));
    let page = page.with(Part::Pairs {
        caption: lang.t("基本信息", "Basic information").to_owned(),
        rows: ATTRIBUTES.into_iter().filter_map(golden).collect(),
    });
    let rows = citizen.records.iter().map(|record| {
        let value = |name: &str| record.says.get(name).map_or("", |value| display_value(lang, name, value)).into();
        let reference = names::reference(lang, &shown_key(&record.reference));
        // A reference that contains an ID number is stored as a hash, which tells an officer nothing.
        let reference = if reference.split([' ', ':']).any(|part| part.len() >= 64) { "–".to_owned() } else { reference };
        [console.system(lang, &record.system).into(), reference.into()].into_iter().chain(ATTRIBUTES.map(value)).collect()
    });
    let heads =
        format!("{}|{}", lang.t("来源系统|业务编号", "system|reference"), ATTRIBUTES.map(|name| field(lang, name)).join("|"));
    page.list(lang.t("各系统登记的信息", "Records by source system"), &heads, rows, "")
}

/// Adds the table of the other persons who are named with one of the citizen's bank accounts, if there are any.
pub(super) async fn shared_accounts(
    console: &Console,
    lang: Lang,
    page: Page,
    citizen: &CitizenReport,
) -> Result<Page, errors::Fault> {
    let others = &citizen.shares_account_with;
    if others.is_empty() {
        return Ok(page);
    }
    let keys = others.iter().map(|other| other.person_key.as_str());
    let names = console.stewardship()?.index.masked_names(keys).await.map_err(|error| error.fault())?;
    let rows = others.iter().map(|other| {
        let role = match other.role {
            AccountRole::Payee => lang.t("银行户名（可能是监护人或代领人）", "payee at the bank, possibly a guardian"),
            AccountRole::Beneficiary => lang.t("待遇发放到同一账户", "has a benefit paid into the same account"),
        };
        vec![names.get(other.person_key.as_str()).cloned().unwrap_or_default().into(), role.into()]
    });
    let heads = [lang.t("姓名", "name"), lang.t("关系", "relation")];
    Ok(page.table(lang.t("共用银行账户的人员", "Persons who share a bank account"), &heads, rows.collect()))
}

/// Loads up to `MAX_ROWS` of the record values that the supervision rules hold about the person with the index keys `keys`
/// (JSON), newest first. The limit is shared evenly between datasets, so that years of payments do not crowd out the case they
/// belong to.
pub(in super::super) async fn facts(store: &Store, keys: &str) -> Result<Vec<CitizenFact>, db::Error> {
    let mut facts = newest_facts_of_persons(store, keys, MAX_ROWS).await?;
    facts.sort_by_key(|fact| std::cmp::Reverse(fact.at));
    Ok(facts)
}

/// Adds the table of a person's cases, payments and other entitlements, from the record values stored for the supervision
/// rules. `keys` holds the person's index keys as JSON. `plain` unmasks the records in the viewer's division.
pub(super) async fn benefits(console: &Console, viewer: &Viewer, page: Page, keys: &str, plain: bool) -> Result<Page, db::Error> {
    let lang = viewer.lang;
    let facts = facts(&console.hub.store, keys).await?;
    let rows = facts.iter().map(|fact| {
        let (dataset, event) = (&fact.dataset, &fact.event_id);
        let (plain, record) =
            record_access(viewer, &fact.division, plain, format!("/console/records/{event}?object={}", fact.object_id));
        let schema = console.hub.registry.latest(&dataset.as_str().into());
        let body: Value =
            console.hub.keys.open(&fact.body).and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let first = |names: &[&str]| {
            let shown = |name: &&str| {
                let (pointer, value) = (format!("/{name}"), body.get(name).filter(|value| !value.is_null())?);
                let definition = schema?.fields.iter().find(|field| field.pointer == pointer)?;
                Some(if plain {
                    masked::open(lang, &definition.kind, value)
                } else {
                    masked::value(lang, schema, &pointer, value)
                })
            };
            names.iter().find_map(shown).unwrap_or_default()
        };
        let month = |names: &[&str]| body_month(&body, names);
        let period = match (month(&["period", "from_month", "begin_month"]), month(&["to_month", "end_month"])) {
            (Some(from), Some(to)) => format!("{from} {} {to}", lang.t("至", "to")),
            (Some(from), None) if body["period"].is_null() => lang.pick(format!("{from} 起"), format!("from {from}")),
            (Some(period), None) => period,
            (None, _) => first(&["apply_date", "died_on", "registered_at", "admit_date", "filed_on", "from_date", "as_of"]),
        };
        vec![
            console.dataset(lang, dataset).into(),
            first(&["category", "kind", "purpose", "business"]).into(),
            period.into(),
            Cell::number(first(&["amount", "amount_month", "aid_pay"])),
            first(&["status"]).into(),
            console.system(lang, &fact.system).into(),
            record,
        ]
    });
    let heads = lang.t("业务|类别|期间|金额（元）|状态|来源系统|数据记录", "dataset|kind|period|yuan|state|system|record");
    let heads: Vec<&str> = heads.split('|').collect();
    let none = lang.t("没有救助、福利或发放记录。", "There are no assistance, welfare or payment records.");
    Ok(page.table_or(lang.t("待遇和业务", "Benefits and cases"), &heads, rows.collect(), none).note_limit_at(lang, MAX_ROWS))
}

/// Returns the first of a record's fields `names` that holds a month, rewritten from `yyyymm` to `yyyy-mm`.
fn body_month(body: &Value, names: &[&str]) -> Option<String> {
    let month = names.iter().find_map(|name| body[name].as_str().filter(|text| text.len() == 6))?;
    month.split_at_checked(4).map(|(year, month)| format!("{year}-{month}"))
}

/// Decides how a citizen's file shows a record of `division`. Returns whether to unmask it, and its link cell.
///
/// If the viewer may see the division, the result is `plain` and a link to `href`. Otherwise it is false and a cell naming the
/// division, so the officer still knows whom to ask.
fn record_access(viewer: &Viewer, division: &str, plain: bool, href: String) -> (bool, Cell) {
    let lang = viewer.lang;
    if viewer.sees(division) {
        return (plain, Cell::link(lang.t("查看", "Look"), href));
    }
    let owner = if division.is_empty() { lang.t("全省", "the province").to_owned() } else { division_name(division) };
    (false, Cell::from(format!("{}{owner}", lang.t("已脱敏，记录属于：", "masked, belongs to "))))
}

/// Adds the table of partners that received the person's data. An unfetched delivery shows how long it has been waiting.
pub(super) async fn disclosures(console: &Console, lang: Lang, page: Page, citizen: &CitizenReport) -> Result<Page, db::Error> {
    let newest = || citizen.deliveries.iter().rev().take(MAX_DELIVERIES);
    let unfetched = pickup_status::unfetched(&console.hub.store, newest().map(|delivery| delivery.delivery_id.as_str())).await?;
    let state = |id: &str| match (lang, unfetched.get(id)) {
        (_, None) => lang.t("已接收", "received").to_owned(),
        (Lang::Zh, Some(at)) => format!("待领取 {}", format_duration(lang, (clock::millis() - at) / 1000)),
        (Lang::En, Some(at)) => format!("not fetched for {}", format_duration(lang, (clock::millis() - at) / 1000)),
    };
    let rows = newest().map(|delivery| {
        let kind = if delivery.withdrawal { lang.t("（撤回通知）", " (withdrawal)") } else { "" };
        let state = if delivery.unconfirmed {
            lang.t("可能已接收", "possibly received").to_owned()
        } else {
            state(&delivery.delivery_id)
        };
        vec![
            format_timestamp(delivery.at).into(),
            console.receiver(lang, &delivery.receiver).into(),
            names::purpose(lang, &delivery.purpose).into(),
            format!("{}{kind}", console.dataset(lang, &delivery.dataset)).into(),
            state.into(),
            Cell::link(lang.t("查看", "Look"), format!("/console/records/{}", delivery.event_id)),
        ]
    });
    let heads = lang.t("时间|对接单位|用途|数据|状态|数据记录", "at|receiver|purpose|dataset|state|record");
    let none = lang.t("没有向任何单位提供过该人员的数据记录。", "This person's data has not been shared with anyone.");
    let caption =
        lang.t("数据共享记录（最近的在前，不含核对查询）", "Data sharing, newest first (excluding verification queries)");
    let page = page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), rows.collect(), none);
    // The caption already says that verification queries are excluded.
    let omissions = citizen.may_be_missing.iter().filter(|omission| **omission != Omission::VerificationQueries);
    let page = omissions.map(|omission| omission.text()).fold(page, |page, [zh, en]| page.note("", lang.t(zh, en)));
    Ok(page.note_limit_if(lang, citizen.deliveries.len() > MAX_DELIVERIES))
}

/// Adds the table of console users who opened a person's file or unmasked that person's records. `keys` holds the person's
/// index keys as JSON.
pub(super) async fn access_history(console: &Console, lang: Lang, page: Page, keys: &str) -> Result<Page, db::Error> {
    let accesses = joins::accesses_to_persons(&console.hub.store, keys, MAX_ROWS).await?;
    let rows = accesses.iter().map(|access| {
        let proof = console.proof(lang, &format!("{}#{}", access.chain, access.seq));
        super::super::audit_log::access_row(lang, access.at, &access.body, &proof)
    });
    let heads = super::super::audit_log::access_headings(lang);
    let none = lang.t("没有人查阅过该人员的信息。", "Nobody has accessed this person's data.");
    Ok(page.table_or(lang.t("查阅记录", "Access history"), &heads, rows.collect(), none).note_limit_at(lang, MAX_ROWS))
}

pub(super) async fn corrections(console: &Console, lang: Lang, page: Page, keys: &str) -> Result<Page, db::Error> {
    let disputes = joins::disputes_of_persons(&console.hub.store, keys, MAX_ROWS).await?;
    let rows = disputes.iter().map(|dispute| {
        let schema = console.hub.registry.latest(&dispute.dataset.as_str().into());
        vec![
            Cell::link(field_name(lang, schema, &dispute.pointer), format!("/console/disputes/{}", dispute.id)),
            console.system(lang, &dispute.system).into(),
            localized_term(lang, &dispute.state).into(),
            dispute.due_on.clone().into(),
        ]
    });
    let heads = [lang.t("字段", "field"), lang.t("来源系统", "system"), lang.t("状态", "state"), lang.t("期限", "until")];
    let none = lang.t("没有更正申请。", "Nothing is disputed.");
    Ok(page.table_or(lang.t("数据更正", "Corrections"), &heads, rows.collect(), none).note_limit_at(lang, MAX_ROWS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Arg;

    /// One record in the viewer's county must not unmask the records of other counties.
    #[test]
    fn a_record_of_another_division_stays_masked() {
        let (parts, ()) = axum::http::Request::new(()).into_parts();
        let viewer = Viewer { division: "220104".to_owned(), ..Viewer::anonymous(&parts) };
        for (division, is_own) in [("220104001000", true), ("220102000000", false), ("", false)] {
            let (plain, record) = record_access(&viewer, division, true, "/console/records/1".to_owned());
            assert_eq!((plain, !record.href.is_empty()), (is_own, is_own), "{division}");
        }
    }

    /// Payments must not crowd out the case.
    #[tokio::test]
    async fn case_is_shown_despite_years_of_payments() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let insert = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                    SELECT value ->> 0, $2, '', '', '', '', 1, '', CAST(value ->> 0 AS BIGINT), 0, 0 FROM {rows}";
        for (dataset, times) in [("assistance-case", 0..1), ("assistance-payment", 1..541)] {
            store.write(insert, &[Arg::rows(times.map(|at: i64| format!("{at:03}"))), dataset.into()]).await.unwrap();
        }
        store
            .write("INSERT INTO fact_link (object_id, kind, value) SELECT object_id, 'person', 'her' FROM fact", &[])
            .await
            .unwrap();
        let shown: Vec<i64> = facts(&store, r#"[["her"]]"#).await.unwrap().iter().map(|fact| fact.at).collect();
        assert_eq!(shown, (542 - MAX_ROWS..541).rev().chain([0]).collect::<Vec<_>>());
    }

    /// The facts of one batch share a timestamp, and both databases must order them the same way.
    #[tokio::test]
    async fn facts_with_the_same_time_have_a_stable_order() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let insert = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                    SELECT value ->> 0, value ->> 1, '', '', '', '', 1, '', 1, 0, 0 FROM {rows}";
        let rows = Arg::rows([("a", "household"), ("b", "assistance-case"), ("c", "assistance-payment")]);
        store.write(insert, &[rows]).await.unwrap();
        let named = "INSERT INTO fact_link (object_id, kind, value) SELECT object_id, 'person', 'her' FROM fact";
        store.write(named, &[]).await.unwrap();
        let shown: String = facts(&store, r#"[["her"]]"#).await.unwrap().iter().map(|fact| fact.object_id.as_str()).collect();
        assert_eq!(shown, "abc");
    }
}
