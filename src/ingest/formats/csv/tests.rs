use std::io::Cursor;

use encoding_rs::GB18030;
use md5::{Digest, Md5};
use serde_json::{Value, json};

use super::*;
use crate::required::MAX_HEADER_ERRORS;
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
fn second_byte_equal_to_the_delimiter_does_not_split_a_field() {
    // U+4E85 is 0x817C in GBK: its second byte is `|`.
    let bytes = gb("A|B\n亅|\"亅\"\n");
    assert!(bytes.windows(2).any(|pair| pair == b"\x81|"));
    assert_eq!(read("delimiter = '|'", &bytes), [Ok(json!({"A": "亅", "B": "亅"}))]);
}

#[test]
fn bad_row_does_not_affect_other_rows() {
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
    // Both quotes are in the same column, so the joined lines would have the field count of one row.
    let rows = read("", b"A,B\n\"1,2\n3,4\n5\"x,6\n");
    assert_eq!(rows, [Err((2, QUOTE)), Ok(json!({"A": "3", "B": "4"})), Ok(json!({"A": "5\"x", "B": "6"}))]);
}

#[test]
fn quoted_field_may_span_many_lines_without_delimiters() {
    let text = format!("{}end", "visit\n".repeat(200));
    assert_eq!(read("", format!("A,B,C\n\"{text}\",2,3\n").as_bytes()), [Ok(json!({"A": text, "B": "2", "C": "3"}))]);
    // Two stray quotes do not swallow this many rows.
    let rows = read("", format!("A,B,C\n\"1,2,3\n{}7\",8,9\n", "4,5,6\n".repeat(64)).as_bytes());
    assert_eq!((rows.len(), &rows[0]), (66, &Err((2, QUOTE))));
}

#[test]
fn rows_keep_their_order_after_a_stray_quote_and_a_false_trailer() {
    let row = |a: &str, b: &str| Ok(json!({"A": a, "B": b}));
    let rows = read("trailer = 'count-md5'", b"A,B\n\"x,1\nEOF,2\nc,3\nd,4\n");
    assert_eq!(rows, [Err((2, QUOTE)), row("EOF", "2"), row("c", "3"), row("d", "4")]);
}

