//! The portal's first page: whether deliveries work, and the test event.

use std::sync::Arc;

use axum::{extract::State, response::Response};

use super::partner_of;
use crate::{
    Console, INVALID_CHOICE, error_text,
    form::SubmittedForm,
    health,
    pages::partners::endpoint,
    repository::portal::{self, Resend},
    view::{self, Cell, Form, Health, Page, format_timestamp, thousands},
    viewer::Viewer,
};
use dispatcher::repository::attempts;
use errors::Fault;
use redelivery::test_event;

const SHOWN_RESENDS: i64 = 20;

/// Handles `GET /portal`.
pub(super) async fn show(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    view::show(&viewer, compose(&console, &viewer).await)
}

async fn compose(console: &Console, viewer: &Viewer) -> Result<Page, Fault> {
    let (lang, partner, failed) = (viewer.lang, partner_of(console, viewer)?, |error: db::Error| error.fault());
    let (slug, snapshot) = (partner.slug.as_str(), console.dashboard_snapshot().await.map_err(failed)?);
    let (status, queue) = (health::receiver(lang, partner, &snapshot), snapshot.queue(slug));
    let page = Page::new(lang.t(&partner.name, slug));
    let page = match status.health {
        // Who paused the deliveries, and why, is the department's own matter.
        _ if queue.is_some_and(|queue| queue.paused.is_some()) => page
            .note("warn", lang.t("民政厅已暂停推送，数据在排队等待。", "The department has paused deliveries. They are queued.")),
        Health::Bad => page.note("bad", status.reason),
        Health::Warn | Health::NotConnected => page.note("warn", status.reason),
        Health::Idle | Health::Healthy => page.note("good", lang.t("推送正常。", "Deliveries are working.")),
    };
    let mut page = page.pairs(
        lang.t("现状", "Now"),
        [
            (lang.t("对接方式", "Transport"), endpoint(lang, partner).into()),
            (lang.t("排队", "Queued"), thousands(queue.map_or(0, |queue| queue.messages)).into()),
            (lang.t("待领取", "Not fetched"), thousands(snapshot.pickups.get(slug).map_or(0, |pickup| pickup.waiting)).into()),
            (
                lang.t("推送失败", "Failed"),
                Cell::link(thousands(snapshot.dead_letter_count(slug)), "/portal/deliveries?state=failed"),
            ),
        ],
    );
    if test_event::is_supported(partner) {
        let caption = lang.t("联调：发送一条不含任何数据的测试事件", "Send an event of type hub.test that carries no data");
        page = page.with(Form::post(caption, "/portal".to_owned(), Vec::new(), lang.t("发送测试事件", "Send a test event")));
    }
    let resends = portal::resends(&console.hub.store, slug, SHOWN_RESENDS).await.map_err(failed)?;
    let ids: Vec<&str> = resends.iter().map(|resend| resend.delivery_id.as_str()).collect();
    let failures = attempts::of_deliveries(&console.hub.store, &ids).await.map_err(failed)?;
    let row = |resend: &Resend| {
        let state = match resend.state.as_str() {
            "open" => Cell::tag(lang.t("正在发送", "being sent"), Health::Warn),
            "sent" => Cell::tag(lang.t("已发送", "sent"), Health::Healthy),
            "refused" => Cell::tag(lang.t("被拒绝", "rejected"), Health::Bad),
            _ => Cell::tag(lang.t("副本已过期", "the copy has expired"), Health::Bad),
        };
        let kind = if resend.id.starts_with("test-") { lang.t("测试事件", "test event") } else { lang.t("重发", "resend") };
        let error = failures.get(&resend.delivery_id).filter(|failure| failure.at >= resend.at);
        let error = error.map(|failure| error_text::describe_attempt(lang, failure)).unwrap_or_default();
        vec![format_timestamp(resend.at).into(), kind.into(), Cell::code(resend.delivery_id.as_str()), state, error.into()]
    };
    let heads = lang.t("时间|类别|推送编号|状态|最近的错误", "at|kind|delivery|state|last error");
    Ok(page.list(lang.t("最近的测试和重发", "Recent tests and resends"), heads, resends.iter().map(row), ""))
}

/// Handles `POST /portal`: sends a test event.
pub(super) async fn send_test_event(
    State(console): State<Arc<Console>>,
    SubmittedForm { viewer, .. }: SubmittedForm,
) -> Response {
    let result = async {
        let partner = partner_of(&console, &viewer)?;
        if !test_event::is_supported(partner) {
            return Err(Fault::new(INVALID_CHOICE, "the transport cannot carry a test event"));
        }
        let id = test_event::send(&console.hub, &partner.slug).await.map_err(|error| error.fault())?;
        Ok((
            "/portal".to_owned(),
            viewer.lang.pick(format!("测试事件 {id} 正在发送。"), format!("The test event {id} is being sent.")),
        ))
    };
    view::after_action(&viewer, result.await)
}
