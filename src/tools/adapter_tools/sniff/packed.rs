//! Detects container formats: workbooks and zip archives.

use std::{
    collections::BTreeMap,
    io::{Cursor, Read},
};

use toml::Value as Toml;
use zip::ZipArchive;

use super::{
    FileFormat, LIMIT, distinct, has_myriads, has_usual_name, is_header,
    persons::{is_person, rows_before_persons},
    sniff,
    text::text,
};
use formats::{
    inflate,
    xlsx::preview::{count_visible_sheets, first_rows, has_markup_tables, is_xls, multi_line_header},
};
use model::china::text::nfkc;

/// The number of leading rows of a sheet that are searched for the header.
const ROWS: u32 = 40;
/// The endings of labels that precede the name of a table's signer, as in 审核人 and 分管领导.
const SIGNERS: [&str; 5] = ["人", "领导", "制表", "审核", "签字"];
/// The number of leading bytes used to identify a text format.
const SNIFF_BYTES: usize = 64 * 1024;

pub fn zip(bytes: &[u8]) -> Option<FileFormat> {
    if is_xls(bytes) || is_web(bytes) {
        return Some(workbook(bytes));
    }
    if !bytes.starts_with(b"PK\x03\x04") {
        return None;
    }
    let limits = inflate::Limits { entries: 1000, entry: LIMIT as u64, total: 4 * LIMIT as u64, ratio: inflate::FILES_RATIO };
    let mut archive = inflate::open(Cursor::new(bytes), &limits).ok()?;
    if archive.index_for_name("xl/workbook.xml").is_some() {
        return Some(workbook(bytes));
    }
    let mut budget = inflate::InflateBudget::new(limits);
    (0..archive.len()).find_map(|index| member(&mut archive, index, &mut budget))
}

/// Detects the format of the file at `index` in a zip archive. Returns `None` for a directory, workbook, nested archive,
/// unknown format, or file that exceeds `budget`.
fn member<R: Read + std::io::Seek>(
    archive: &mut ZipArchive<R>,
    index: usize,
    budget: &mut inflate::InflateBudget,
) -> Option<FileFormat> {
    let mut entry = archive.by_index(index).ok().filter(|entry| !entry.is_dir())?;
    let name = String::from_utf8_lossy(entry.name_raw()).into_owned();
    let extension = name.rsplit_once('.').map(|(_, extension)| extension.to_owned()).filter(|extension| extension.is_ascii())?;
    let inner = budget.inflate(&mut entry).ok()?;
    let form = sniff(&inner, None).ok().filter(|form| form.format != "xlsx" && form.member.is_none())?;
    Some(FileFormat { member: Some((extension, inner)), ..form })
}

/// Returns whether the file is HTML or Excel XML, which office software often exports as a "workbook".
fn is_web(bytes: &[u8]) -> bool {
    let text = text(&bytes[..bytes.len().min(SNIFF_BYTES)]).to_ascii_lowercase();
    let start = text.trim_start();
    has_markup_tables(&text) && (start.starts_with("<table") || text.contains("<html") || text.contains("office:spreadsheet"))
}

/// Returns the format of a workbook's first sheet that has a header, or a plain `xlsx` format if no sheet has one.
fn workbook(bytes: &[u8]) -> FileFormat {
    sheets(bytes).into_iter().next().unwrap_or_else(|| FileFormat::new("xlsx", bytes))
}

/// Returns the format of every sheet that has a header. The header is the row with the most names, possibly combined with the
/// rows above it. If all sheets have the same header, such as one per month, they count as one table.
pub fn sheets(bytes: &[u8]) -> Vec<FileFormat> {
    let mut forms: Vec<FileFormat> = Vec::new();
    let sheets = first_rows(bytes, ROWS).unwrap_or_default();
    let visible = (sheets.len() > 1).then(|| count_visible_sheets(bytes)).flatten().unwrap_or(usize::MAX);
    for (sheet, rows) in sheets.iter().enumerate() {
        let Some(header) = header(rows) else { continue };
        let names: Vec<Toml> = header.iter().filter(|name| !name.is_empty()).map(|name| nfkc(name).into_owned().into()).collect();
        let (in_myriads, captions) = (has_myriads(rows, &header), captions(rows, &header));
        let form = FileFormat { header, in_myriads, captions, is_hidden: sheet >= visible, ..FileFormat::new("xlsx", bytes) }
            .with("columns", names)
            .with("merged", "fill");
        forms.push(if sheet == 0 { form } else { form.with("sheet", i64::try_from(sheet).unwrap_or_default() + 1) });
    }
    match &forms[..] {
        [first, others @ ..] if !others.is_empty() && others.iter().all(|other| other.header == first.header) => {
            let (in_myriads, is_hidden) = (forms.iter().any(|form| form.in_myriads), forms.iter().any(|form| form.is_hidden));
            vec![FileFormat { in_myriads, is_hidden, ..first.clone() }.with("sheet", "*")]
        }
        _ => forms,
    }
}

