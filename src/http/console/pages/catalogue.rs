//! The data catalogue: each dataset with its fields, their sensitivity, the systems that provide it and the partners that get it.

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};

use super::partners::days;
use crate::{
    Console,
    access::not_found,
    form::Fields,
    i18n::Lang,
    names,
    record_fields::{dotted_path, field_name},
    typed_input::normalize_input,
    view::{Cell, Form, Input, Page, Part, division_name, show},
    viewer::Viewer,
};
use adapter::spec::AdapterSpec;
use model::{
    agreements::{
        agreement::{Agreement, DisclosureMode},
        partner::Partner,
    },
    clock,
    schema::{DatasetSchema, Field, Kind},
};

/// Handles `GET /console/catalogue`: lists the datasets. `?field=…` searches their fields, and `?view=fields` lists all fields.
pub(super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let (lang, query) = (viewer.lang, Fields::parse(query.unwrap_or_default().as_bytes()));
    let tabs = [(lang.t("数据集", "Datasets"), ""), (lang.t("信息项目录", "All fields"), "?view=fields")];
    let tabs = tabs.map(|(label, query)| (label.to_owned(), format!("/console/catalogue{query}")));
    let input = Input::line("field", lang.t("字段名称（如：户名）", "Field name"), query.get("field"));
    let page = Page::new(lang.t("数据目录", "Catalogue"))
        .with(Form::get(lang.t("查找字段", "Find a field"), "/console/catalogue", vec![input], lang.t("查找字段", "Find")))
        .with(Part::Tabs(tabs.to_vec()));
    let page = match (normalize_input(query.get("field")).to_lowercase().as_str(), query.get("view")) {
        ("", "") => datasets(&console, lang, page),
        (term, _) => fields(&console, lang, page, term),
    };
    show(&viewer, Ok(page))
}

fn leaves(schema: &DatasetSchema) -> impl Iterator<Item = &Field> {
    schema.fields.iter().filter(|field| field.leaf)
}

/// Returns the systems whose adapters publish a dataset.
pub(super) fn providers<'a>(console: &'a Console, dataset: &'a str) -> impl Iterator<Item = &'a AdapterSpec> {
    let provides =
        move |spec: &&AdapterSpec| spec.objects.iter().flat_map(|object| &object.datasets).any(|one| one.as_str() == dataset);
    console.hub.adapters.iter().map(AsRef::as_ref).filter(provides)
}

/// Returns the agreements on a dataset that are valid today, each with its partner.
pub(super) fn agreements<'a>(console: &'a Console, dataset: &'a str) -> impl Iterator<Item = (&'a Partner, &'a Agreement)> {
    let today = clock::today();
    let all =
        console.hub.agreements.partners().iter().flat_map(|partner| partner.agreements.iter().map(move |one| (partner, one)));
    all.filter(move |(_, agreement)| agreement.dataset == dataset && agreement.is_valid(today))
}

fn joined(lang: Lang, names: impl Iterator<Item = String>) -> Cell {
    let mut names: Vec<String> = names.collect();
    names.dedup();
    if names.is_empty() { "–".into() } else { names.join(lang.t("、", ", ")).into() }
}

fn provider_names(console: &Console, lang: Lang, dataset: &str) -> Cell {
    joined(lang, providers(console, dataset).map(|spec| console.system(lang, spec.slug.as_str())))
}

/// Names the partners that get a field, each with the form in which it does.
fn field_receivers(console: &Console, lang: Lang, dataset: &str, field: &Field) -> Cell {
    let path = dotted_path(&field.pointer);
    let receiver = |(partner, agreement): (&Partner, &Agreement)| {
        let form = names::form(lang, agreement.fields.get(&path)?.as_str());
        Some(format!("{}（{form}）", console.receiver(lang, &partner.slug)))
    };
    joined(lang, agreements(console, dataset).filter_map(receiver))
}

fn dataset_link(console: &Console, lang: Lang, dataset: &str) -> Cell {
    Cell::link(console.dataset(lang, dataset), format!("/console/catalogue/{dataset}"))
}

fn sensitivity(lang: Lang, level: u8) -> Cell {
    Cell::from(names::sensitivity(lang, level)).rank(level.into())
}

fn datasets(console: &Console, lang: Lang, page: Page) -> Page {
    let row = |schema: &DatasetSchema| {
        let dataset = schema.dataset.as_str();
        let mut partners: Vec<&str> = agreements(console, dataset).map(|(partner, _)| partner.slug.as_str()).collect();
        partners.dedup();
        vec![
            dataset_link(console, lang, dataset),
            Cell::number(leaves(schema).count()),
            sensitivity(lang, leaves(schema).map(|field| field.sensitivity).max().unwrap_or_default()),
            provider_names(console, lang, dataset),
            Cell::number(partners.len()),
        ]
    };
    let heads =
        lang.t("数据集|字段数|最高敏感级别|来源系统|对接单位数", "dataset|fields|highest sensitivity|providers|receivers");
    page.list(lang.t("数据集", "Datasets"), heads, console.hub.registry.newest().map(row), "")
}

