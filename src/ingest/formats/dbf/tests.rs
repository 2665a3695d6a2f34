use std::io::Cursor;

use encoding_rs::GBK;
use serde_json::{Value, json};

use super::{header::NULLABLE, *};
use crate::ENCODING;

/// Builds a DBF table with padded values. Each row starts with a flag that marks it as deleted.
fn table(fields: &[(&str, u8, u8)], rows: &[(bool, &[&[u8]])]) -> Vec<u8> {
    let length = 32 + 32 * fields.len() + 1;
    let record: usize = 1 + fields.iter().map(|field| usize::from(field.2)).sum::<usize>();
    let mut bytes = vec![0; 32];
    bytes[0] = 0x30;
    bytes[4..8].copy_from_slice(&(rows.len() as u32).to_le_bytes());
    bytes[8..10].copy_from_slice(&(length as u16).to_le_bytes());
    bytes[10..12].copy_from_slice(&(record as u16).to_le_bytes());
    bytes[29] = 0x7a;
    for (name, kind, width) in fields {
        let mut field = [0; 32];
        field[..name.len()].copy_from_slice(name.as_bytes());
        (field[11], field[16]) = (*kind, *width);
        bytes.extend_from_slice(&field);
    }
    bytes.push(0x0d);
    for (deleted, values) in rows {
        bytes.push(if *deleted { b'*' } else { b' ' });
        for ((_, _, width), value) in fields.iter().zip(*values) {
            let mut value = value.to_vec();
            value.resize((*width).into(), b' ');
            bytes.extend_from_slice(&value);
        }
    }
    bytes.push(0x1a);
    bytes
}

fn sample() -> Vec<u8> {
    let name = GBK.encode("张三").0.into_owned();
    let fields = [("XM", b'C', 8), ("JM", b'N', 8), ("SWRQ", b'D', 8)];
    table(&fields, &[(false, &[&name, b"  480.10", b"20170703"]), (true, &[b"X", b"", b""]), (false, &[b"Y", b"1", b"20170704"])])
}

fn dbf(options: &str) -> Dbf {
    Dbf::new(&options.parse().unwrap()).unwrap()
}

fn read(options: &str, bytes: &[u8]) -> Vec<Result<Value, (u64, Code)>> {
    let mut rows = dbf(options).rows(Box::new(Cursor::new(bytes.to_vec()))).unwrap();
    std::iter::from_fn(|| rows.next())
        .map(|row| row.map(|row| row.data.into_json()).map_err(|bad| (bad.number, bad.faults[0].code)))
        .collect()
}

fn verify(bytes: &[u8]) -> Result<u64, Code> {
    dbf("").verify(&mut Cursor::new(bytes)).map_err(|faults| faults[0].code)
}

#[test]
fn text_stays_text_blanks_are_null_and_deleted_rows_are_marked() {
    let rows = read("", &sample());
    assert_eq!(rows[0], Ok(json!({"XM": "张三", "JM": "480.10", "SWRQ": "20170703"})));
    assert_eq!(rows[1], Ok(json!({"XM": "X", "JM": null, "SWRQ": null, "_deleted": true})));
    assert_eq!(rows.len(), 3);
    assert_eq!(read("deleted = 'skip'", &sample()).len(), 2);
    assert_eq!((verify(&sample()), dbf("deleted = 'skip'").verify(&mut Cursor::new(sample())).unwrap()), (Ok(3), 2));
}

#[test]
fn zero_bytes_are_blanks() {
    let bytes = table(&[("N", b'N', 4), ("D", b'D', 8)], &[(false, &[b"12\0\0", &[0; 8]])]);
    assert_eq!(read("", &bytes), [Ok(json!({"N": "12", "D": null}))]);
}

#[test]
fn inconsistent_headers_and_truncated_files_are_rejected() {
    let good = sample();
    for count in [0u32, 2, 4, u32::MAX] {
        let mut wrong_count = good.clone();
        wrong_count[4..8].copy_from_slice(&count.to_le_bytes());
        assert_eq!(verify(&wrong_count), Err(COUNT), "{count}");
    }
    for cut in [0, 10, 31, 60, 128] {
        assert_eq!(verify(&good[..cut]), Err(HEADER), "{cut}");
    }
    assert_eq!(verify(&good[..good.len() - 10]), Err(COUNT));
    for (at, byte) in [(0, b'P'), (8, 2), (10, 9), (48, 200)] {
        let mut broken = good.clone();
        broken[at] = byte;
        assert_eq!(verify(&broken), Err(HEADER), "{at}");
    }
}

#[test]
fn duplicate_field_name_is_rejected() {
    let mut twice = sample();
    twice.copy_within(32..43, 64);
    let name = String::from_utf8_lossy(&twice[32..43]).trim_end_matches('\0').to_owned();
    let format = Dbf::new(&format!("columns = ['{name}']").parse().unwrap()).unwrap();
    assert_eq!(format.verify(&mut Cursor::new(twice)).unwrap_err()[0].code, HEADER);
}

#[test]
fn damaged_record_does_not_affect_other_records() {
    let mut bytes = sample();
    let start = 32 + 3 * 32 + 1;
    bytes[start] = b'x';
    bytes[start + 25 + 1] = 0xff;
    let rows = read("", &bytes);
    assert_eq!(rows[..2], [Err((1, RECORD)), Err((2, ENCODING))]);
    assert!(rows[2].is_ok());
}

#[test]
fn the_code_page_is_checked() {
    let mut bytes = sample();
    for page in [0x00, 0x4d, 0x7a] {
        bytes[29] = page;
        assert_eq!(verify(&bytes), Ok(3));
    }
    bytes[29] = 0x78;
    assert_eq!(verify(&bytes), Err(CODE_PAGE));
    assert!(dbf("code_page = 'ignore'").verify(&mut Cursor::new(bytes)).is_ok());
}

