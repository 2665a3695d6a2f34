//! The doctor page: the latest findings about the running hub, and a form that runs the checks again.

use std::sync::{Arc, PoisonError};

use axum::{
    extract::State,
    response::{IntoResponse, Redirect, Response},
};

use super::super::{
    Console,
    dashboard::DashboardSnapshot,
    error_text,
    form::SubmittedForm,
    i18n::Lang,
    verdict::HealthSummary,
    view::{self, Cell, Form, Health, Page, format_timestamp, show},
    viewer::Viewer,
};
use api::v1::chinese;
use auth::role::Permission;
use doctor::{Category, Finding, Status};
use model::clock;

/// The findings of a doctor run, with its time.
#[derive(Clone)]
pub(in super::super) struct DoctorRun {
    at: i64,
    pub(in super::super) findings: Vec<Finding>,
}

/// Handles `GET /console/doctor`: shows the hub's health and the findings of the latest run of the diagnostic checks.
pub(in super::super) async fn doctor(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let page = async {
        viewer.need(Permission::Inspect)?;
        let snapshot = console.dashboard_snapshot().await.map_err(|error| error.fault())?;
        Ok(findings(&console, &viewer, &snapshot))
    };
    show(&viewer, page.await)
}

fn findings(console: &Console, viewer: &Viewer, snapshot: &DashboardSnapshot) -> Page {
    let lang = viewer.lang;
    let last = console.findings.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let button = lang.t("现在检查", "Run checks now");
    let mut page = HealthSummary::of(console, lang, snapshot).show(lang, Page::new(lang.t("运行检查", "Doctor")));
    page = page.with(Form::post(lang.t("运行检查", "Examination"), "/console/doctor".to_owned(), Vec::new(), button));
    let Some(DoctorRun { at, mut findings }) = last else {
        return page.note("", lang.t("还没有检查过。", "No checks have run yet."));
    };
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.status));
    let mut names = Vec::new();
    for spec in &console.hub.adapters {
        names.push(SubjectName { is_source: true, slug: spec.slug.as_str().to_owned(), name: spec.name.clone() });
    }
    for partner in console.hub.agreements.partners() {
        names.push(SubjectName { is_source: false, slug: partner.slug.clone(), name: partner.name.clone() });
    }
    let heads = lang.t("状态|类别|发现|处理办法|详细提示|代码", "status|category|message|what to do|code");
    let rows = findings.iter().map(|finding| row(lang, finding, &names)).collect();
    page.counted = format_timestamp(at);
    page.table(lang.t("发现", "Findings"), &heads.split('|').collect::<Vec<_>>(), rows)
}

/// The slug and display name of a source system or a partner.
struct SubjectName {
    is_source: bool,
    slug: String,
    name: String,
}

/// Builds the table row for one finding of the diagnostic checks. Findings are in English, so Chinese pages use the manual's
/// text for the error code and collapse the original for engineers.
fn row(lang: Lang, finding: &Finding, names: &[SubjectName]) -> Vec<Cell> {
    let code = finding.code.to_string();
    let mut row = vec![Cell::health(lang, Health::from_status(finding.status)), category(lang, finding).into()];
    match lang {
        Lang::En => row.extend([Cell::from(finding.message.as_str()), Cell::from(finding.hint.as_str())]),
        Lang::Zh => {
            let title = error_text::title(lang, &code);
            let what = subject(finding, names).map_or_else(|| title.clone(), |name| format!("{name}：{title}"));
            let remedy = chinese::remedy(code.trim_start_matches("CH-")).filter(|_| finding.status != Status::Ok);
            let original = format!("{}; {}", finding.message, finding.hint);
            let original = Cell::from(original.trim_end_matches("; ")).with_style("folded");
            row.extend([Cell::from(what), Cell::from(remedy.unwrap_or_default()), original]);
        }
    }
    row.push(Cell::code(code));
    row
}

