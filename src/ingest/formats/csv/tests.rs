use std::io::Cursor;

use encoding_rs::GB18030;
use md5::{Digest, Md5};
use serde_json::{Value, json};

use super::{header::MAX_HEADER_ERRORS, *};
use crate::{EMPTY, ENCODING, NUL, ROW_TOO_LONG};

pub(super) fn csv(options: &str) -> Csv {
    Csv::new(&options.parse().unwrap()).unwrap()
}

pub(super) fn gb(text: &str) -> Vec<u8> {
    GB18030.encode(text).0.into_owned()
}

pub(super) fn read(options: &str, bytes: &[u8]) -> Vec<Result<Value, (u64, Code)>> {
    let mut rows = csv(options).rows(Box::new(Cursor::new(bytes.to_vec()))).unwrap();
    std::iter::from_fn(|| rows.next())
        .map(|row| row.map(|row| row.data.into_json()).map_err(|bad| (bad.number, bad.faults[0].code)))
        .collect()
}

pub(super) fn verify(options: &str, bytes: &[u8]) -> Result<u64, Vec<Code>> {
    csv(options).verify(&mut Cursor::new(bytes)).map_err(|faults| faults.iter().map(|fault| fault.code).collect())
}

fn with_trailer(body: &[u8], count: u64) -> Vec<u8> {
    [body, format!("EOF,{count},{}\r\n", hex::encode(Md5::digest(body))).as_bytes()].concat()
}

#[test]
fn gb18030_with_quotes_newlines_and_excel_wrapping() {
    let bytes = gb("XM,SFZH,BZ\r\n𠀀三,=\"220171197001010053\",\"甲,\"\"乙\"\"\r\n丙\"\r\n李四,'220171197001010053,'tis\r\n");
    let rows = read("", &bytes);
    assert_eq!(rows[0], Ok(json!({"XM": "𠀀三", "SFZH": "220171197001010053", "BZ": "甲,\"乙\"\r\n丙"})));
    assert_eq!(rows[1], Ok(json!({"XM": "李四", "SFZH": "220171197001010053", "BZ": "'tis"})));
    assert_eq!(read("", b"A,B\n\"=\"\"01\"\"\",2\n"), [Ok(json!({"A": "01", "B": "2"}))]);
}

#[test]
fn a_second_byte_that_looks_like_the_delimiter_does_not_split() {
    // U+4E85 is 0x817C in GBK: its second byte is `|`.
    let bytes = gb("A|B\n亅|\"亅\"\n");
    assert!(bytes.windows(2).any(|pair| pair == b"\x81|"));
    assert_eq!(read("delimiter = '|'", &bytes), [Ok(json!({"A": "亅", "B": "亅"}))]);
}

#[test]
fn a_bad_row_stops_only_itself() {
    let mut bytes = b"A,B\n1,2,3\n\"open,2\n3,\xff\n4,\0\n5,".to_vec();
    bytes.extend(vec![b'x'; 1 << 20]);
    bytes.extend_from_slice(b"\n\n6,7\n");
    let rows = read("row_limit = 4096", &bytes);
    let expected = [(2, FIELD_COUNT), (3, QUOTE), (4, ENCODING), (5, NUL), (6, ROW_TOO_LONG)];
    assert_eq!(rows[..5], expected.map(Err));
    assert_eq!(rows[5..], [Ok(json!({"A": "6", "B": "7"}))]);
}

#[test]
fn a_stray_quote_does_not_swallow_the_rows_up_to_the_next_quote() {
    let rows = read("", b"A,B\n\"1,2\n3,4\n5,\"6\"\n7,8\n");
    assert_eq!(rows[0], Err((2, QUOTE)));
    assert_eq!(rows.iter().filter(|row| row.is_ok()).count(), 3);
    // Both in one column: joined, the lines have as many fields as one.
    let rows = read("", b"A,B\n\"1,2\n3,4\n5\"x,6\n");
    assert_eq!(rows, [Err((2, QUOTE)), Ok(json!({"A": "3", "B": "4"})), Ok(json!({"A": "5\"x", "B": "6"}))]);
}

