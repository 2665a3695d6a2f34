//! The detail page of a receiver: its quotas, keys, certificates and agreements.

use std::sync::{Arc, PoisonError};

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{days, endpoint, fields, limit, pickup_text};
use crate::{
    Console,
    access::not_found,
    error_text, health,
    i18n::Lang,
    names,
    pages::controls,
    view::{Cell, Health, Page, format_duration, format_timestamp, show, thousands},
    viewer::Viewer,
};
use api::v1::keys::{self, Key};
use control::PauseTarget;
use doctor::{Finding, certificates};
use errors::Fault;
use model::{
    agreements::{
        agreement::Agreement,
        partner::{Partner, Transport},
    },
    clock,
};

/// Handles `GET /console/partners/{slug}`: shows a partner's delivery status, rate limits, keys, certificates and data sharing
/// agreements.
pub(crate) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(slug): Path<String>) -> Response {
    let page = match console.hub.agreements.partner(&slug) {
        Some(partner) => detail_page(&console, &viewer, partner).await,
        None => Err(not_found()),
    };
    show(&viewer, page)
}

async fn detail_page(console: &Console, viewer: &Viewer, partner: &Partner) -> Result<Page, Fault> {
    let (lang, failed) = (viewer.lang, |error: db::Error| error.fault());
    let snapshot = console.dashboard_snapshot().await.map_err(failed)?;
    let found = keys::load_all(&console.hub.store, &partner.slug).await.map_err(failed)?;
    let status = health::receiver(lang, partner, &snapshot);
    let mut page = Page::new(lang.t(&partner.name, &partner.slug));
    page.counted = format_timestamp(snapshot.at);
    if status.health < Health::Idle {
        page = page.note("bad", status.reason.as_str());
    }
    // Only the process that delivers needs the partner's secrets, so their absence here proves nothing.
    if let Some(reason) = partner.unreachable.as_ref().filter(|_| snapshot.pickups.contains_key(&partner.slug)) {
        page = page.note("", lang.t("尚未约定接收地址或访问凭证，数据暂存待领取", &reason.to_string()));
    }
    let (queue, pickup) = (snapshot.queue(&partner.slug), snapshot.pickups.get(&partner.slug));
    if snapshot.dead_letter_count(&partner.slug) > 0 {
        page = page.link(
            lang.t("查看推送失败的数据", "Show the failed deliveries"),
            format!("/console/failures?subscription={}", partner.slug),
        );
    }
    page = page.pairs(
        lang.t("现状", "Now"),
        [
            (lang.t("状态", "State"), Cell::health(lang, status.health)),
            (lang.t("方式", "Transport"), endpoint(lang, partner).into()),
            (lang.t("领取情况", "Fetched"), pickup_text(lang, partner, pickup).into()),
            (lang.t("每秒推送", "Delivered per second"), queue.map_or_else(|| "–".into(), |line| line.rate.to_string().into())),
            (lang.t("排队", "Waiting"), queue.map_or_else(|| "–".into(), |line| thousands(line.messages).into())),
            (
                lang.t("最久等待", "Oldest"),
                queue.map_or_else(|| "–".into(), |line| format_duration(lang, line.oldest_seconds).into()),
            ),
        ],
    );
    let forms = controls::forms(&console.hub.store, viewer, PauseTarget::Partner, &partner.slug, false).await?;
    page = forms.into_iter().fold(page, Page::with);
    if let Some(token) = console.hub.demo_token.get() {
        let text = lang.t("以该单位的身份打开对接单位门户（仅演示环境）", "Open this partner's portal (demo only)");
        page = page.link(text, format!("/portal/login/demo?token={token}&partner={}", partner.slug));
    }
    page = quota(console, lang, page, partner).await.map_err(failed)?;
    page = key_table(lang, page, &found);
    page = certificate_table(console, lang, page, partner).await;
    Ok(agreements(console, lang, page, &partner.agreements))
}

/// Adds the partner's rate limits and mailbox usage.
async fn quota(console: &Console, lang: Lang, page: Page, partner: &Partner) -> Result<Page, db::Error> {
    let waiting = dispatcher::repository::mailbox::count_waiting(&console.hub.store, &partner.slug).await?;
    let capacity = match &partner.transport {
        Transport::Mailbox(mailbox) => thousands(mailbox.capacity.into()),
        _ => "–".to_owned(),
    };
    let fetched = lang.t("待领取 / 容量", "Not acknowledged / capacity of the mailbox");
    Ok(page.pairs(
        lang.t("配额", "Quota"),
        [
            (lang.t("每秒推送上限", "Deliveries per second"), limit(lang, partner.rate_per_second.map(u32::from)).into()),
            (lang.t("每秒请求上限", "Requests per second"), partner.requests_per_second.to_string().into()),
            (fetched, format!("{} / {capacity}", thousands(waiting)).into()),
        ],
    ))
}