/// Returns, by column name, the group caption above each column of a two-line header. A unique name is read without its
/// caption, but the caption still shows that 民族 (ethnicity) under 配偶 (spouse) is the spouse's.
fn captions(rows: &[Vec<String>], header: &[String]) -> BTreeMap<String, String> {
    let start = |row: &[String]| row.iter().position(|cell| !cell.is_empty());
    let caption = |(at, name): (usize, &String)| {
        let name = nfkc(name);
        let lines = rows.windows(2).find(|lines| lines[1].get(at).is_some_and(|cell| nfkc(cell) == name))?;
        let (above, lower) = (&lines[0], &lines[1]);
        let from = above.iter().take(at + 1).rposition(|cell| !cell.is_empty())?;
        // The lower line of a header starts further right. `填报人：…` is a line above the table, not a caption.
        let is_group = start(above) < start(lower) && !lower[from].is_empty() && !nfkc(&above[from]).contains(':');
        is_group.then(|| (name.into_owned(), above[from].clone()))
    };
    header.iter().enumerate().filter_map(caption).collect()
}

/// Returns the header cells `names` with any signer's name blanked. A signer's name follows a label such as 审核人 (reviewer), and
/// the rows in `table` have no values below either cell.
fn without_signer(mut names: Vec<String>, table: &[Vec<String>]) -> Vec<String> {
    let is_empty = |at: usize| table.iter().all(|row| row.get(at).is_none_or(String::is_empty));
    for at in 1..names.len() {
        // Require a label, because a word such as 高血压 also looks like a name.
        let is_labelled = SIGNERS.iter().any(|label| nfkc(&names[at - 1]).trim_end_matches(':').ends_with(label));
        if is_labelled && is_person(&nfkc(&names[at])) && is_empty(at - 1) && is_empty(at) {
            names[at].clear();
        }
    }
    names
}

fn header(rows: &[Vec<String>]) -> Option<Vec<String>> {
    let filled = |row: &[String]| row.iter().filter(|cell| !cell.is_empty()).count();
    let mut best: Option<Vec<String>> = None;
    let mut above: &[String] = &[];
    let first_person = rows_before_persons(rows).len();
    for (at, row) in rows.iter().enumerate() {
        if at >= first_person && (best.is_some() || !has_usual_name(row)) {
            continue;
        }
        let both: Vec<String> = (0..row.len().max(above.len()))
            .map(|column| {
                [row.get(column), above.get(column)]
                    .into_iter()
                    .flatten()
                    .find(|cell| !cell.is_empty())
                    .cloned()
                    .unwrap_or_default()
            })
            .collect();
        // A title is alone in its row and is not part of the header.
        let two = (filled(above) > 1 && filled(row) > 0).then_some(both);
        let candidates = [Some(row.clone()), two, multi_line_header(&rows[..=at])];
        let candidates = candidates.into_iter().flatten().map(|names| without_signer(names, &rows[at + 1..]));
        for names in candidates.filter(|names| filled(names) > 1 && is_header(names)) {
            if best.as_ref().is_none_or(|best| distinct(best) < distinct(&names)) {
                best = Some(names);
            }
        }
        above = row;
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The draft must have the columns below `户主` and `配偶`, not only those captions.
    #[test]
    fn a_header_with_groups_keeps_every_column() {
        let names = |text: &str| {
            let rows: Vec<Vec<String>> = text.lines().map(|line| line.split(',').map(str::to_owned).collect()).collect();
            header(&rows).unwrap().join(",")
        };
        assert_eq!(
            names("编号,户主,,配偶,\n,姓名,年龄,姓名,年龄\n1,张三,40,李四,41"),
            "编号,户主/姓名,户主/年龄,配偶/姓名,配偶/年龄"
        );
        assert_eq!(names("台账\n编号,保障,,,备注\n,人数,,金额\n,男,女\n1,2,3,400,无"), "编号,男,女,金额,备注");
    }
}