/// It was refused, and its last line became a row whose first value was the end of the text.
#[test]
fn a_quoted_text_may_have_many_lines_that_are_no_rows() {
    let text = format!("{}end", "visit\n".repeat(200));
    assert_eq!(read("", format!("A,B,C\n\"{text}\",2,3\n").as_bytes()), [Ok(json!({"A": text, "B": "2", "C": "3"}))]);
    // So many rows are not swallowed by two stray quotes.
    let rows = read("", format!("A,B,C\n\"1,2,3\n{}7\",8,9\n", "4,5,6\n".repeat(64)).as_bytes());
    assert_eq!((rows.len(), &rows[0]), (66, &Err((2, QUOTE))));
}

#[test]
fn rows_keep_their_order_behind_a_stray_quote_and_what_looks_like_a_control_line() {
    let row = |a: &str, b: &str| Ok(json!({"A": a, "B": b}));
    let rows = read("trailer = 'count-md5'", b"A,B\n\"x,1\nEOF,2\nc,3\nd,4\n");
    assert_eq!(rows, [Err((2, QUOTE)), row("EOF", "2"), row("c", "3"), row("d", "4")]);
}

#[test]
fn the_control_line_is_compared_with_the_file() {
    let trailer = "trailer = 'count-md5'\ncolumns = ['XM']";
    let body = gb("XM,B\r\n张三,\"a\r\nb\"\r\nEOF,1\r\n");
    let good = with_trailer(&body, 2);
    assert_eq!(verify(trailer, &good), Ok(2));
    assert_eq!(read(trailer, &good).len(), 2);
    assert_eq!(verify(trailer, &with_trailer(&body, 3)), Err(vec![TRAILER]));
    let mut changed = good.clone();
    changed[12] ^= 1;
    assert!(verify(trailer, &changed).is_err());
    assert_eq!(verify(trailer, &body[..body.len() - 8]), Err(vec![TRAILER]));
    assert_eq!(verify(trailer, b"XM\nEOF,0\n"), Err(vec![TRAILER]));
}

#[test]
fn the_header_is_checked_for_all_columns_at_once() {
    let faults = csv("columns = ['XM', 'SFZH', 'CSRQ']").verify(&mut Cursor::new(b"XM,SFZ,XM\n")).unwrap_err();
    assert_eq!(faults.len(), 3);
    assert_eq!(faults[0].hint.as_deref(), Some("did you mean `SFZ`?"));
    assert_eq!(verify("", b""), Err(vec![EMPTY]));
    assert_eq!(read("columns = ['A', 'B']\nheader = false", b"1,2"), [Ok(json!({"A": "1", "B": "2"}))]);
}

/// The hint was "did you mean `填报人：王芳`?".
#[test]
fn what_was_filled_in_is_no_misspelt_column() {
    let format = csv("columns = ['户主', '填报人']\nencoding = 'UTF-8'");
    for line in ["户主王芳,1\n", "户主,填报人：王芳\n"] {
        let faults = format!("{:?}", format.verify(&mut Cursor::new(line.as_bytes())).unwrap_err());
        assert!(faults.contains("the header has no column") && !faults.contains("王芳"), "{faults}");
    }
}

/// Titles above the header, empty columns behind it and empty rows below, as a spreadsheet saves a list.
#[test]
fn what_a_spreadsheet_saves_around_a_list_is_passed_over() {
    let text = "2017年名册,,,,\n填报单位：某局,,,2017-07-03,\n编号,姓名,金额,,\n1,张三,\"1,200.00\",,\n,,,,\n2,李四,3,,\n";
    let expected = [
        json!({"编号": "1", "姓名": "张三", "金额": "1,200.00", "": ""}),
        json!({"编号": "2", "姓名": "李四", "金额": "3", "": ""}),
    ];
    let options = "encoding = 'UTF-8'\ncolumns = ['编号', '金额']";
    assert_eq!(read(options, text.as_bytes()), expected.clone().map(Ok));
    assert_eq!(verify(options, text.as_bytes()), Ok(2));
    // "Unicode text" of Excel, whatever is declared; and UTF-8 with a mark.
    let wide: Vec<u8> = std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    for bytes in [wide, [bom::UTF8, text.as_bytes()].concat()] {
        assert_eq!(read("columns = ['编号', '金额']", &bytes), expected.clone().map(Ok));
        assert_eq!(verify("columns = ['编号', '金额']", &bytes), Ok(2));
    }
    assert_eq!(verify("encoding = 'UTF-8'\ncolumns = ['编号', '性别']", text.as_bytes()), Err(vec![COLUMNS]));
}

