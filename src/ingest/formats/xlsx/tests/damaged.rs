//! Workbooks that would make `calamine` use gigabytes of memory or hours of time. A failed allocation aborts the process.

use super::*;

const POI: &[u8] = include_bytes!("poi.xls");

fn record(kind: u16, content: &[u8]) -> Vec<u8> {
    [&kind.to_le_bytes()[..], &u16::try_from(content.len()).unwrap().to_le_bytes()[..], content].concat()
}

/// Wraps records in the BOF and EOF records of a substream.
fn part(records: &[u8]) -> Vec<u8> {
    [record(0x0809, &[0, 6, 0, 0]), records.to_vec(), record(0x000a, &[])].concat()
}

/// Builds a label cell: `A` in the first row, and `7` in any other.
fn label(row: u16, column: u16) -> Vec<u8> {
    let text = [0, 0, 1, 0, 0, if row == 0 { b'A' } else { b'7' }];
    record(0x0204, &[&row.to_le_bytes()[..], &column.to_le_bytes()[..], &text[..]].concat())
}

/// Builds a workbook with the records of one sheet, and a sheet entry for each of `offsets`, relative to the start of those
/// records.
fn xls(head: &[u8], cells: &[u8], offsets: &[usize]) -> Vec<u8> {
    let begin = part(head).len() + 13 * offsets.len();
    let mut head = head.to_vec();
    for offset in offsets {
        head.extend(record(0x0085, &[&u32::try_from(begin + offset).unwrap().to_le_bytes()[..], &b"\0\0\x01\0S"[..]].concat()));
    }
    xls::pack_compound_file([part(&head), part(cells)].concat()).unwrap().into_inner()
}

#[test]
fn xls_limits_are_counted_as_calamine_reads() {
    let rows = [label(0, 0), label(1, 0)].concat();
    let strings = record(0x00fc, &[&b"--------\xe8\x03\0"[..], &[b'a'; 1000][..]].concat());
    let short = record(0x00fc, &[&b"--------\x3c\0\0"[..], &[b'a'; 60][..]].concat());
    let (limit, broken) = (Err(inflate::LIMIT), Err(BROKEN));
    let module = record(0x0085, b"\0\0\0\0\x02\x06\x01\0M");
    let cases = [
        ("whole", xls(&strings, &rows, &[0]), Ok(1)),
        ("a module without records", xls(&module, &rows, &[0]), Ok(1)),
        ("more sectors than the header can list", xls(&record(0x00eb, &[0; 8000]).repeat(920), &rows, &[0]), Ok(1)),
        ("two sheets with the same cells", xls(&[], &rows, &[0, 0]), broken),
        ("a sheet that begins among its cells", xls(&[], &rows, &[8]), broken),
        ("a chart between far cells", xls(&[], &[label(0, 0), part(&[]), label(20_000, 255)].concat(), &[0]), limit),
        ("a result without a formula", xls(&[], &[rows.clone(), record(0x0207, b"\x01\0\0B")].concat(), &[0]), Ok(1)),
        ("copies of a shared text", xls(&strings, &record(0x00fd, &[0; 10]).repeat(100), &[0]), limit),
        ("many short texts", xls(&short, &[record(0x00fd, &[0; 10]).repeat(1000), rows.clone()].concat(), &[0]), Ok(1)),
        ("a declared length", xls(&[], &record(0x0204, b"\0\0\0\0\0\0\xff\xff\0A"), &[0]), limit),
        ("empty records of texts", xls(&[strings, record(0x003c, &[]).repeat(20_000)].concat(), &rows, &[0]), broken),
    ];
    for (name, book, expected) in cases {
        assert_eq!(verify("columns = ['A']\ninflated_limit = 100000", &book), expected, "{name}");
    }
}

/// `calamine` fails on each of these, so success proves that they were hidden from it.
#[test]
fn xls_dimensions_names_and_formula_tokens_are_hidden() {
    let size = record(0x0200, &[0, 0, 0, 0, 3, 0, 0, 0x7f, 0, 0, 0, 1, 0, 0]);
    let formula = record(0x0006, &[&[1_u8, 0, 0, 0, 0, 0][..], &3.0_f64.to_le_bytes()[..], &[0xff; 9][..]].concat());
    let book = xls(&record(0x0018, &[]), &[size, label(0, 0), formula].concat(), &[0]);
    assert_eq!(read("columns = ['A']", &book), [Ok(json!({"A": "3"}))]);
}

