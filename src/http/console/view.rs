//! Renders pages inside the layout with the viewer's menu, and renders errors as pages.

mod errors;
mod menu;

use std::borrow::Borrow;

use askama::Template;
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};

pub(super) use super::parts::{
    Bar, BarChart, Button, Card, Cell, ComparisonCard, Curve, Dot, Edge, Form, Health, Input, Node, Page, Part, Rendered, Step,
    Table, Tile, WorkCard, thousands,
};
pub(super) use errors::chinese_message;
#[cfg(test)]
pub(super) use menu::ENTRIES;

use super::{
    error_text, help,
    i18n::{Lang, localized_term},
    tables,
    viewer::{FLASH, Viewer},
};
use ::errors::Fault;
use errors::status;
use menu::{Group, groups};
use model::clock;

#[derive(Template)]
#[template(path = "layout.html")]
struct PageTemplate<'a> {
    lang: Lang,
    page: &'a Page,
    groups: Vec<Group>,
    viewer: &'a Viewer,
    /// The user's name, role and division.
    identity: String,
    /// The labels and links that lead from the menu to this page.
    breadcrumbs: Vec<(&'a str, &'a str)>,
    /// The page's path without its query, for the auto-refresh switch.
    path: &'a str,
    /// The page's help text.
    help: &'static str,
}

impl PageTemplate<'_> {
    fn state(&self, health: impl Borrow<Health>) -> &'static str {
        health.borrow().word(self.lang)
    }
}

/// Converts a handler's result into a response: the page, a table export or an error page.
pub(super) fn show(viewer: &Viewer, page: Result<Page, Fault>) -> Response {
    match page {
        Ok(mut page) => match tables::arrange(viewer, &mut page.parts) {
            Some(file) => file,
            None => render(viewer, page, StatusCode::OK),
        },
        Err(error) => fault(viewer, &error),
    }
}

/// Responds to an action: redirects to a page that shows a message, or shows the error.
pub(super) fn after_action(viewer: &Viewer, result: Result<(String, String), Fault>) -> Response {
    match result {
        Ok((page, message)) => ([(header::SET_COOKIE, flash_cookie(viewer, &message))], Redirect::to(&page)).into_response(),
        Err(error) => fault(viewer, &error),
    }
}

/// Returns the cookie that carries `message` to the next page. An empty message deletes the cookie.
fn flash_cookie(viewer: &Viewer, message: &str) -> String {
    let seconds = if message.is_empty() { 0 } else { 30 };
    format!("{FLASH}={}; Path={}; HttpOnly; SameSite=Strict; Max-Age={seconds}", hex::encode(message), viewer.base())
}

/// Marks an error page whose message may be shown at the submitted form instead.
#[derive(Clone)]
pub(super) struct FormError(pub String);

/// Returns the message for an error, with its code.
pub(super) fn error_message(lang: Lang, fault: &Fault) -> String {
    chinese_message(lang, fault)
        .map_or_else(|| error_text::describe_error(lang, None, fault), |text| format!("{text}（{}）", fault.code))
}

/// Renders an error as a page, with its code and a matching HTTP status.
pub(super) fn fault(viewer: &Viewer, fault: &Fault) -> Response {
    let (lang, message) = (viewer.lang, error_message(viewer.lang, fault));
    let mut page = Page::new(lang.t("操作未完成", "The action failed")).note("bad", message.as_str());
    if let Some(url) = viewer.manual(&format!("errors.html#{}", fault.code.to_string().to_lowercase())) {
        let rows = vec![vec![Cell::link(fault.code.to_string(), url.as_str())]];
        page = page.table(lang.t("操作手册", "Manual"), &[lang.t("错误代码", "error code")], rows);
    }
    let mut response = render(viewer, page, status(fault));
    // Another site must not be able to fill in a form for the user.
    if fault.code != super::FOREIGN_FORM {
        response.extensions_mut().insert(FormError(message));
    }
    response
}

