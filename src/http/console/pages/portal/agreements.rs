//! A partner's agreements, with the fields that it gets and the JSON Schemas of its events.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
    response::{IntoResponse, Response},
};

use super::partner_of;
use crate::{
    Console,
    access::not_found,
    i18n::Lang,
    names,
    pages::partners::days,
    record_fields::{dotted_path, field_name},
    view::{self, Cell, Page, division_name, show},
    viewer::Viewer,
};
use model::{
    agreements::{agreement::Agreement, masking::Form},
    clock,
};

/// Handles `GET /portal/agreements`.
pub(super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let (lang, page) = (viewer.lang, Page::new(viewer.lang.t("共享协议", "Agreements")));
    let agreements = partner_of(&console, &viewer).map(|partner| partner.agreements.iter());
    show(&viewer, agreements.map(|all| all.fold(page, |page, agreement| add(&console, lang, page, agreement))))
}

fn add(console: &Console, lang: Lang, page: Page, agreement: &Agreement) -> Page {
    let (dataset, schema) =
        (console.dataset(lang, &agreement.dataset), console.hub.registry.latest(&agreement.dataset.as_str().into()));
    let divisions: Vec<String> = agreement.divisions.iter().map(|digits| division_name(digits)).collect();
    let mut rows = vec![
        (lang.t("用途", "Purpose").to_owned(), names::purpose(lang, &agreement.purpose).into()),
        (lang.t("依据", "Legal basis").to_owned(), agreement.legal_basis.as_str().into()),
        (lang.t("行政区划", "Divisions").to_owned(), divisions.join(lang.t("、", ", ")).into()),
        (lang.t("有效期至", "Valid until").to_owned(), clock::iso_date(agreement.valid_to).into()),
        (lang.t("剩余天数", "Days left").to_owned(), days(lang, agreement.days_left(clock::today()))),
    ];
    for version in console.hub.registry.versions(&agreement.dataset.as_str().into()) {
        let label = lang.pick(format!("数据结构（第 {} 版）", version.major), format!("Schema, version {}", version.major));
        rows.push((label, Cell::link("JSON Schema", format!("/portal/schemas/{}", version.id()))));
    }
    let row = |(path, form): (&String, &Form)| {
        let field = schema.and_then(|schema| schema.fields.iter().find(|field| dotted_path(&field.pointer) == *path));
        let name = field.map(|field| field_name(Lang::Zh, schema, &field.pointer)).unwrap_or_default();
        vec![Cell::code(path), name.into(), names::form(lang, form.as_str()).into()]
    };
    let caption = format!("{dataset}{}", lang.t("：提供的字段", ": fields"));
    page.with(view::Part::Pairs { caption: dataset, rows }).list(
        &caption,
        lang.t("字段|名称|提供形式", "field|name|form"),
        agreement.fields.iter().map(row),
        "",
    )
}

/// Handles `GET /portal/schemas/{dataset}/{version}`: returns the schema of the events that this partner gets.
pub(super) async fn schema(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path((dataset, version)): Path<(String, String)>,
) -> Response {
    let schema = async {
        let token = &partner_of(&console, &viewer)?.schemas_token;
        let found = api::delivered_schema::partner_schema(&console.hub, token, &format!("{dataset}/{version}")).await;
        found.map_err(|error| error.fault())?.ok_or_else(not_found)
    };
    schema.await.map_or_else(|fault| view::fault(&viewer, &fault), |schema| Json(schema).into_response())
}