#[test]
fn trailer_count_and_md5_are_verified() {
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
fn all_header_errors_are_reported_together() {
    let faults = csv("columns = ['XM', 'SFZH', 'CSRQ']").verify(&mut Cursor::new(b"XM,SFZ,XM\n")).unwrap_err();
    assert_eq!(faults.len(), 3);
    assert_eq!(faults[0].hint.as_deref(), Some("did you mean `SFZ`?"));
    assert_eq!(verify("", b""), Err(vec![EMPTY]));
    assert_eq!(read("columns = ['A', 'B']\nheader = false", b"1,2"), [Ok(json!({"A": "1", "B": "2"}))]);
}

/// The hint must not be "did you mean `填报人：王芳`?".
#[test]
fn filled_in_cell_is_not_suggested_as_a_column_name() {
    let format = csv("columns = ['户主', '填报人']\nencoding = 'UTF-8'");
    for line in ["户主王芳,1\n", "户主,填报人：王芳\n"] {
        let faults = format!("{:?}", format.verify(&mut Cursor::new(line.as_bytes())).unwrap_err());
        assert!(faults.contains("the header has no column") && !faults.contains("王芳"), "{faults}");
    }
}

/// A spreadsheet saves titles above the header, empty trailing columns and empty rows.
#[test]
fn spreadsheet_titles_and_empty_rows_are_skipped() {
    let text = "2017年名册,,,,\n填报单位：某局,,,2017-07-03,\n编号,姓名,金额,,\n1,张三,\"1,200.00\",,\n,,,,\n2,李四,3,,\n";
    let expected = [
        json!({"编号": "1", "姓名": "张三", "金额": "1,200.00", "": ""}),
        json!({"编号": "2", "姓名": "李四", "金额": "3", "": ""}),
    ];
    let options = "encoding = 'UTF-8'\ncolumns = ['编号', '金额']";
    assert_eq!(read(options, text.as_bytes()), expected.clone().map(Ok));
    assert_eq!(verify(options, text.as_bytes()), Ok(2));
    // Excel's "Unicode text" and UTF-8 with a BOM are read regardless of the declared charset.
    let wide: Vec<u8> = std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    for bytes in [wide, [bom::UTF8, text.as_bytes()].concat()] {
        assert_eq!(read("columns = ['编号', '金额']", &bytes), expected.clone().map(Ok));
        assert_eq!(verify("columns = ['编号', '金额']", &bytes), Ok(2));
    }
    assert_eq!(verify("encoding = 'UTF-8'\ncolumns = ['编号', '性别']", text.as_bytes()), Err(vec![COLUMNS]));
}

#[test]
fn wrong_charset_is_rejected_with_the_row_number() {
    let text = "XM,B\n1,2\n张三丰,吉林\n李四,长春\n";
    let faults = csv("").verify(&mut Cursor::new(text.as_bytes())).unwrap_err();
    assert_eq!((faults[0].code, faults[0].place.row), (ENCODING, Some(3)));
    let faults = csv("encoding = 'UTF-8'").verify(&mut Cursor::new(gb(text))).unwrap_err();
    assert_eq!((faults[0].code, faults[0].place.row), (ENCODING, Some(3)));
    assert_eq!(verify("encoding = 'UTF-8'", text.as_bytes()), Ok(3));
    assert_eq!(verify("", &gb(text)), Ok(3));
}

#[test]
fn invalid_options_are_reported_together() {
    let faults = Csv::new(&"encoding = 'big5'\ndelimiter = ''\ntrailer = 'x'\nheader = false".parse().unwrap()).err().unwrap();
    assert_eq!(faults.len(), 4);
}

proptest::proptest! {
    #[test]
    fn csv_crate_output_round_trips(rows in proptest::collection::vec(proptest::array::uniform3("[a-z,\"\n\u{4e00}-\u{4e20} ]{0,8}"), 1..5)) {
        let mut writer = ::csv::Writer::from_writer(Vec::new());
        writer.write_record(["A", "B", "C"]).unwrap();
        for row in &rows { writer.write_record(row).unwrap(); }
        let read = read("encoding = 'UTF-8'", &writer.into_inner().unwrap());
        let filled = |row: &&[String; 3]| row.iter().any(|cell| cell.contains(|c| c != ' '));
        let expected: Vec<_> = rows.iter().filter(filled).map(|[a, b, c]| Ok(json!({"A": a, "B": b, "C": c}))).collect();
        proptest::prop_assert_eq!(read, expected);
    }
}

/// If the header is missing, the first line holds personal data, which must not appear in errors.
#[test]
fn header_errors_do_not_leak_personal_data() {
    let csv = Csv::new(&"encoding = 'UTF-8'\ncolumns = ['XM', 'SFZH']".parse().unwrap()).unwrap();
    let text = "王建国,王建国,220171197001010053,220171197001010053\n";
    let faults = csv.verify(&mut Cursor::new(text)).unwrap_err();
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [COLUMNS; 4]);
    let serialized = serde_json::to_string(&faults).unwrap();
    assert!(!serialized.contains("王建国") && !serialized.contains("220171"), "{serialized}");
    // The adapter's own columns are reported by name.
    let faults = csv.verify(&mut Cursor::new("XM,SFZH,XM\n")).unwrap_err();
    assert!(faults[0].message.contains("`XM` twice"), "{}", faults[0]);
    assert_eq!(csv.verify(&mut Cursor::new("A,".repeat(10_000))).unwrap_err().len(), MAX_HEADER_ERRORS);
}