#[test]
fn a_file_in_the_wrong_charset_is_refused_with_the_row() {
    let text = "XM,B\n1,2\n张三丰,吉林\n李四,长春\n";
    let faults = csv("").verify(&mut Cursor::new(text.as_bytes())).unwrap_err();
    assert_eq!((faults[0].code, faults[0].place.row), (ENCODING, Some(3)));
    let faults = csv("encoding = 'UTF-8'").verify(&mut Cursor::new(gb(text))).unwrap_err();
    assert_eq!((faults[0].code, faults[0].place.row), (ENCODING, Some(3)));
    assert_eq!(verify("encoding = 'UTF-8'", text.as_bytes()), Ok(3));
    assert_eq!(verify("", &gb(text)), Ok(3));
}

#[test]
fn wrong_options_are_listed_together() {
    let faults = Csv::new(&"encoding = 'big5'\ndelimiter = ''\ntrailer = 'x'\nheader = false".parse().unwrap()).err().unwrap();
    assert_eq!(faults.len(), 4);
}

proptest::proptest! {
    #[test]
    fn what_the_csv_crate_writes_is_read_back(rows in proptest::collection::vec(proptest::array::uniform3("[a-z,\"\n\u{4e00}-\u{4e20} ]{0,8}"), 1..5)) {
        let mut writer = ::csv::Writer::from_writer(Vec::new());
        writer.write_record(["A", "B", "C"]).unwrap();
        for row in &rows { writer.write_record(row).unwrap(); }
        let read = read("encoding = 'UTF-8'", &writer.into_inner().unwrap());
        let filled = |row: &&[String; 3]| row.iter().any(|cell| cell.contains(|c| c != ' '));
        let expected: Vec<_> = rows.iter().filter(filled).map(|[a, b, c]| Ok(json!({"A": a, "B": b, "C": c}))).collect();
        proptest::prop_assert_eq!(read, expected);
    }
}

/// A file without its header: its first person stood in the fault, as a column named twice and in the list of known columns.
#[test]
fn a_person_in_place_of_the_header_is_not_told() {
    let csv = Csv::new(&"encoding = 'UTF-8'\ncolumns = ['XM', 'SFZH']".parse().unwrap()).unwrap();
    let text = "王建国,王建国,220171197001010053,220171197001010053\n";
    let faults = csv.verify(&mut Cursor::new(text)).unwrap_err();
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [COLUMNS; 4]);
    let told = serde_json::to_string(&faults).unwrap();
    assert!(!told.contains("王建国") && !told.contains("220171"), "{told}");
    // Columns of the adapter are told by name.
    let faults = csv.verify(&mut Cursor::new("XM,SFZH,XM\n")).unwrap_err();
    assert!(faults[0].message.contains("`XM` twice"), "{}", faults[0]);
    assert_eq!(csv.verify(&mut Cursor::new("A,".repeat(10_000))).unwrap_err().len(), MAX_HEADER_ERRORS);
}

/// Excel leaves empty fields at the end of a row out, Outlook adds one: rows were refused for it.
#[test]
fn empty_fields_at_the_end_of_a_row_do_not_count() {
    let row = |d: &str, e: &str| Ok(json!({"BH": "R1", "XM": "张三", "JE": "480.00", "DH": d, "BZ": e}));
    let head = "BH,XM,JE,DH,BZ\n";
    for (rows, expected) in [
        ("R1,张三,480.00\nR1,张三,480.00,139\n", vec![row("", ""), row("139", "")]),
        ("R1,张三,480.00,139,无,\nR1,张三,480.00,,,,\n", vec![row("139", "无"), row("", "")]),
        // Every row has one more: two whole numbers beside one another are no amount then.
        ("R1,张三,480.00,13,900,\nR1,张三,480.00,,无,\n", vec![row("13", "900"), row("", "无")]),
        (
            "R1,张三,480.00,2,660,\nR1,张三,480.00,3,900,\nR1,张三,480.00,1,300\n",
            vec![row("2", "660"), row("3", "900"), row("1", "300")],
        ),
    ] {
        assert_eq!(read("encoding = 'UTF-8'", format!("{head}{rows}").as_bytes()), expected, "{rows}");
    }
}

