use std::io::Cursor;

use encoding_rs::GBK;
use serde_json::json;

use super::*;
use crate::{
    DecodedRow,
    options::{BAD_OPTION, UNKNOWN_OPTION},
};

const LAYOUT: &str = r#"
encoding = "GBK"
record_length = 30
[[record]]
type = "H"
role = "header"
fields = [{ name = "PCH", offset = 2, length = 6 }, { name = "ZBS", offset = 8, length = 4 }, { name = "ZJE", offset = 12, length = 8 }, { name = "FILL", offset = 20, length = 11 }]
count_field = "ZBS"
sum_field = "ZJE"
sum_of = "JE"
[[record]]
type = "D"
role = "detail"
fields = [{ name = "XH", offset = 2, length = 4 }, { name = "HM", offset = 6, length = 7 }, { name = "JE", offset = 13, length = 8 }, { name = "FILL", offset = 21, length = 10 }]
"#;

fn fixed() -> Fixed {
    Fixed::new(&LAYOUT.parse().unwrap()).unwrap()
}

fn head(count: u64, sum: u64) -> Vec<u8> {
    format!("HB00001{count:04}{sum:08}{:11}\r\n", "").into_bytes()
}

/// Builds a detail record. The name is truncated to seven bytes, even inside a character.
fn detail(number: u64, name: &str, amount: u64) -> Vec<u8> {
    let mut name = GBK.encode(name).0.into_owned();
    name.resize(7, b' ');
    [format!("D{number:04}").as_bytes(), &name, format!("{amount:08}{:10}\r\n", "").as_bytes()].concat()
}

fn read(bytes: Vec<u8>) -> Vec<Result<DecodedRow, (u64, Code)>> {
    let mut rows = fixed().rows(Box::new(Cursor::new(bytes))).unwrap();
    std::iter::from_fn(|| rows.next()).map(|row| row.map_err(|bad| (bad.number, bad.faults[0].code))).collect()
}

fn verify(bytes: Vec<u8>) -> Result<u64, Vec<Code>> {
    fixed().verify(&mut Cursor::new(bytes)).map_err(|faults| faults.iter().map(|fault| fault.code).collect())
}

#[test]
fn details_carry_the_header_and_partial_characters_are_dropped() {
    let bytes = [head(2, 48050), detail(1, "欧阳锋锋", 48000), detail(2, "张三", 50)].concat();
    assert_eq!(verify(bytes.clone()), Ok(2));
    let rows = read(bytes);
    let first = rows[0].as_ref().unwrap();
    assert_eq!(first.number, 2);
    assert_eq!(first.data, json!({"XH": "0001", "HM": "欧阳锋", "JE": "00048000", "FILL": ""}));
    assert_eq!(first.meta["_cut"], json!(["HM"]));
    assert_eq!(first.meta["header"]["PCH"], "B00001");
    assert_eq!(rows[1].as_ref().unwrap().meta.get("_cut"), None);
}

#[test]
fn file_with_wrong_control_totals_is_rejected() {
    let details = [detail(1, "张三", 100), detail(2, "李四", 200)].concat();
    assert_eq!(verify([head(3, 300), details.clone()].concat()), Err(vec![CONTROL_TOTAL]));
    assert_eq!(verify([head(3, 301), details.clone()].concat()), Err(vec![CONTROL_TOTAL; 2]));
    assert_eq!(verify(details.clone()), Err(vec![HEADER_MISSING]));
    assert_eq!(verify([head(2, 300), details.clone(), head(2, 300)].concat()), Err(vec![RECORD_TYPE]));
    assert_eq!(verify(Vec::new()), Err(vec![EMPTY]));
    // Cut off in the middle of the last record.
    let whole = [head(2, 300), details].concat();
    assert_eq!(verify(whole[..whole.len() - 20].to_vec()), Err(vec![CONTROL_TOTAL]));
}

/// A file that lost a payment must fail even if its trailer was recomputed.
#[test]
fn trailer_totals_apply_only_if_the_header_has_none() {
    let trailer = "[[record]]\ntype = 'T'\nrole = 'trailer'\ncount_field = 'N'\nsum_field = 'S'\n\
                   fields = [{ name = 'N', offset = 2, length = 4 }, { name = 'S', offset = 6, length = 8 }]";
    let format = Fixed::new(&format!("{LAYOUT}{trailer}").parse().unwrap()).unwrap();
    for (header, end, expected) in [
        (head(1, 100), "T000100000100", Ok(1)),
        (head(0, 0), "T000100000100", Ok(1)),
        (format!("HB00001{:23}\r\n", "").into_bytes(), "T000100000100", Ok(1)),
        (head(2, 100), "T000100000100", Err(1)),
        (head(1, 300), "T000100000100", Err(1)),
        (head(1, 100), "T000100000000", Err(1)),
        (head(0, 0), "", Err(4)),
    ] {
        let mut file = Cursor::new([header, detail(1, "张三", 100), end.as_bytes().to_vec()].concat());
        let wrong = |faults: Vec<Fault>| faults.iter().filter(|fault| fault.code == CONTROL_TOTAL).count();
        assert_eq!(format.verify(&mut file).map_err(wrong), expected, "{end}");
    }
}

