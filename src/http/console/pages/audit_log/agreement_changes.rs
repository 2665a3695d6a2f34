//! The audit log's table of agreement changes, which shows since when each agreement applies.

use serde_json::Value;

use super::{
    super::{
        super::{
            Console,
            i18n::Lang,
            names,
            view::{Cell, Page, division_name, format_timestamp},
        },
        partners::fields,
    },
    query::AuditRow,
};
use runtime::agreement_audit::{ADDED, CHANGED, REMOVED};

/// Adds a table of agreement change entries to the page.
pub(super) fn table(console: &Console, lang: Lang, page: Page, rows: &[AuditRow]) -> Page {
    let heads = lang.t(
        "时间|对接单位|协议|变更|数据集|用途|行政区划|起始|到期|字段与形式|凭证",
        "at|partner|agreement|change|dataset|purpose|divisions|from|until|fields and their forms|proof",
    );
    let caption = lang.t("共享协议的变更（最近的在前）", "Agreement changes, newest first");
    page.table(caption, &heads.split('|').collect::<Vec<_>>(), rows.iter().map(|row| cells(console, lang, row)).collect())
}

fn cells(console: &Console, lang: Lang, row: &AuditRow) -> Vec<Cell> {
    let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
    let (terms, change, slug) = (&body["terms"], text(&body["change"]), text(&body["partner"]));
    let zh = match change {
        ADDED => "新增",
        CHANGED => "修改",
        REMOVED => "删除",
        _ => "其他",
    };
    let listed = terms["fields"].as_object().into_iter().flatten().map(|(path, form)| (path.as_str(), text(form)));
    vec![
        format_timestamp(row.at).into(),
        partner(lang, slug, console.hub.agreements.partner(slug).map(|known| known.name.as_str())).into(),
        Cell::code(text(&body["agreement"])),
        lang.t(zh, change).into(),
        console.dataset(lang, text(&terms["dataset"])).into(),
        names::purpose(lang, text(&terms["purpose"])).into(),
        divisions(terms).into(),
        text(&terms["valid_from"]).into(),
        text(&terms["valid_to"]).into(),
        fields(console, lang, text(&terms["dataset"]), listed).into(),
        Cell::code(super::checked_proof(console, lang, &row.proof)),
    ]
}

/// Returns a partner's `name` on Chinese pages. Returns its slug on English pages, or if the partner file was removed, so that
/// an auditor can still identify it.
fn partner<'a>(lang: Lang, slug: &'a str, name: Option<&'a str>) -> &'a str {
    lang.t(name.unwrap_or(slug), slug)
}

/// Formats the administrative divisions in a data sharing agreement's `terms` as a list of names, each followed by its code.
/// The code is needed because an unknown division is shown with its parent's name.
fn divisions(terms: &Value) -> String {
    let all = terms["divisions"].as_array().into_iter().flatten();
    all.map(text).map(|digits| format!("{}（{digits}）", division_name(digits))).collect::<Vec<_>>().join("、")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Removed partners must be distinguishable, and a widened area must be visible.
    #[test]
    fn row_identifies_the_partner_and_the_divisions() {
        assert_eq!([Some("银行"), None].map(|name| partner(Lang::Zh, "bank", name)), ["银行", "bank"]);
        assert_eq!(divisions(&json!({ "divisions": ["2201", "2202"] })), "长春市（2201）、吉林市（2202）");
        assert_eq!(divisions(&json!({ "divisions": ["22"] })), "吉林省（22）");
    }
}