/// What looks the same and is not: each would have moved the fields of a person by one, or made a person of a remark.
#[test]
fn a_row_that_lost_more_than_empty_fields_is_refused() {
    let whole = "R1,张三,480.00,139,无\nR2,李四,480.00,139,无\n";
    let read = |rows: &str| {
        let rows = read("encoding = 'UTF-8'", format!("BH,XM,JE,DH,BZ\n{whole}{rows}").as_bytes());
        rows[2..].iter().map(|row| row.as_ref().map(|_| ()).map_err(|(line, code)| (*line, *code))).collect::<Vec<_>>()
    };
    let refused = |line: u64| Err((line, FIELD_COUNT));
    assert_eq!(read("R3,王\n五,480.00,139,无\nR4,赵六\n"), [refused(4), refused(5), Ok(())]);
    assert_eq!(read("R3,王五,1,200.00,139,\n"), [refused(4)]);
    assert_eq!(read(&"R3,王五,1,200.00,139,\n".repeat(3)), [refused(4), refused(5), refused(6)], "as most rows are");
    let beside_a_count = format!("R3,2,960.00,139,\n{}", "R4,王五,1,440.00,无,\n".repeat(4));
    assert_eq!(read(&beside_a_count)[..2], [Ok(()), refused(5)], "a pair in other columns excuses none");
    assert_eq!(read("R3,王五,4"), [refused(4)], "cut off");
    assert_eq!(read("制表人：李明\n"), [refused(4)]);
    assert_eq!(read("R3,王五,480.00,139,无,有\n"), [refused(4)]);
}

/// Where the last column is mostly empty, the second name was the amount and the amount a remark.
#[test]
fn fields_that_a_delimiter_has_moved_are_told_by_their_sorts() {
    let whole = "BH,XM,JE,ZT,BZ\nR1,张三,480.00,在保,\nR2,李四,480.00,在保,\n";
    for (row, is_read) in [
        ("R3,王五,赵六,480.00,在保,", false),
        ("R3,480.00,在保,", false),
        ("R3,王五,480.00,在保,迁入,", true),
        ("R3,王五,无,停保,,", true),
        ("R3,王五,无", true),
        ("R3,王五,无,停保", true),
    ] {
        let last = read("encoding = 'UTF-8'", format!("{whole}{row}\n").as_bytes()).remove(2);
        assert_eq!(last.map(drop), if is_read { Ok(()) } else { Err((4, FIELD_COUNT)) }, "{row}");
    }
}

#[test]
fn one_odd_field_has_not_moved_the_others() {
    let text = "BH,DZ,GX,BZ\nR1,东街3号,本人,无\nR2,西街4号,本人,无\nR3,幸福村,本人\n";
    assert!(read("encoding = 'UTF-8'", text.as_bytes()).iter().all(Result::is_ok));
}

/// The first row became names of columns.
#[test]
fn a_header_that_ends_otherwise_than_its_rows_is_refused() {
    assert_eq!(verify("columns = ['A']", b"A,B\r1,2\n3,4\n5,6\n"), Err(vec![COLUMNS]));
}

/// The last field of each row ended with a CR.
#[test]
fn lines_may_end_as_python_on_windows_ends_them() {
    assert_eq!(read("", b"A,B\r\r\n1,2\r\r\n3,\"4\"\r\r\n"), read("", b"A,B\n1,2\n3,4\n"));
}