#[test]
fn bad_records_do_not_affect_other_records() {
    let bytes =
        [head(2, 300), b"D0001short\r\n".to_vec(), b"X\n".to_vec(), vec![b'D'; 1 << 20], b"\n".to_vec(), detail(2, "李四", 200)];
    let rows = read(bytes.concat());
    assert_eq!(rows[0], Err((2, RECORD_LENGTH)));
    assert_eq!(rows[1], Err((3, RECORD_TYPE)));
    assert_eq!(rows[2], Err((4, RECORD_LENGTH)));
    assert_eq!(rows[3].as_ref().unwrap().data["HM"], "李四");
}

#[test]
fn lf_endings_work_and_record_length_may_include_the_terminator() {
    let table = LAYOUT.replace("record_length = 30", "record_length = 32");
    let format = Fixed::new(&table.parse().unwrap()).unwrap();
    let bytes = [head(1, 7), detail(1, "张三", 7)].concat();
    let lf: Vec<u8> = bytes.iter().copied().filter(|byte| *byte != b'\r').collect();
    for bytes in [bytes, lf] {
        assert!(format.rows(Box::new(Cursor::new(bytes))).unwrap().next().unwrap().is_ok());
    }
}

#[test]
fn invalid_layouts_are_rejected() {
    let code = |text: String| Fixed::new(&text.parse().unwrap()).err().unwrap()[0].code;
    assert_eq!(code(LAYOUT.replace("record_length = 30", "record_length = 20")), BAD_OPTION);
    assert_eq!(code(LAYOUT.replace("count_field = \"ZBS\"", "count_field = \"XXX\"")), BAD_OPTION);
    assert_eq!(code(LAYOUT.replace("sum_of = \"JE\"", "sum_of = \"JX\"")), BAD_OPTION);
    assert_eq!(code(LAYOUT.replace("offset = 2,", "offset = 0,")), BAD_OPTION);
    assert_eq!(code(LAYOUT.replace("role = \"header\"", "rôle = \"header\"").replace("rôle", "roll")), UNKNOWN_OPTION);
}

#[test]
fn empty_lines_are_not_counted_as_details() {
    let options = "record = [{ fields = [{ name = 'a', offset = 1, length = 3 }] }]";
    let fixed = Fixed::new(&options.parse().unwrap()).unwrap();
    let text = "abc\r\n\r\ndef\r\n\n     \r\n \t\n";
    let mut rows = fixed.rows(Box::new(Cursor::new(text))).unwrap();
    let numbers: Vec<u64> = std::iter::from_fn(|| rows.next()).map(|row| row.unwrap().number).collect();
    assert_eq!((fixed.verify(&mut Cursor::new(text)), numbers), (Ok(2), vec![1, 3]));
}

/// Editors may strip or add trailing blanks when they save a payment file.
#[test]
fn missing_or_extra_trailing_blanks_are_accepted() {
    let whole = [head(2, 48050), detail(1, "欧阳锋锋", 48000), detail(2, "张三", 50)].concat();
    let lines = |change: &dyn Fn(&[u8]) -> Vec<u8>| -> Vec<u8> {
        whole
            .split_inclusive(|byte| *byte == b'\n')
            .flat_map(|line| [change(line.trim_ascii_end()), b"\r\n".to_vec()].concat())
            .collect()
    };
    let expected: Vec<_> = read(whole.clone()).into_iter().map(|row| row.unwrap().data.into_json()).collect();
    let stripped = lines(&<[u8]>::to_vec);
    let padded = lines(&|line| [line, &[b' '; 40][..]].concat());
    for bytes in [stripped.clone(), padded, stripped.trim_ascii_end().to_vec()] {
        assert_eq!(verify(bytes.clone()), Ok(2));
        let rows: Vec<_> = read(bytes).into_iter().map(|row| row.unwrap().data.into_json()).collect();
        assert_eq!(rows, expected);
    }
}

#[test]
fn truncated_record_or_extra_text_is_rejected() {
    let record = detail(2, "李四", 200);
    let cut = record[..record.len() - 6].to_vec();
    assert_eq!(read([head(1, 200), cut.clone()].concat()), [Err((2, RECORD_LENGTH))], "the file ends in the middle of a record");
    assert!(read([head(1, 200), cut, b"\r\n".to_vec()].concat())[0].is_ok());
    let more = [&record[..record.len() - 2], b"x\r\n"].concat();
    assert_eq!(read([head(1, 200), more].concat()), [Err((2, RECORD_LENGTH))]);
}

