//! Displays the claim of a dispute. It contains personal data, so it is masked like the record until a reason is given.

use serde_json::Value;

use super::{
    super::super::{
        Console,
        access::DataAccess,
        i18n::Lang,
        masked,
        view::{Cell, Page, Part},
        viewer::Viewer,
    },
    dispute_store,
};
use disputes::{
    list::{self, Dispute},
    values,
};
use errors::Fault;
use model::schema::DatasetSchema;

/// Adds a dispute's problem description, proposed value and rejection reason to the page, masked. With a `reason`, first writes
/// the access to the audit log and shows them unmasked.
pub(super) async fn add_claim(
    console: &Console,
    viewer: &Viewer,
    dispute: &Dispute,
    reason: Option<&str>,
    mut page: Page,
) -> Result<Page, Fault> {
    let lang = viewer.lang;
    if let Some(reason) = reason {
        let access = DataAccess { what: "claim", about: &dispute.event_id, system: &dispute.system, dataset: &dispute.dataset };
        console.audit_access(viewer, &[access], reason).await?;
    }
    let disputes = dispute_store(console);
    let (mut claim, values) =
        (list::claim(&disputes, dispute).unwrap_or_default(), values::load(&disputes, dispute).await.unwrap_or_default());
    if values.contradicts_proposal() && dispute.outcome != "rejected" {
        let text = lang.t(
            "来源系统发来的新值与建议的值不同，请核实哪一个正确。",
            "The source's new value differs from the proposed one. Check which is right.",
        );
        page = page.note("warn", text);
    }
    claim["newer"] = values.newer.unwrap_or_default();
    let schema = console.hub.registry.latest(&dispute.dataset.as_str().into());
    let rows = rows(lang, schema, &dispute.pointer, &claim, reason.is_some());
    Ok(crate::pages::unmask::offer(viewer, page.with(Part::Pairs { caption: lang.t("申请内容", "Claim").to_owned(), rows })))
}

/// Builds the labelled rows of a dispute's problem description, proposed value and rejection reason. Unless `plain` is set, the
/// proposed value is masked like the disputed field at `pointer`, and the free texts are fully masked.
fn rows(lang: Lang, schema: Option<&DatasetSchema>, pointer: &str, claim: &Value, plain: bool) -> Vec<(String, Cell)> {
    let all = [
        (lang.t("问题", "Problem"), &claim["problem"], None),
        (lang.t("原值", "Disputed value"), &claim["disputed"], schema),
        (lang.t("建议的值", "Proposed value"), &claim["proposed"], schema),
        (lang.t("来源系统的新值", "New value at the source"), &claim["newer"], schema),
        (lang.t("驳回原因", "Rejected because"), &claim["rejected_because"], None),
    ];
    let mut rows = Vec::new();
    for (name, value, schema) in all {
        let text = match value {
            Value::Null => continue,
            Value::String(text) if text.is_empty() => continue,
            Value::String(text) if plain => masked::plain(lang, schema, pointer, text),
            other if plain => other.to_string(),
            other => masked::value(lang, schema, pointer, other),
        };
        rows.push((name.to_owned(), Cell::from(text)));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_is_masked_until_a_reason_is_given() {
        let claim = serde_json::json!({ "problem": "姓名写错", "proposed": "王芳", "rejected_because": "" });
        let texts =
            |plain| rows(Lang::En, None, "/name", &claim, plain).into_iter().map(|(_, cell)| cell.text).collect::<Vec<_>>();
        assert_eq!(texts(false), ["***", "***"]);
        assert_eq!(texts(true), ["姓名写错", "王芳"]);
    }
}