/// An otherwise separated file was read as one with other columns, and its accounts were gone.
#[test]
fn another_delimiter_gives_the_same_rows() {
    let options = "encoding = 'UTF-8'\ncolumns = ['BH', 'XM']";
    for text in ["BH;XM;JE\n1;张三;2,5\n", "名册\nBH\tXM\tJE\n1\t张三\t2,5\n"] {
        assert_eq!(read(options, text.as_bytes()), [Ok(json!({"BH": "1", "XM": "张三", "JE": "2,5"}))]);
    }
    assert_eq!(verify(options, "sep=,\nBH,XM\n1,张三\n".as_bytes()), Ok(1));
    assert_eq!(read(options, "bh,ＸＭ,Je\n1,张三,2\n".as_bytes()), [Ok(json!({"BH": "1", "XM": "张三", "Je": "2"}))]);
}

/// Names of the upper line were lost where the lower one has none.
#[test]
fn a_header_of_two_lines_keeps_its_upper_names() {
    let text = "2017年名册,,,,2017-07-03\n编号,补助,,备注,\n,金额,标准,,\n1,480.00,A,无,\n";
    let expected = json!({"编号": "1", "金额": "480.00", "标准": "A", "备注": "无", "": ""});
    assert_eq!(read("encoding = 'UTF-8'\ncolumns = ['编号', '金额']", text.as_bytes()), [Ok(expected)]);
}

#[test]
fn twins_are_counted_in_their_order_and_a_repeated_line_is_none() {
    let bytes = gb("NO,XM,JE\n1,王伟,1\n2,王伟,1\n1,王 伟,2\n1,王伟,1\n1,王伟,2\n1,王伟,3\n");
    let mut rows = csv("columns = ['NO', 'XM']\ntwins = ['NO', 'XM']").rows(Box::new(Cursor::new(bytes))).unwrap();
    let twins: Vec<_> = std::iter::from_fn(|| rows.next()).map(|row| row.unwrap().meta["twin"].as_u64()).collect();
    assert_eq!(twins, [None, None, Some(1), None, Some(1), Some(2)]);
    assert!(Csv::new(&"columns = ['NO']\ntwins = ['XM']".parse().unwrap()).is_err());
}

/// What was deducted from the people of the second file was what they were paid, and its header was one of them.
#[test]
fn files_that_were_joined_have_one_order_of_columns() {
    let first = "编号,补贴,扣款\nR1,300,1\n";
    for options in ["", "columns = ['编号']"] {
        assert_eq!(verify(options, &gb(&format!("{first}编号,扣款,补贴\nR2,2,200\n"))), Err(vec![COLUMNS]), "{options}");
        let same = format!("\u{feff}{first}").repeat(2);
        assert_eq!((verify(options, same.as_bytes()), read(options, same.as_bytes()).len()), (Ok(2), 2), "{options}");
        assert_eq!(verify(options, &gb(&format!("{first}R2,编号,2\n"))), Ok(2), "{options}");
    }
}

/// The first header was found in its own spelling, and the second only in that of the adapter.
#[test]
fn so_have_those_that_spell_their_names_otherwise() {
    let (options, first) = ("columns = ['姓名', '补贴(元)', '扣款(元)']", "姓  名,补贴（元）,扣款（元）\n张三,300,1\n");
    assert_eq!(verify(options, &gb(&format!("{first}姓  名,扣款（元）,补贴（元）\n李四,2,200\n"))), Err(vec![COLUMNS]));
    assert_eq!(verify(options, &gb(&first.repeat(2))), Ok(2));
    for (name, other) in [("姓名(全)", "姓名（全）"), ("ID_NO", "ＩＤ＿ＮＯ"), ("ID_NO", "id_no")] {
        let joined = gb(&format!("{name},A,B\nx,1,2\n{other},B,A\ny,2,1\n"));
        assert_eq!(verify(&format!("columns = ['{name}', 'A', 'B']"), &joined), Err(vec![COLUMNS]), "{other}");
    }
}

/// It was refused for lacking each of the columns that stood in its first line.
#[test]
fn a_chinese_header_in_another_charset_is_refused_for_that() {
    let (options, text) = ("columns = ['编号', '姓名']", "编号,姓名\n1,张三\n");
    assert_eq!(verify(options, text.as_bytes()), Err(vec![ENCODING]));
    assert_eq!(verify(options, &gb(text)), Ok(1));
    assert_eq!(verify(options, &gb("编号,户主\n1,张三\n")), Err(vec![COLUMNS]));
}
