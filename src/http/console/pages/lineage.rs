//! Translates the data catalogue pages, which `civilhub adapter docs` generates in English, into Chinese.

use super::super::{
    Console,
    i18n::Lang,
    names,
    view::{Cell, Part, Table},
};

/// Translates the parts of a data catalogue page, which is generated in English. For Chinese, keeps and translates only the
/// tables. For English, returns the parts unchanged.
pub(super) fn localize_parts(console: &Console, lang: Lang, parts: Vec<Part>) -> Vec<Part> {
    if lang == Lang::En {
        return parts;
    }
    let tables = parts.into_iter().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    tables.map(|table| Part::Table(chinese(console, table))).collect()
}

fn chinese(console: &Console, table: Table) -> Table {
    let first = table.heads.first().map_or("", String::as_str);
    let heads = table.heads.iter().map(|head| self::head(first, head).to_owned()).collect();
    let row = |row: &Vec<Cell>| {
        let cell = |(column, cell): (usize, &Cell)| {
            let head = table.heads.get(column).map_or("", String::as_str);
            Cell { text: translate_cell(console, first, head, &cell.text), ..cell.clone() }
        };
        row.iter().enumerate().map(cell).collect()
    };
    let caption = match first {
        "source field" => format!("字段来源：{}", table.caption),
        "system" => "接入系统".to_owned(),
        "receiver" => "对接单位".to_owned(),
        _ => "数据目录".to_owned(),
    };
    Table { caption, heads, rows: table.rows.iter().map(row).collect(), ..Table::default() }
}

/// Translates a cell of a data catalogue table into Chinese, according to its column heading `head`. `table` is the first
/// column's heading, which identifies the table.
fn translate_cell(console: &Console, table: &str, head: &str, text: &str) -> String {
    let dataset = |name: &str| console.dataset(Lang::Zh, name.split('/').next().unwrap_or_default());
    match head {
        "canonical field" => field(console, text),
        "dataset" if table == "dataset" => with_version(&dataset(text), text),
        "dataset" | "datasets" => each(text, dataset),
        "source" if table == "system" => kind(text).to_owned(),
        "transport" => kind(text).to_owned(),
        "system" | "sources" | "source" => each(text, |slug| console.system(Lang::Zh, slug)),
        "receiver" | "receivers" => each(text, |slug| console.receiver(Lang::Zh, slug)),
        "owner" => names::office(Lang::Zh, text),
        "purpose" => names::purpose(Lang::Zh, text),
        "sensitivity" | "highest sensitivity" => sensitivity(text).to_owned(),
        "translated by" => (if text.is_empty() { "" } else { "按代码表转换" }).to_owned(),
        _ => text.to_owned(),
    }
}

/// Appends the version from an ID like `funeral-record/v2` to a dataset name, since the catalogue has one row per version.
fn with_version(name: &str, id: &str) -> String {
    id.rsplit_once("/v").map_or_else(|| name.to_owned(), |(_, version)| format!("{name}（第 {version} 版）"))
}

/// Returns the Chinese name of a source type or a delivery transport.
fn kind(kind: &str) -> &'static str {
    match kind {
        "sql" => "读取数据库",
        "file" | "files" => "文件",
        "http_pull" | "soap" => "调用接口",
        "http_push" | "webhook" => "接口推送",
        "mailbox" => "对方领取",
        "lake" => "大数据平台",
        _ => "其他方式",
    }
}

fn head(table: &str, head: &str) -> &'static str {
    match head {
        "source field" => "来源字段",
        "canonical field" => "标准数据集",
        "name" => "名称",
        "sensitivity" | "highest sensitivity" => "敏感级别",
        "translated by" => "代码转换",
        "dataset" | "datasets" => "数据集",
        "fields" => "字段数",
        "source" if table == "system" => "接入方式",
        "system" | "sources" | "source" => "来源系统",
        "receiver" | "receivers" => "对接单位",
        "owner" => "主管处室",
        "objects" => "对象",
        "transport" => "推送方式",
        "purpose" => "用途",
        "until" => "有效期至",
        _ => "其他",
    }
}

fn field(console: &Console, text: &str) -> String {
    match text.split_once('/') {
        Some((dataset, _)) if !dataset.contains(' ') => console.dataset(Lang::Zh, dataset),
        _ => unmapped_field_label(text).to_owned(),
    }
}

/// Translates the data catalogue's English note on why a source field has no dataset field, such as `not mapped` or `ignored`,
/// into Chinese.
fn unmapped_field_label(text: &str) -> &'static str {
    match text {
        "not mapped" => "未接入",
        "mapped with the object of its table" => "随所在数据表接入",
        _ if text.starts_with("ignored") => "不使用",
        _ => "用于定位或校验",
    }
}

fn each(text: &str, name: impl Fn(&str) -> String) -> String {
    text.split(", ").filter(|slug| !slug.is_empty()).map(name).collect::<Vec<_>>().join("、")
}

fn sensitivity(text: &str) -> &'static str {
    match text.as_bytes().first() {
        Some(b'0') => "公开",
        Some(b'1') => "内部",
        Some(b'2') => "个人信息",
        Some(b'3') => "敏感个人信息",
        _ => "–",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_transport_has_a_chinese_name() {
        assert_eq!(["lake", "webhook", "mailbox", "files"].map(kind), ["大数据平台", "接口推送", "对方领取", "文件"]);
    }

    #[test]
    fn dataset_versions_get_different_names() {
        assert_eq!(with_version("婚姻登记", "marriage-registration/v3"), "婚姻登记（第 3 版）");
        assert_eq!(with_version("志愿服务", "volunteer-service"), "志愿服务");
    }

    /// A field that nothing reads must not be described as used.
    #[test]
    fn labels_each_kind_of_unmapped_field() {
        let statuses = ["not mapped", "mapped with the object of its table", "ignored: empty", "the source polls or joins by it"];
        assert_eq!(statuses.map(unmapped_field_label), ["未接入", "随所在数据表接入", "不使用", "用于定位或校验"]);
    }
}