pub(crate) fn key_table(lang: Lang, page: Page, found: &[Key]) -> Page {
    let now = clock::millis();
    let row = |key: &Key| {
        let state = match key.valid_to {
            _ if !key.is_valid(now) => Cell::tag(lang.t("已停用", "retired"), Health::Idle),
            0 => Cell::tag(lang.t("有效", "valid"), Health::Healthy),
            _ => Cell::tag(lang.t("即将停用", "expiring"), Health::Warn),
        };
        let left = if key.valid_to == 0 { Cell::number("–") } else { Cell::count((key.valid_to - now).max(0) / clock::DAY_MS) };
        let algorithm = key.public.split(':').next().unwrap_or_default();
        vec![
            state,
            Cell::code(key.id()),
            algorithm.into(),
            format_timestamp(key.added_at).into(),
            format_timestamp(key.valid_to).into(),
            left,
        ]
    };
    let heads = lang.t("状态|密钥|算法|登记|有效至|剩余天数", "state|key|algorithm|added|good until|days left");
    let none = lang.t(
        "还没有公钥：该对接单位不能调用接口。",
        "It has no public key yet, so it cannot call the API. Register one with `civilhub partner key add`.",
    );
    page.table_or(lang.t("密钥", "Keys"), &heads.split('|').collect::<Vec<_>>(), found.iter().rev().map(row).collect(), none)
}

/// Adds the table of certificate findings for the CA file of the partner's webhook, and the findings of the latest diagnostic
/// run that mention the partner.
async fn certificate_table(console: &Console, lang: Lang, page: Page, partner: &Partner) -> Page {
    let file = match &partner.transport {
        Transport::Webhook(webhook) => webhook.ca_file.clone(),
        _ => None,
    };
    let inspection = tokio::task::spawn_blocking(move || file.as_deref().map(certificates).unwrap_or_default());
    let mut findings = inspection.await.unwrap_or_default();
    let last = console.findings.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let named =
        |finding: &Finding| finding.message.split(|c: char| !c.is_alphanumeric() && c != '-').any(|word| word == partner.slug);
    findings.extend(last.iter().flat_map(|last| &last.findings).filter(|finding| named(finding)).cloned());
    let row = |finding: &Finding| {
        let code = finding.code.to_string();
        let (what, hint) = match lang {
            Lang::Zh => (error_text::title(lang, &code), error_text::advice(lang, &code)),
            Lang::En => (finding.message.clone(), finding.hint.clone()),
        };
        vec![Cell::health(lang, Health::from_status(finding.status)), what.into(), hint.into()]
    };
    let mut rows: Vec<Vec<Cell>> = findings.iter().map(row).collect();
    if partner.conformance.is_some() {
        let text = lang.t("新密钥需要沙箱的一致性证书", "a new key needs a conformance certificate from the sandbox");
        rows.push(vec![Cell::health(lang, Health::Healthy), text.into(), "".into()]);
    }
    let heads = [lang.t("状态", "state"), lang.t("发现", "finding"), lang.t("怎么办", "what to do")];
    let none = lang.t("没有专用证书；运行检查会检查其服务器。", "It has no dedicated certificate. The doctor checks its server.");
    page.table_or(lang.t("证书", "Certificates"), &heads, rows, none)
}

fn agreements(console: &Console, lang: Lang, page: Page, all: &[Agreement]) -> Page {
    let today = clock::today();
    let row = |one: &Agreement| {
        let listed = one.fields.iter().map(|(path, form)| (path.as_str(), form.as_str()));
        vec![
            console.dataset(lang, one.dataset.as_str()).into(),
            names::purpose(lang, &one.purpose).into(),
            one.legal_basis.as_str().into(),
            clock::iso_date(one.valid_to).into(),
            days(lang, one.days_left(today)),
            fields(console, lang, &one.dataset, listed).into(),
        ]
    };
    let heads =
        lang.t("数据集|用途|依据|到期|剩余天数|字段与形式", "dataset|purpose|legal basis|until|days left|fields and their forms");
    page.table(lang.t("共享协议", "Agreements"), &heads.split('|').collect::<Vec<_>>(), all.iter().map(row).collect())
}