#[test]
fn amounts_with_a_decimal_point_are_summed() {
    let file = |sum: &str| format!("HB000010002{sum:>8}\r\nD0001A        480.50\r\nD0002B      0000.250\r\n").into_bytes();
    assert_eq!([verify(file("480.75")), verify(file("480.76"))], [Ok(2), Err(vec![CONTROL_TOTAL])]);
}

/// Java and Python pad by characters. 480.50 would then be read as 4.80.
#[test]
fn file_padded_by_characters_is_rejected() {
    let record = format!("D0001{:7}{:08}{:10}\r\n", "王小明", 48_050, "");
    let faults = fixed().verify(&mut Cursor::new([head(1, 48_050), GBK.encode(&record).0.into_owned()].concat())).unwrap_err();
    assert!(faults[0].message.contains("padded to a width in characters"), "{faults:?}");
}

/// The wrong length must not be mistaken for trailing blanks, or 480.50 would be read as 0.48 or 4805.00.
#[test]
fn name_that_shifts_later_fields_rejects_its_record() {
    for name in ["王小明    ", "李?   ", "李㐀   ", "a阿不都热"] {
        let record = format!("D0002{name}00048050{:10}\r\n", "");
        let record = encoding_rs::GB18030.encode(&record).0.into_owned();
        let rows = read([head(2, 0), record, detail(3, "李?", 200), b"\x1a\r\n".to_vec()].concat());
        std::assert_matches!(rows[..], [Err((2, RECORD_LENGTH)), Ok(_)], "{name}: {rows:?}");
    }
}

/// Returns which lines are accepted under a twelve-byte layout without types: name, sex, ethnicity and grade.
fn accepted_lines(options: &str, text: &str) -> Vec<bool> {
    let fields = "{ name = 'XM', offset = 1, length = 6 }, { name = 'XB', offset = 7, length = 2 }, \
                  { name = 'MZ', offset = 9, length = 2 }, { name = 'DJ', offset = 11, length = 2 }";
    let fixed = Fixed::new(&format!("{options}\nrecord = [{{ fields = [{fields}] }}]").parse().unwrap()).unwrap();
    let charset = if options.contains("UTF-8") { encoding_rs::UTF_8 } else { GBK };
    let mut rows = fixed.rows(Box::new(Cursor::new(charset.encode(text).0.into_owned()))).unwrap();
    std::iter::from_fn(|| rows.next()).map(|row| row.is_ok()).collect()
}

/// Such lines must not be mistaken for records with shifted fields.
#[test]
fn varying_line_lengths_are_accepted() {
    for (options, rest) in [
        ("record_length = 14", "张三  1 0102AB\n张三  1 0102  "),
        ("", "张三  男汉02 \n张三  1 0102  "),
        ("", "张三  1 01\n李?   1 012"),
        ("encoding = 'UTF-8'", "张三1 0102 \n张三1 0102  "),
    ] {
        assert_eq!(accepted_lines(options, &format!("Li    1 0102\n{rest}\n")), [true; 3], "{rest}");
    }
}

/// If `record_length` includes CR LF, a name that shifts its record by two bytes must still be detected.
#[test]
fn two_byte_shift_is_detected_when_record_length_includes_crlf() {
    let lines = |lines: &[&str]| accepted_lines("record_length = 14", &(lines.join("\r\n") + "\r\n"));
    let whole = "Li    1 0102";
    assert_eq!(lines(&[whole, "张三    1 0102", "阿不都热1 0102", whole]), [true, false, false, true]);
    assert_eq!(lines(&[whole, "王小明1 0102  ", "张三  1 0102  "]), [true; 3], "extra trailing blanks");
    assert_eq!(lines(&["张三  1 0102AB", whole, "张三  1 0102AB"]), [true; 3], "a filler that is not declared as a field");
}

/// The overflow is detected even if the next field is Chinese too, or the value ends in ASCII.
#[test]
fn overflowing_value_is_detected_whatever_follows_it() {
    for name in ["爱新觉罗", "阿不都12", "Abdullah"] {
        let long = format!("{name}男汉  ");
        assert_eq!(accepted_lines("", &format!("Li    男汉  \n{long}\n{long}\n")), [true, false, false], "{name}");
    }
    assert_eq!(accepted_lines("", "王小明0102  \n李小红0201    \n"), [true; 2], "names usually fill their field in this file");
    assert_eq!(accepted_lines("", "123456      \n1234570201    \n"), [true; 2], "a number always fills its field");
}

/// The two halves must not be accepted as records without trailing blanks.
#[test]
fn line_break_in_a_field_rejects_both_halves() {
    let whole = "Li    1 0102\r\n";
    for broken in ["Li\r\nNa1 0102\r\n", "Li\nNa 1 0102\r\n"] {
        assert_eq!(accepted_lines("", &[whole, broken, whole].concat()), [true, false, false, true], "{broken}");
    }
    assert_eq!(
        accepted_lines("", &[whole, "Li\r\nLi\r\nLi    01\r\n"].concat()),
        [true; 4],
        "short lines are normal in this file"
    );
}
