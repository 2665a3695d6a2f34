//! Loads administrative divisions, banks and code lists that the operator adds in CSV files, so that their records need not wait for a
//! new release.
//!
//! The files can only add entries. Built-in entries never change, because stored records refer to them.

use std::path::Path;

use super::{
    added_row::{AddedRow, fault},
    codes, division,
    text::half_width,
};
use errors::Fault;
use files::text_file;

pub use super::added_row::BAD_ADDITION;

/// The maximum number of errors reported per file. A spreadsheet can corrupt a whole column of codes at once.
const MAX_REPORTED_ERRORS: usize = 20;

type Add = fn(Vec<AddedRow>) -> Result<(), Vec<Fault>>;

/// Loads `added-divisions.csv` and `added-banks.csv` from `folder`, if they exist. Only the first successful load of each
/// takes effect in a process.
///
/// # Errors
/// A file is unreadable or has invalid rows.
pub fn load(folder: &Path) -> Result<(), Vec<Fault>> {
    let files: [(&str, Add); 2] = [("added-divisions.csv", division::add), ("added-banks.csv", codes::add_banks)];
    let mut faults = Vec::new();
    for (name, add) in files {
        let path = folder.join(name);
        if text_file::may_be_file(&path) {
            let errors = read(&path).and_then(add).err().unwrap_or_default();
            faults.extend(errors.into_iter().take(MAX_REPORTED_ERRORS).map(|fault| fault.in_file(path.display().to_string())));
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(faults) }
}

/// Loads the user's code lists, which are the CSV files in `folder` that differ from the built-in ones. Call it before [`load`].
///
/// # Errors
/// A file is unreadable or has invalid rows.
pub fn load_code_lists(folder: &Path) -> Result<(), Vec<Fault>> {
    let (mut lists, mut faults) = (None, Vec::new());
    for path in std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".csv")).unwrap_or_default();
        if name.is_empty()
            || name.starts_with(['.', '~'])
            || codes::is_built_in_file(name, &std::fs::read(&path).unwrap_or_default())
        {
            continue;
        }
        let lists = lists.get_or_insert_with(|| codes::CodeLists::embedded().clone());
        let errors = read(&path).and_then(|rows| lists.extend(name, rows)).err().unwrap_or_default();
        faults.extend(errors.into_iter().take(MAX_REPORTED_ERRORS).map(|fault| fault.in_file(path.display().to_string())));
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    lists.into_iter().for_each(codes::CodeLists::install);
    Ok(())
}

fn read(path: &Path) -> Result<Vec<AddedRow>, Vec<Fault>> {
    let text = text_file::read(path).map_err(|error| vec![fault(format!("the file cannot be read: {error}"))])?;
    let text = text.replace("\r\n", "\n");
    // Parse line by line, so that row numbers match an editor's. Excel on a Mac may end lines with CR alone.
    let mut rows = (1u64..).zip(text.split(['\n', '\r']));
    // A title may precede the header.
    let Some((separator, head)) = rows.find_map(|(_, line)| header(line)) else {
        return Err(vec![fault("the file has no header line").expected("`code,name_zh`")]);
    };
    let (mut lines, mut faults) = (Vec::new(), Vec::new());
    let rows = rows.map(|(row, line)| (row, fields(line, separator)));
    // Spreadsheets export empty rows as lines of commas.
    for (row, cells) in rows.filter(|(_, cells)| cells.iter().any(|cell| !cell.is_empty())) {
        let cell = |name: &str| cells.get(column(&head, name)?).filter(|cell| !cell.is_empty()).cloned();
        let half_width_cell = |name: &str| cell(name).map(|cell| cell.chars().map(half_width).collect::<String>());
        let [old_code, since] = ["old_code", "since"].map(|name| half_width_cell(name).unwrap_or_default());
        match half_width_cell("code").zip(cell("name_zh")) {
            // Ignoring a misplaced old code would leave its county without a medical assistance rule.
            Some((_, name)) if has_code(&name) || cells.iter().skip(head.len()).any(|cell| has_code(cell)) => {
                faults.push(fault("a code is in no column of the header").at_row(row).expected("`code,name_zh,old_code,since`"));
            }
            Some((code, name)) => lines.push(AddedRow { code, name, old_code, since, row }),
            None => faults.push(fault("the line lacks a column").at_row(row).expected("a code and a name")),
        }
    }
    if faults.is_empty() { Ok(lines) } else { Err(faults) }
}

/// Returns the separator and the cells if `line` is a CSV header with the columns `code` and `name_zh`. Excel's "Unicode text"
/// format uses tabs.
fn header(line: &str) -> Option<(u8, Vec<String>)> {
    let mut heads = b",\t;".iter().map(|&separator| (separator, fields(line, separator)));
    heads.find(|(_, head)| column(head, "code").is_some() && column(head, "name_zh").is_some())
}

