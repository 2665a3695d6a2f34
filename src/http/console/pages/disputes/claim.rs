//! Displays the claim of a dispute. It contains personal data, so it is masked like the record until a reason is given.

use serde_json::Value;

use super::{
    super::super::{
        Console,
        access::DataAccess,
        i18n::Lang,
        masked,
        view::{Cell, Form, Input, Page, Part},
        viewer::Viewer,
    },
    dispute_store,
};
use auth::role::Permission;
use disputes::list::{self, Dispute};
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
        page = page
            .note("good", lang.t("以下为完整信息，本次查看已记入审计日志。", "Shown unmasked. Your access is in the audit log."));
    }
    let claim = list::claim(&dispute_store(console), dispute).unwrap_or_default();
    let schema = console.hub.registry.latest(&dispute.dataset.as_str().into());
    let rows = rows(lang, schema, &dispute.pointer, &claim, reason.is_some());
    let caption = lang.t("查看完整信息", "Show unmasked");
    let form = Form::post(caption, format!("/console/disputes/{}/unmask", dispute.id), vec![Input::reason(lang)], caption);
    let page = page.with(Part::Pairs { caption: lang.t("申请内容", "Claim").to_owned(), rows });
    Ok(page.with_some((reason.is_none() && viewer.may(Permission::Unmask)).then_some(form)))
}

/// Builds the labelled rows of a dispute's problem description, proposed value and rejection reason. Unless `plain` is set, the
/// proposed value is masked like the disputed field at `pointer`, and the free texts are fully masked.
fn rows(lang: Lang, schema: Option<&DatasetSchema>, pointer: &str, claim: &Value, plain: bool) -> Vec<(String, Cell)> {
    let all = [
        (lang.t("问题", "Problem"), &claim["problem"], None),
        (lang.t("建议的值", "Proposed value"), &claim["proposed"], schema),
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
        assert_eq!(texts(false), ["*** (4 characters)", "*** (2 characters)"]);
        assert_eq!(texts(true), ["姓名写错", "王芳"]);
    }
}