/// Excel omits empty trailing fields, and Outlook adds one.
#[test]
fn missing_or_extra_empty_trailing_fields_are_accepted() {
    let row = |d: &str, e: &str| Ok(json!({"BH": "R1", "XM": "张三", "JE": "480.00", "DH": d, "BZ": e}));
    let head = "BH,XM,JE,DH,BZ\n";
    for (rows, expected) in [
        ("R1,张三,480.00\nR1,张三,480.00,139\n", vec![row("", ""), row("139", "")]),
        ("R1,张三,480.00,139,无,\nR1,张三,480.00,,,,\n", vec![row("139", "无"), row("", "")]),
        // If every row has one extra field, two adjacent integers are not a split amount.
        ("R1,张三,480.00,13,900,\nR1,张三,480.00,,无,\n", vec![row("13", "900"), row("", "无")]),
        (
            "R1,张三,480.00,2,660,\nR1,张三,480.00,3,900,\nR1,张三,480.00,1,300\n",
            vec![row("2", "660"), row("3", "900"), row("1", "300")],
        ),
    ] {
        assert_eq!(read("encoding = 'UTF-8'", format!("{head}{rows}").as_bytes()), expected, "{rows}");
    }
}

/// Accepting these rows would shift a person's fields by one, or turn a remark into a person.
#[test]
fn row_missing_more_than_empty_fields_is_rejected() {
    let whole = "R1,张三,480.00,139,无\nR2,李四,480.00,139,无\n";
    let read = |rows: &str| {
        let rows = read("encoding = 'UTF-8'", format!("BH,XM,JE,DH,BZ\n{whole}{rows}").as_bytes());
        rows[2..].iter().map(|row| row.as_ref().map(|_| ()).map_err(|(line, code)| (*line, *code))).collect::<Vec<_>>()
    };
    let rejected = |line: u64| Err((line, FIELD_COUNT));
    assert_eq!(read("R3,王\n五,480.00,139,无\nR4,赵六\n"), [rejected(4), rejected(5), Ok(())]);
    assert_eq!(read("R3,王五,1,200.00,139,\n"), [rejected(4)]);
    assert_eq!(
        read(&"R3,王五,1,200.00,139,\n".repeat(3)),
        [rejected(4), rejected(5), rejected(6)],
        "rejected even if most rows are like this"
    );
    let beside_a_count = format!("R3,2,960.00,139,\n{}", "R4,王五,1,440.00,无,\n".repeat(4));
    assert_eq!(
        read(&beside_a_count)[..2],
        [Ok(()), rejected(5)],
        "a numeric pair in other columns does not excuse a split amount"
    );
    assert_eq!(read("R3,王五,4"), [rejected(4)], "truncated");
    assert_eq!(read("制表人：李明\n"), [rejected(4)]);
    assert_eq!(read("R3,王五,480.00,139,无,有\n"), [rejected(4)]);
}