/// Returns the display name of the first source system or partner in `names` that a diagnostic finding mentions, in backticks
/// or in a file path. Bare words are ignored, because a slug such as `marriage` is also an ordinary word.
fn subject<'a>(finding: &Finding, names: &'a [SubjectName]) -> Option<&'a str> {
    let is_source = match finding.category {
        Category::Sources | Category::Adapters => true,
        Category::Partners | Category::Agreements | Category::Certificate => false,
        _ => return None,
    };
    let text = format!("/{}", finding.message);
    let position = |slug: &str| {
        let marks = [format!("`{slug}`"), format!("/{slug}/"), format!("/{slug}.toml"), format!("/{slug}:")];
        marks.iter().filter_map(|mark| text.find(mark.as_str())).min()
    };
    let of_its_kind = names.iter().filter(|one| one.is_source == is_source);
    of_its_kind.filter_map(|one| Some((position(&one.slug)?, one.name.as_str()))).min().map(|(_, name)| name)
}

fn category(lang: Lang, finding: &Finding) -> String {
    let value = serde_json::to_value(finding.category).unwrap_or_default();
    let name = value.as_str().unwrap_or_default();
    let zh = match name {
        "configuration" => "系统配置",
        "keys" => "密钥",
        "disk" => "磁盘",
        "process" | "http" => "服务进程",
        "database" => "数据库",
        "broker" => "消息队列",
        "clock" => "服务器时间",
        "certificate" => "证书",
        "schemas" => "数据标准",
        "adapters" | "sources" => "来源系统",
        _ => "对接单位",
    };
    lang.t(zh, name).to_owned()
}

/// Handles `POST /console/doctor`: runs the diagnostic checks on the running hub, keeps the findings in memory and redirects to
/// them. If a run is in progress, waits for that run instead.
pub(in super::super) async fn examine(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    if let Err(fault) = form.viewer.need(Permission::Inspect) {
        return view::fault(&form.viewer, &fault);
    }
    let Ok(_guard) = console.doctor_lock.try_lock() else {
        // A run is in progress. Wait for it and show its findings.
        drop(console.doctor_lock.lock().await);
        return Redirect::to("/console/doctor").into_response();
    };
    let findings = doctor::examine_running(&console.hub.config, console.hub.file.as_deref()).await;
    *console.findings.lock().unwrap_or_else(PoisonError::into_inner) = Some(DoctorRun { at: clock::millis(), findings });
    view::after_action(
        &form.viewer,
        Ok(("/console/doctor".to_owned(), form.viewer.lang.t("检查已完成。", "The checks have run.").to_owned())),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use errors::Code;

    fn chinese_row(category: Category, code: Code, message: &str) -> Vec<Cell> {
        let named = |is_source, slug: &str, name: &str| SubjectName { is_source, slug: slug.to_owned(), name: name.to_owned() };
        let names = [named(true, "marriage", "婚姻登记"), named(true, "funeral", "殡葬"), named(false, "bank", "银行")];
        let finding = Finding { code, category, status: Status::Warn, message: message.to_owned(), hint: "do so".to_owned() };
        row(Lang::Zh, &finding, &names)
    }

    /// A Chinese row needs more than a title and the generic advice "平台运维人员处理".
    #[test]
    fn chinese_row_has_subject_and_remedy_and_folds_the_english() {
        let row = chinese_row(Category::Agreements, Code::new(8286), "agreement `a` of `bank` for `marriage`");
        assert!(row[2].text.starts_with("银行："), "{row:?}");
        assert!(row[3].text.starts_with("新增或续签协议后重新推送") && row[3].text.ends_with('。'), "{row:?}");
        assert_eq!((row[4].text.as_str(), row[4].look), ("agreement `a` of `bank` for `marriage`; do so", "folded"));
    }

    #[test]
    fn finds_the_subject_by_its_slug_or_file() {
        for (category, message, expected) in [
            (Category::Sources, "source `funeral`, object `marriage`", "殡葬：已暂停"),
            (Category::Adapters, "adapters/funeral/adapter.toml:3: no marriage", "殡葬：已暂停"),
            (Category::Partners, "bank.toml: no address", "银行：已暂停"),
            (Category::Partners, "partner `bank-two`", "已暂停"),
            (Category::Disk, "`/srv/funeral/data`", "已暂停"),
        ] {
            assert_eq!(chinese_row(category, Code::new(8274), message)[2].text, expected);
        }
    }
}