fn column(head: &[String], name: &str) -> Option<usize> {
    let bare = |name: &str| name.replace([' ', '_', '-'], "");
    head.iter().position(|cell| bare(cell).eq_ignore_ascii_case(&bare(name)))
}

fn has_code(text: &str) -> bool {
    text.split(|c: char| !c.is_numeric()).any(|digits| digits.starts_with("22") && digits.len() >= 6)
}

fn fields(line: &str, separator: u8) -> Vec<String> {
    // Building a CSV reader is slow, and every command reads these files.
    if !line.contains('"') {
        // A line typed with a Chinese input method has only full-width commas.
        let delimiter = if line.contains(char::from(separator)) { char::from(separator) } else { '，' };
        return line.split(delimiter).map(|cell| cell.trim().to_owned()).collect();
    }
    let reader = csv::ReaderBuilder::new().has_headers(false).delimiter(separator).from_reader(line.as_bytes());
    let record = reader.into_records().next().and_then(Result::ok).unwrap_or_default();
    // After a space, the CSV reader treats quotes as literal text.
    let bare = |cell: &str| cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')).unwrap_or(cell).to_owned();
    record.iter().map(str::trim).map(bare).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_line_of_an_invalid_row() {
        for (name, text, row, part) in [
            ("added-divisions.csv", "220171997,示例镇\n", None, "no header line"),
            ("added-divisions.csv", "code,name_zh\n\n220171997,\n", Some(3), "lacks"),
            ("added-divisions.csv", "code,name_zh\n2.20172E+11,示例村\n", Some(2), "form"),
            ("added-divisions.csv", "code,name_zh\n110105,示例区\n", Some(2), "parent division"),
            ("added-divisions.csv", "code,name_zh\n220171997001,示例村\n", Some(2), "parent division"),
            ("added-divisions.csv", "code,name_zh\n220171000001,示例村\n", Some(2), "parent division"),
            ("added-divisions.csv", "code,name_zh\n220171997,示例镇\n220171997000,示例乡\n", Some(3), "twice"),
            ("added-divisions.csv", "code,name_zh\n220171997,示例镇,220171100,2021\n", Some(2), "no column"),
            ("added-divisions.csv", "code,name_zh,old_code,since\n220171997,示例镇，220171100，2021\n", Some(2), "no column"),
            ("added-divisions.csv", "code,name_zh,old code\n220171997,示例镇,220171001\n", Some(2), "no year"),
            (
                "added-divisions.csv",
                "code,name_zh,old_code,since\n220171997,示例镇,220171995,2020\n",
                Some(2),
                "not valid for this division",
            ),
            (
                "added-divisions.csv",
                "code,name_zh,old_code,since\n220171997,示例镇,220105,2020\n",
                Some(2),
                "not valid for this division",
            ),
            ("added-divisions.csv", "code,name_zh,old_code,since\n220196,示例区,220381,2021\n", Some(2), "contradicts"),
            ("added-divisions.csv", "code,name_zh,old_code,since\n220184,示例区,220105,2021\n", Some(2), "contradicts"),
            ("added-divisions.csv", "code,name_zh,old_code,since\n220381,示例区,220184,2021\n", Some(2), "contradicts"),
            ("added-banks.csv", "code,name_zh\nsample,样例银行\n", Some(2), "form"),
            ("added-banks.csv", "code,name_zh\r\n3130,样例银行\r\n", Some(2), "form"),
            ("added-banks.csv", "code,name_zh\rSAMPLEBANK,样例银行\r", Some(2), "form"),
            ("added-banks.csv", "code,name_zh\nOTHER,建行\n", Some(2), "another bank"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(name), text).unwrap();
            let faults = load(dir.path()).unwrap_err();
            assert_eq!((faults.len(), faults[0].code, faults[0].place.row), (1, BAD_ADDITION, row), "{text}");
            assert!(faults[0].message.contains(part) && faults[0].to_string().contains(name), "{faults:?}");
        }
    }

    #[test]
    fn reads_spreadsheet_exports_and_hand_typed_files() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("added.csv");
        for text in [
            "新增,区划\ncode\tname_zh\tnote\n220171998\t示例街道\t甲,乙\n\t\t\n",
            "sep=;\n\"Code\";\"NAME_ZH\"\n\"220171998\";\"示例街道\"\n",
            "code，name_zh\n２２０１７１９９８，示例街道\n",
            "code,name_zh\n220171998，示例街道\n",
            "code,name_zh,note\n220171998, \"示例街道\",甲，乙\n",
        ] {
            std::fs::write(&file, text).unwrap();
            let found: Vec<String> = read(&file).unwrap().iter().map(|line| format!("{} {}", line.code, line.name)).collect();
            assert_eq!(found, ["220171998 示例街道"], "{text}");
        }
        assert_eq!(fields(r#"1,"示例""新区""""#, b','), ["1", "示例\"新区\""]);
    }
}
