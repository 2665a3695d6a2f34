//! The table of a record's state at each receiver, with the attempts and the last error.

use std::collections::BTreeMap;

use crate::{
    Console, error_text,
    i18n::Lang,
    names,
    receivers::{self, DeliveryState, ReceiverState},
    view::{Cell, Health, Page, Part, format_timestamp},
};
use dispatcher::repository::attempts;
use errors::Fault;
use ledger::trace::TraceStep;

/// Adds the table, and opens the page with a sentence on how many receivers have the record. `unfetched` has the deliveries that
/// wait in a mailbox or folder.
pub(super) async fn add_table(
    console: &Console,
    lang: Lang,
    mut page: Page,
    steps: &[TraceStep],
    unfetched: &BTreeMap<String, i64>,
) -> Result<Page, db::Error> {
    let mut all = receivers::states(&steps.iter().map(|step| (step.what.as_str(), step.at, &step.detail)).collect::<Vec<_>>());
    if all.is_empty() {
        return Ok(page);
    }
    receivers::mark_unfetched(&mut all, unfetched);
    let ids: Vec<&str> = all.iter().map(|receiver| receiver.delivery.as_str()).collect();
    let (failures, snapshot) = (attempts::of_deliveries(&console.hub.store, &ids).await?, console.dashboard_snapshot().await?);
    let row = |receiver: &ReceiverState| {
        let failed = failures.get(&receiver.delivery);
        let has_arrived = matches!(receiver.state, DeliveryState::Received | DeliveryState::AwaitingPickup);
        let is_paused = snapshot.queue(&receiver.slug).is_some_and(|queue| queue.paused.is_some());
        let error = match (receiver.state, failed, snapshot.failures.get(&receiver.slug)) {
            (DeliveryState::Failed | DeliveryState::Discarded, ..) => dead_letter_error(lang, steps, &receiver.slug),
            (DeliveryState::Queued, ..) if is_paused => {
                lang.t("已暂停向该单位推送", "deliveries to this partner are paused").to_owned()
            }
            (_, Some(own), _) => error_text::describe_attempt(lang, own),
            (DeliveryState::Queued, None, Some(other)) => {
                format!(
                    "{}{}",
                    lang.t("排在前面的推送未成功：", "an earlier delivery fails: "),
                    error_text::describe_attempt(lang, other)
                )
            }
            _ => String::new(),
        };
        vec![
            Cell::link(console.receiver(lang, &receiver.slug), format!("/console/partners/{}", receiver.slug)),
            names::purpose(lang, &receiver.purpose).into(),
            Cell::tag(receiver.state.label(lang), receiver.state.health()),
            Cell::count(failed.map_or(0, |failed| failed.count) + receiver.rejections + i64::from(has_arrived)),
            format_timestamp(receiver.at.max(failed.map_or(0, |failed| failed.at))).into(),
            error.into(),
        ]
    };
    let look = match receivers::health(&all) {
        Health::Healthy => "good",
        Health::Bad => "bad",
        _ => "warn",
    };
    page.parts.insert(0, Part::Note { look, text: receivers::summary(lang, &all) + lang.t("。", ".") });
    let heads =
        lang.t("对接单位|用途|状态|尝试次数|最近时间|最近的错误", "receiver|purpose|state|attempts|last change|last error");
    Ok(page.list(lang.t("各单位接收情况", "State at each receiver"), heads, all.iter().map(row), ""))
}

fn dead_letter_error(lang: Lang, steps: &[TraceStep], receiver: &str) -> String {
    let dead_letter = steps.iter().rfind(|step| step.detail["subscription"] == receiver && step.detail["faults"].is_array());
    let faults: Vec<Fault> =
        dead_letter.and_then(|step| serde_json::from_value(step.detail["faults"].clone()).ok()).unwrap_or_default();
    faults.iter().map(|fault| error_text::describe_error(lang, None, fault)).collect::<Vec<_>>().join("；")
}