/// If the last column is mostly empty, a second name could otherwise be read as the amount.
#[test]
fn shifted_fields_are_detected_by_value_class() {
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
fn one_unusual_field_does_not_count_as_a_shift() {
    let text = "BH,DZ,GX,BZ\nR1,东街3号,本人,无\nR2,西街4号,本人,无\nR3,幸福村,本人\n";
    assert!(read("encoding = 'UTF-8'", text.as_bytes()).iter().all(Result::is_ok));
}

/// Otherwise the first row would become part of the header.
#[test]
fn header_with_a_different_line_ending_is_rejected() {
    assert_eq!(verify("columns = ['A']", b"A,B\r1,2\n3,4\n5,6\n"), Err(vec![COLUMNS]));
}

#[test]
fn cr_cr_lf_line_endings_are_accepted() {
    assert_eq!(read("", b"A,B\r\r\n1,2\r\r\n3,\"4\"\r\r\n"), read("", b"A,B\n1,2\n3,4\n"));
}

#[test]
fn another_delimiter_gives_the_same_rows() {
    let options = "encoding = 'UTF-8'\ncolumns = ['BH', 'XM']";
    for text in ["BH;XM;JE\n1;张三;2,5\n", "名册\nBH\tXM\tJE\n1\t张三\t2,5\n"] {
        assert_eq!(read(options, text.as_bytes()), [Ok(json!({"BH": "1", "XM": "张三", "JE": "2,5"}))]);
    }
    assert_eq!(verify(options, "sep=,\nBH,XM\n1,张三\n".as_bytes()), Ok(1));
    assert_eq!(read(options, "bh,ＸＭ,Je\n1,张三,2\n".as_bytes()), [Ok(json!({"BH": "1", "XM": "张三", "Je": "2"}))]);
}

#[test]
fn two_line_header_fills_empty_names_from_the_upper_line() {
    let text = "2017年名册,,,,2017-07-03\n编号,补助,,备注,\n,金额,标准,,\n1,480.00,A,无,\n";
    let expected = json!({"编号": "1", "金额": "480.00", "标准": "A", "备注": "无", "": ""});
    assert_eq!(read("encoding = 'UTF-8'\ncolumns = ['编号', '金额']", text.as_bytes()), [Ok(expected)]);
}

#[test]
fn twins_are_numbered_in_order_and_exact_repeats_share_a_number() {
    let bytes = gb("NO,XM,JE\n1,王伟,1\n2,王伟,1\n1,王 伟,2\n1,王伟,1\n1,王伟,2\n1,王伟,3\n");
    let mut rows = csv("columns = ['NO', 'XM']\ntwins = ['NO', 'XM']").rows(Box::new(Cursor::new(bytes))).unwrap();
    let twins: Vec<_> = std::iter::from_fn(|| rows.next()).map(|row| row.unwrap().meta["twin"].as_u64()).collect();
    assert_eq!(twins, [None, None, Some(1), None, Some(1), Some(2)]);
    assert!(Csv::new(&"columns = ['NO']\ntwins = ['XM']".parse().unwrap()).is_err());
}

/// Otherwise the second file's deductions would be read as payments, and its header as a person.
#[test]
fn concatenated_files_must_have_the_same_column_order() {
    let first = "编号,补贴,扣款\nR1,300,1\n";
    for options in ["", "columns = ['编号']"] {
        assert_eq!(verify(options, &gb(&format!("{first}编号,扣款,补贴\nR2,2,200\n"))), Err(vec![COLUMNS]), "{options}");
        let same = format!("\u{feff}{first}").repeat(2);
        assert_eq!((verify(options, same.as_bytes()), read(options, same.as_bytes()).len()), (Ok(2), 2), "{options}");
        assert_eq!(verify(options, &gb(&format!("{first}R2,编号,2\n"))), Ok(2), "{options}");
    }
}

#[test]
fn repeated_header_is_detected_in_any_spelling() {
    let (options, first) = ("columns = ['姓名', '补贴(元)', '扣款(元)']", "姓  名,补贴（元）,扣款（元）\n张三,300,1\n");
    assert_eq!(verify(options, &gb(&format!("{first}姓  名,扣款（元）,补贴（元）\n李四,2,200\n"))), Err(vec![COLUMNS]));
    assert_eq!(verify(options, &gb(&first.repeat(2))), Ok(2));
    for (name, other) in [("姓名(全)", "姓名（全）"), ("ID_NO", "ＩＤ＿ＮＯ"), ("ID_NO", "id_no")] {
        let joined = gb(&format!("{name},A,B\nx,1,2\n{other},B,A\ny,2,1\n"));
        assert_eq!(verify(&format!("columns = ['{name}', 'A', 'B']"), &joined), Err(vec![COLUMNS]), "{other}");
    }
}

/// The error must name the charset, not report every column as missing.
#[test]
fn chinese_header_in_the_wrong_charset_is_an_encoding_error() {
    let (options, text) = ("columns = ['编号', '姓名']", "编号,姓名\n1,张三\n");
    assert_eq!(verify(options, text.as_bytes()), Err(vec![ENCODING]));
    assert_eq!(verify(options, &gb(text)), Ok(1));
    assert_eq!(verify(options, &gb("编号,户主\n1,张三\n")), Err(vec![COLUMNS]));
}