/// `calamine` takes the first stream of that name in any directory, which would bypass the scan.
#[test]
fn workbook_embedded_in_an_xls_is_not_read() {
    let limits = Limits::of(&Options::default());
    let mut file = cfb::CompoundFile::create_with_version(cfb::Version::V3, Cursor::new(Vec::new())).unwrap();
    file.create_storage("/MBD1").unwrap();
    for (name, book) in [("/MBD1/Workbook", OLD), ("/Workbook", POI)] {
        file.create_stream(name).unwrap().write_all(&xls::stream(book, &limits).unwrap()).unwrap();
    }
    assert_eq!(verify("columns = ['NO']", file.into_inner().get_ref()), Ok(2));
}

#[test]
fn xlsx_declared_counts_and_repeated_styles_are_limited() {
    let strings = |attributes: &str| raw(&sheet(""), &[("xl/sharedStrings.xml", format!("<sst {attributes}/>").as_bytes())]);
    let (name, styles) = ("n".repeat(2000), "<xf/>".repeat(100));
    let styles =
        format!(r#"<styleSheet><fonts><font><name val="{name}"/></font></fonts><cellXfs>{styles}</cellXfs></styleSheet>"#);
    for (book, expected) in [
        (strings(r#"uniqueCount="9999999""#), Ok(0)),
        (strings(r#"uniqueCount="999999999999""#), Err(inflate::LIMIT)),
        (strings(r#"a b="" uniqueCount="999999999999""#), Err(BROKEN)),
        (raw_styled(&sheet(""), &styles), Err(inflate::LIMIT)),
    ] {
        assert_eq!(verify("columns = ['A']\ninflated_limit = 100000", &book), expected);
    }
}

#[test]
fn preview_drops_far_cells_and_truncates_long_text() {
    let long = "a".repeat(400);
    let cells = format!(r#"<row r="2"><c r="A2" t="inlineStr"><is><t>{long}</t></is></c><c r="XFD2"/></row>"#);
    assert_eq!(preview::first_rows(&raw(&sheet(&cells), &[]), 2).unwrap()[0][1], [&long[..300]]);
}

/// Returns a copy of a workbook with text replaced in one part.
pub(super) fn changed(book: &[u8], part: &str, from: &str, to: &str) -> Vec<u8> {
    let (mut archive, mut zip) = (zip::ZipArchive::new(Cursor::new(book)).unwrap(), ZipWriter::new(Cursor::new(Vec::new())));
    for index in 0..archive.len() {
        let mut entry = archive.by_index(index).unwrap();
        let name = String::from_utf8(entry.name_raw().to_vec()).unwrap();
        let text = std::io::read_to_string(&mut entry).unwrap();
        let text = if name == part { text.replace(from, to) } else { text };
        zip.start_file(name.as_str(), SimpleFileOptions::default()).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// A shared part would be read once per sheet, bypassing the limits and duplicating its rows.
#[test]
fn sheets_sharing_a_part_or_name_are_rejected() {
    let mut book = rust_xlsxwriter::Workbook::new();
    for _ in 0..2 {
        book.add_worksheet().write(0, 0, "A").unwrap().write(1, 0, 7).unwrap();
    }
    let (book, options) = (book.save_to_buffer().unwrap(), "columns = ['A']\nsheet = '*'");
    let relations = "xl/_rels/workbook.xml.rels";
    for (part, from, to, expected) in [
        (relations, "worksheets/sheet2", "/xl/worksheets/Sheet2", Ok(2)),
        (relations, "worksheets/sheet2", "/xl/worksheets/Sheet1", Err(BROKEN)),
        ("xl/workbook.xml", "rId2", "rId1", Err(BROKEN)),
        ("xl/workbook.xml", "Sheet2", "Sheet1", Err(BROKEN)),
    ] {
        assert_eq!(verify(options, &changed(&book, part, from, to)), expected, "{to}");
    }
}