#[test]
fn binary_types_become_text() {
    let double = 0.1f64.to_le_bytes();
    let money = 4_801_000i64.to_le_bytes();
    let mut moment = 2_457_938i32.to_le_bytes().to_vec();
    moment.extend_from_slice(&32_399_999i32.to_le_bytes());
    let fields = [("I", b'I', 4), ("B", b'B', 8), ("Y", b'Y', 8), ("T", b'T', 8), ("M", b'M', 4), ("L", b'L', 1)];
    let bytes = table(&fields, &[(false, &[&(-7i32).to_le_bytes(), &double, &money, &moment, &[1, 0, 0, 0], b"T"])]);
    let expected = json!({"I": "-7", "B": "0.1", "Y": "480.1000", "T": "2017-07-03 09:00:00", "M": null, "L": "T"});
    assert_eq!(read("", &bytes), [Ok(expected)]);
}

proptest::proptest! {
    #[test]
    fn damaged_table_is_rejected_or_yields_its_declared_row_count(at in 0usize..200, byte in proptest::num::u8::ANY, cut in 0usize..250) {
        let mut bytes = sample();
        let (length, at) = (bytes.len(), at.min(bytes.len() - 1));
        bytes[at] = byte;
        bytes.truncate(cut.min(length));
        if let Ok(records) = verify(&bytes) {
            proptest::prop_assert_eq!(read("", &bytes).len() as u64, records);
        }
    }
}

#[test]
fn padding_after_the_last_record_is_ignored() {
    let good = sample();
    let suffixes: [&[u8]; 5] = [b"\x1a", b"\x1a\x1a\x1a", &[0; 500], b"\r\n", b"\x1a 20170703 rest"];
    for suffix in suffixes {
        let bytes = [&good[..], suffix].concat();
        assert_eq!((verify(&bytes), read("", &bytes).len()), (Ok(3), 3), "{suffix:?}");
    }
    // Two concatenated tables.
    let records = &good[good.len() - 76..good.len() - 1];
    assert_eq!(verify(&[&good[..], records].concat()), Err(COUNT));
    let whole = good.len() - 1;
    for end in [&b""[..], b" ", b"                         \x1a"] {
        assert_eq!(verify(&[&good[..whole], end].concat()), Ok(3), "no end mark, or blanks before it");
    }
    // One more record than declared.
    let mut wrong_count = good;
    wrong_count[4] = 2;
    let fault = dbf("").verify(&mut Cursor::new(wrong_count)).unwrap_err().remove(0);
    assert_eq!(fault.message, "the header declares 2 records, but the file has 3");
}

/// In Visual FoxPro tables, a Varchar's length byte is not part of the value, and nulls are not zeros.
#[test]
fn null_flags_mark_short_and_null_values() {
    let fields = [("XM", b'V', 10), ("BM", b'V', 4), ("RS", b'I', 4), ("BZ", b'C', 4), ("EWM", b'Q', 4), ("_NullFlags", b'0', 1)];
    let name = GBK.encode("张三").0.into_owned();
    let short = [&name[..], b"     \x04"].concat();
    let (full, zero) = (GBK.encode("欧阳建国先").0.into_owned(), [0; 4]);
    // XM short, XM null, BM short, RS null, EWM short.
    let rows: [(bool, &[&[u8]]); 3] = [
        (false, &[&short, b"ab \x02", &3_i32.to_le_bytes(), b"x", b"\x01\xff\0\x02", &[0b1_0101]]),
        (false, &[&full, b"abcd", &zero, b"", b"\x01\x02\x03\x04", &[0b1000]]),
        (true, &[&[b' '; 10], b"   \0", &zero, b"", &zero, &[0b1_0110]]),
    ];
    let mut bytes = table(&fields, &rows);
    for nullable in [0, 2] {
        bytes[32 + 32 * nullable + 18] = NULLABLE;
    }
    let expected = [
        json!({"XM": "张三", "BM": "ab", "RS": "3", "BZ": "x", "EWM": "01ff"}),
        json!({"XM": "欧阳建国先", "BM": "abcd", "RS": null, "BZ": "", "EWM": "01020304"}),
        json!({"XM": null, "BM": "", "RS": "0", "BZ": "", "EWM": "", "_deleted": true}),
    ];
    assert_eq!(read("", &bytes), expected.map(Ok));
}

/// A picture is never read, so its length must not reject its row.
#[test]
fn memo_limit_applies_only_to_text() {
    let text = |kind: u8, limit: u64| {
        let mut file = vec![0; 512];
        file.extend([0, 0, 0, kind, 0, 0, 0, 2, b'a', b'b']);
        MemoFile::open(Box::new(Cursor::new(file)), limit).unwrap().text(512, dbf("").charset)
    };
    assert_eq!((text(0, 1).unwrap(), text(1, 2).unwrap()), (None, Some("ab".to_owned())));
    assert!(text(1, 1).unwrap_err().to_string().contains("`memo_limit`"));
}

/// The mapping script must be able to tell that 欧阳明 is a truncated 欧阳明月.
#[test]
fn truncated_field_is_listed_in_the_metadata() {
    let name = GBK.encode("欧阳明月").0.into_owned();
    let bytes = table(&[("XM", b'C', 7)], &[(false, &[&name]), (false, &[&name[..6]])]);
    let mut rows = dbf("").rows(Box::new(Cursor::new(bytes))).unwrap();
    let cut: Vec<Value> = std::iter::from_fn(|| rows.next()).map(|row| row.unwrap().meta["_cut"].clone()).collect();
    assert_eq!(cut, [json!(["XM"]), Value::Null]);
}
