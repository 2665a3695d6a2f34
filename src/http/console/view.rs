//! Renders pages inside the layout with the viewer's menu, and renders errors as pages.

mod errors;
mod menu;

use std::borrow::Borrow;

use askama::Template;
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};

pub(super) use super::parts::{
    Bar, Button, Card, Cell, ComparisonCard, Curve, Dot, Edge, Form, Health, Input, Node, Page, Part, Step, Table, Tile,
    WorkCard, thousands,
};
pub(super) use errors::chinese_message;
pub(super) use menu::ENTRIES;

use super::{
    error_text, help,
    i18n::{Lang, localized_term},
    tables,
    viewer::Viewer,
};
use ::errors::Fault;
use errors::status;
use menu::{Group, groups, is_under_entry};
use model::clock;

#[derive(Template)]
#[template(path = "console.html")]
struct PageTemplate<'a> {
    lang: Lang,
    page: &'a Page,
    groups: Vec<Group>,
    viewer: &'a Viewer,
    role: String,
    place: String,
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
            None => render(viewer, &page, StatusCode::OK),
        },
        Err(error) => fault(viewer, &error),
    }
}

/// Renders an error as a page, with its code and a matching HTTP status.
pub(super) fn fault(viewer: &Viewer, fault: &Fault) -> Response {
    let lang = viewer.lang;
    let page = Page::new(lang.t("操作未完成", "The action failed")).note(
        "bad",
        chinese_message(lang, fault)
            .map_or_else(|| error_text::describe_error(lang, None, fault), |text| format!("{text}（{}）", fault.code)),
    );
    render(viewer, &page, status(fault))
}

pub(super) fn render(viewer: &Viewer, page: &Page, status: StatusCode) -> Response {
    let lang = viewer.lang;
    let place = match viewer.division.as_str() {
        "" => lang.t("全省", "the province").to_owned(),
        digits => division_name(digits),
    };
    let path = viewer.path.split('?').next().unwrap_or_default();
    let entry = ENTRIES.iter().flat_map(|(.., entries)| *entries).find(|(entry, ..)| is_under_entry(path, entry));
    let help = entry.filter(|_| !viewer.name.is_empty()).map_or("", |(_, name, ..)| help::page_help(lang, name));
    let sheet = PageTemplate {
        path,
        lang,
        page,
        groups: groups(viewer),
        viewer,
        role: localized_term(lang, viewer.role.as_str()),
        place,
        help,
    };
    let Ok(html) = sheet.render() else { return server::cancel_safe::internal_error_response() };
    let mut response = (status, [(header::CONTENT_TYPE, "text/html; charset=utf-8")], html).into_response();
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