fn kind(lang: Lang, kind: &Kind) -> &'static str {
    match kind {
        Kind::Integer | Kind::Number => lang.t("数值型", "number"),
        Kind::Money => lang.t("货币型", "money"),
        Kind::Date => lang.t("日期型", "date"),
        Kind::DateTime => lang.t("日期时间型", "date and time"),
        Kind::Boolean => lang.t("布尔型", "boolean"),
        Kind::Code(_) => lang.t("代码型", "code"),
        Kind::String | Kind::Object | Kind::Array => lang.t("字符型", "text"),
    }
}

fn field_cells(lang: Lang, schema: &DatasetSchema, field: &Field) -> [Cell; 4] {
    let name = field_name(lang, Some(schema), &field.pointer);
    [name.into(), Cell::code(dotted_path(&field.pointer)), kind(lang, &field.kind).into(), sensitivity(lang, field.sensitivity)]
}

/// Adds the table of the fields whose name contains `term`, with the columns that a government data catalogue asks for.
fn fields(console: &Console, lang: Lang, page: Page, term: &str) -> Page {
    let all = console.hub.registry.newest().flat_map(|schema| leaves(schema).map(move |field| (schema, field)));
    let row = |(schema, field): (&DatasetSchema, &Field)| {
        let dataset = schema.dataset.as_str();
        let sharing = if field.sensitivity == 0 {
            lang.t("无条件共享", "unconditional")
        } else {
            lang.t("有条件共享", "by agreement")
        };
        let rest = [sharing.into(), provider_names(console, lang, dataset), field_receivers(console, lang, dataset, field)];
        [dataset_link(console, lang, dataset)].into_iter().chain(field_cells(lang, schema, field)).chain(rest).collect()
    };
    let rows = all.filter(|(_, field)| field.name_zh.to_lowercase().contains(term) || field.pointer.contains(term)).map(row);
    let heads = lang.t(
        "信息资源名称|信息项名称|标识符|数据类型|敏感级别|共享类型|提供方|使用方及提供形式",
        "dataset|field|path|type|sensitivity|sharing|providers|receivers and forms",
    );
    page.list(lang.t("信息项目录", "Fields"), heads, rows, lang.t("没有这个名称的字段。", "No field has this name."))
}

/// Handles `GET /console/catalogue/{dataset}`.
pub(super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(dataset): Path<String>) -> Response {
    let schema = console.hub.registry.latest(&dataset.as_str().into()).ok_or_else(not_found);
    show(&viewer, schema.map(|schema| dataset_page(&console, viewer.lang, schema)))
}

fn dataset_page(console: &Console, lang: Lang, schema: &DatasetSchema) -> Page {
    let dataset = schema.dataset.as_str();
    let (all, personal) = (leaves(schema).count(), leaves(schema).filter(|field| field.sensitivity >= 2).count());
    let (systems, shares) = (providers(console, dataset).count(), agreements(console, dataset).count());
    let sentence = lang.pick(
        format!("共 {all} 个字段，其中 {personal} 个是个人信息。由 {systems} 个系统提供，按 {shares} 份有效协议共享。"),
        format!(
            "{personal} of its {all} fields are personal data. {systems} systems provide it, and {shares} agreements share it."
        ),
    );
    let field = |field: &Field| {
        field_cells(lang, schema, field).into_iter().chain([field_receivers(console, lang, dataset, field)]).collect()
    };
    let provider = |spec: &AdapterSpec| vec![console.origin(lang, spec.slug.as_str()), names::office(lang, &spec.owner).into()];
    let receiver = |(partner, agreement): (&Partner, &Agreement)| {
        let is_pushed = agreement.when == DisclosureMode::Recorded;
        vec![
            console.origin(lang, &partner.slug),
            names::purpose(lang, &agreement.purpose).into(),
            (if is_pushed { lang.t("主动推送", "pushed") } else { lang.t("按需查询", "on request") }).into(),
            joined(lang, agreement.divisions.iter().map(|digits| division_name(digits))),
            Cell::number(agreement.fields.len()),
            days(lang, agreement.days_left(clock::today())),
        ]
    };
    let field_heads = lang.t("字段|标识符|数据类型|敏感级别|使用方及提供形式", "field|path|type|sensitivity|receivers and forms");
    let receiver_heads =
        lang.t("对接单位|用途|方式|行政区划|字段数|剩余天数", "receiver|purpose|mode|divisions|fields|days left");
    let by_hub = lang.t("由平台自身的业务产生。", "The hub's own services produce it.");
    Page::new(&console.dataset(lang, dataset))
        .note("", sentence)
        .list(
            lang.t("提供方", "Providers"),
            lang.t("来源系统|主管处室", "system|owner"),
            providers(console, dataset).map(provider),
            by_hub,
        )
        .list(lang.t("使用方", "Receivers"), receiver_heads, agreements(console, dataset).map(receiver), "")
        .list(lang.t("字段", "Fields"), field_heads, leaves(schema).map(field), "")
}