fn identity(viewer: &Viewer) -> String {
    let name = viewer.display_names.get(&viewer.name).unwrap_or(&viewer.name);
    let role = localized_term(viewer.lang, viewer.role.as_str());
    match viewer.division.as_str() {
        _ if viewer.is_in_portal() => format!("{name} · {role}"),
        "" => format!("{name} · {role} · {}", viewer.lang.t("全省", "the province")),
        digits => format!("{name} · {role} · {}", division_name(digits)),
    }
}

pub(super) fn render(viewer: &Viewer, mut page: Page, status: StatusCode) -> Response {
    if let Some(rejected) = &viewer.rejected_form {
        page.restore(rejected);
    }
    let (lang, page, groups) = (viewer.lang, &page, groups(viewer));
    let path = viewer.path.split('?').next().unwrap_or_default();
    let here = groups.iter().find_map(|group| Some((group.name, group.entries.iter().find(|entry| entry.here)?)));
    let help = here.map_or("", |(_, entry)| help::page_help(lang, entry.chinese_label));
    let breadcrumbs = match here {
        Some((group, entry)) if entry.path == path && entry.label == page.title => vec![(group, ""), (entry.label, "")],
        Some((group, entry)) => vec![(group, ""), (entry.label, entry.path), (page.title.as_str(), "")],
        None => Vec::new(),
    };
    let sheet = PageTemplate { path, lang, page, groups, viewer, identity: identity(viewer), breadcrumbs, help };
    let Ok(html) = sheet.render() else { return server::cancel_safe::internal_error_response() };
    let mut response = (status, [(header::CONTENT_TYPE, "text/html; charset=utf-8")], html).into_response();
    if !viewer.flash.is_empty() {
        response = ([(header::SET_COOKIE, flash_cookie(viewer, ""))], response).into_response();
    }
    // Use the `Refresh` header for reloading and forwarding, since pages have no scripts.
    let onward = page.forward_to.as_ref().and_then(|url| HeaderValue::from_str(&format!("0; url={url}")).ok());
    if let Some(refresh) = onward.or_else(|| page.again.map(HeaderValue::from)) {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    response
}

/// Returns the full name of the administrative division with the code prefix `digits`, without the province name that all
/// share. An unknown code is returned as it is, and an unlisted township's code is appended to the name.
pub(super) fn division_name(digits: &str) -> String {
    let code = format!("{digits:0<12}");
    let name = model::china::division::full_name(&code).unwrap_or_else(|_| digits.to_owned());
    // Without its code, an unlisted township would look like its whole county.
    let name = if model::china::division::is_unlisted(&code) { format!("{name} {digits}") } else { name };
    name.strip_prefix("吉林省").filter(|rest| !rest.is_empty()).map_or_else(|| name.clone(), str::to_owned)
}

/// Formats Unix milliseconds as `YYYY-MM-DD hh:mm:ss`. Zero gives an empty string.
pub(super) fn format_timestamp(millis: i64) -> String {
    if millis == 0 {
        return String::new();
    }
    let text = clock::rfc3339_of(millis);
    text.get(..19).unwrap_or(&text).replace('T', " ")
}

/// Formats `seconds` as a whole number of seconds, minutes, hours or days, using the largest unit that gives at least 2.
pub(super) fn format_duration(lang: Lang, seconds: i64) -> String {
    let (number, zh, en) = match seconds {
        ..=119 => (seconds, "秒", "s"),
        120..=7_199 => (seconds / 60, "分钟", "min"),
        7_200..=172_799 => (seconds / 3600, "小时", "h"),
        _ => (seconds / 86_400, "天", "d"),
    };
    format!("{number} {}", lang.t(zh, en))
}

/// Returns a table cell with a formatted duration that sorts by its length.
pub(super) fn duration_cell(lang: Lang, seconds: i64) -> Cell {
    Cell::number(format_duration(lang, seconds)).rank(seconds)
}
