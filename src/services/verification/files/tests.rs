use serde_json::json;

use super::{
    line::{ANSWER, LineFormat, QUERY},
    pack::{decode_bom, fields, pack, unpack},
    *,
};

const SIGNED: &str = "c2lnbmF0dXJl";

fn name() -> BatchFileName {
    BatchFileName { bank: "CITIC".to_owned(), day: "20170703".to_owned(), seq: 7 }
}

fn file(form: LineFormat) -> Vec<u8> {
    let record = |number: &str, name: &str| json!({ "query_no": number, "subject": { "name": name, "id_type": "01", "id_number": "220171197001010053" }, "as_of": "2017-06-30" });
    let line = |record: Value| line::write(form, QUERY, &query_fields(&record).each_ref().map(String::as_str)).unwrap();
    let lines = [line(record("Q-1", "王建国")), line(record("Q-2", "李, \"𠮷\""))];
    pack(form, &name(), &lines, |_| SIGNED.to_owned()).unwrap()
}

fn open(form: LineFormat, bytes: &[u8]) -> Result<Vec<&[u8]>, Fault> {
    unpack(form, &name(), bytes, |_, signature| signature == SIGNED)
}

#[test]
fn round_trips_a_file_in_gbk() {
    for form in [LineFormat::Csv, LineFormat::Fixed] {
        let file = file(form);
        assert!(file.windows(2).any(|two| two == [0xCD, 0xF5]), "王 is encoded in GBK");
        let rows = fields(form, QUERY, &open(form, &file).unwrap()).unwrap();
        assert_eq!(rows[0], ["D", "Q-1", "王建国", "01", "220171197001010053", "20170630"]);
        assert_eq!(rows[1][2], "李, \"𠮷\"", "{form:?}");
    }
}

#[test]
fn rejects_a_truncated_file() {
    for form in [LineFormat::Csv, LineFormat::Fixed] {
        let file = file(form);
        // Only the final line ending may be missing.
        for length in 0..file.len() - 2 {
            assert!(open(form, &file[..length]).is_err(), "{form:?} {length}");
        }
        let lines: Vec<&[u8]> = file.split_inclusive(|byte| *byte == b'\n').collect();
        let without = |at: usize| {
            lines.iter().enumerate().filter(|(n, _)| *n != at).flat_map(|(_, line)| line.to_vec()).collect::<Vec<u8>>()
        };
        assert_eq!(open(form, &without(1)).unwrap_err().code, FILE_COUNT);
        assert_eq!(open(form, &without(3)).unwrap_err().code, FILE_INCOMPLETE);
        assert_eq!(open(form, &[file.clone(), lines[1].to_vec()].concat()).unwrap_err().code, FILE_INCOMPLETE);
    }
}

#[test]
fn ignores_padding_and_eof_markers_around_a_file() {
    for form in [LineFormat::Csv, LineFormat::Fixed] {
        let file = file(form);
        for (before, after) in [
            ("", "\r\n\x1A"),
            ("", "\x1A"),
            ("", "\r\n\x1A\r\n"),
            ("", "\r\n\0\0"),
            ("", "\r\n  \r\n"),
            ("", "\r\n\x1A  \r\n"),
            ("\r\n", ""),
        ] {
            let other = [before.as_bytes(), &file[..file.len() - 2], after.as_bytes()].concat();
            assert_eq!(open(form, &other).unwrap(), open(form, &file).unwrap(), "{before:?} {after:?}");
        }
        assert!(open(form, &[file.as_slice(), b"\x1AD".as_slice()].concat()).is_err());
    }
}

/// The bank needs the specific cause, not a generic format error.
#[test]
fn the_error_names_a_byte_order_mark() {
    for form in [LineFormat::Csv, LineFormat::Fixed] {
        let fault = open(form, &["\u{feff}".as_bytes(), file(form).as_slice()].concat()).unwrap_err();
        assert!(fault.code == FILE_FORM && fault.message.contains("byte order mark"), "{fault:?}");
        assert!(
            line::write(form, line::ERROR, &["E", "CH-6804", fault.message.as_str()]).is_ok(),
            "the message fits an error line"
        );
    }
}

#[test]
fn decode_bom_strips_the_mark_and_leaves_gbk_unchanged() {
    let text = "\u{feff}E,CH-6801,半个文件\r\n";
    let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for marked in [text.as_bytes(), little.as_slice(), big.as_slice()] {
        assert_eq!(decode_bom(marked), "E,CH-6801,半个文件\r\n".as_bytes());
    }
    assert_eq!(decode_bom(&file(LineFormat::Csv)), file(LineFormat::Csv));
}

#[test]
fn rejects_a_wrong_digest_name_or_signature() {
    for form in [LineFormat::Csv, LineFormat::Fixed] {
        let file = file(form);
        let at = file.windows(3).position(|three| three == b"Q-1").unwrap();
        let mut changed = file.clone();
        changed[at + 2] = b'9';
        assert_eq!(open(form, &changed).unwrap_err().code, FILE_DIGEST);
        let other = BatchFileName { seq: 8, ..name() };
        assert_eq!(unpack(form, &other, &file, |_, _| true).unwrap_err().code, FILE_FORM);
        assert_eq!(unpack(form, &name(), &file, |_, _| false).unwrap_err().code, FILE_SIGNATURE);
    }
}

#[test]
fn the_digest_may_be_sm3() {
    use sha2::Digest;
    use sm3::Sm3;
    let body = b"D,Q-1,A,01,1,20170630\r\n";
    let digest = hex::encode(Sm3::digest(body));
    let file = format!("H,JLHD/1,CITIC,20170703,0007,1,SM3,{digest}\r\nD,Q-1,A,01,1,20170630\r\nT,1,{SIGNED}\r\n");
    assert_eq!(open(LineFormat::Csv, file.as_bytes()).unwrap().len(), 1);
    assert_eq!(open(LineFormat::Csv, file.replace("SM3", "MD5").as_bytes()).unwrap_err().code, FILE_FORM);
}

#[test]
fn parses_bank_date_and_number_from_file_names() {
    assert_eq!(BatchFileName::parse(QUERIES, "JLHD_CITIC_20170703_0007.RSP"), Some((name(), "RSP")));
    assert_eq!(name().stem(), "JLHD_CITIC_20170703_0007");
    assert_eq!(BatchFileName::of(QUERIES, "CITIC", "jlhd_citic_20170703_0007.rsp"), Some((name(), "RSP".to_owned())));
    assert_eq!(BatchFileName::of(QUERIES, "bank-x", "JLHD_BANK-X_20170703_0007.Ack").unwrap().0.bank, "bank-x");
    assert_eq!(BatchFileName::of(QUERIES, "PSBC", "JLHD_CITIC_20170703_0007.RSP"), None);
    assert_eq!(BatchFileName::of(DELIVERIES, "CITIC", "JLHD_CITIC_20170703_0007.ACK"), None);
    for series in [QUERIES, DELIVERIES] {
        let name = BatchFileName { bank: "a_b".to_owned(), seq: 10_000, ..name() };
        assert_eq!(BatchFileName::of(series, "a_b", &format!("{}.ack", name.stem_in(series))), Some((name, "ACK".to_owned())));
    }
    // A new bank is identified by the code in its partner file, or by its slug.
    for bank in ["bank-yilian", "RCB2"] {
        let name = BatchFileName { bank: bank.to_owned(), ..name() };
        assert_eq!(BatchFileName::parse(QUERIES, &format!("{}.RSP", name.stem())), Some((name, "RSP")));
    }
    for bad in [
        "JLHD_CITIC_20170703_7.RSP",
        "JLHD_CITIC_2017070_0007.RSP",
        "JLHD_../x_20170703_0007.RSP",
        "X.RSP",
        "JLHD_CITIC_20170703_0007_1.RSP",
    ] {
        assert_eq!(BatchFileName::parse(QUERIES, bad), None, "{bad}");
    }
}

#[test]
fn groups_the_lines_of_one_query_into_one_answer() {
    let row = |text: &str| line::read(LineFormat::Csv, ANSWER, text.as_bytes()).unwrap();
    let rows = [
        row("D,Q-1,A,01,1,FOUND,6228000012345678,1,0,CNY,5.00,0.00,1,2017-03-01:9.00;2017-04-01:8.00"),
        row("D,Q-2,B,01,2,NONE,,,,,,,,"),
        row("D,Q-1,A,01,1,FOUND,6228000012345679,1,0,USD,7.00,,0,2017-03-01"),
        row("D,Q-3,C,01,3,FOUND,,,,,5.00,,,"),
        row("D,Q-3,X,01,9,NONE,,,,,,,,"),
    ];
    let answers = answer_lines::answers(&rows);
    assert_eq!(answers.len(), 3);
    let first = &answers[0].value["answers"];
    assert_eq!(first[0]["large_outflows"][1], json!({ "date": "2017-04-01", "amount": "8.00" }));
    assert_eq!(
        (&first[0]["joint"], &first[1]["balance"], &answers[1].value["answers"]),
        (&json!("1"), &json!("7.00"), &json!([]))
    );
    let fault = |pointer: &str| Fault::new(FILE_FORM, "wrong").at_pointer(pointer).expected("an amount");
    assert_eq!(answers[0].error(&fault("/answers/1/balance")), "line 4 balance: an amount");
    assert_eq!(answers[0].error(&fault("/answers/1/large_outflows/0")), "line 4 large_outflows: an amount");
    assert_eq!(answers[1].error(&fault("/outcome")), "line 3 outcome: an amount");
    assert!(answers[2].value["subject"].is_array() && answers[2].value["outcome"].is_array(), "two lines that disagree");
}

#[test]
fn rejects_formulas_and_control_characters_in_names() {
    for name in ["=HYPERLINK(\"http://x.example\")", "@SUM(A1)", "王丽\n李强", "王\t丽"] {
        let fault = line::write(LineFormat::Csv, QUERY, &["D", "Q-1", name, "01", "220171197001010053", "20170630"]).unwrap_err();
        assert_eq!((fault.code, fault.place.column.as_deref()), (FILE_FORM, Some("name")), "{name:?}");
    }
}

/// If such an `.ERR` were rejected, the damaged file would never be resent.
#[test]
fn accepts_any_message_text_in_an_error_line() {
    for (form, text, damaged) in [
        (LineFormat::Csv, "E,CH-6801,文件不完整", true),
        (LineFormat::Csv, "E,CH-6802,count 1, expected 2", true),
        (LineFormat::Csv, "E,CH-6803", true),
        (LineFormat::Csv, "E,X1,CH-6801", false),
        (LineFormat::Fixed, "ECH-6801 half", true),
    ] {
        assert_eq!(super::pack::was_damaged(form, &[text.as_bytes()]).ok(), Some(damaged), "{text}");
    }
    assert!(super::pack::was_damaged(LineFormat::Csv, &[b"D,CH-6801,x".as_slice()]).is_err());
}

/// File names are case-insensitive, so the header must be too.
#[test]
fn the_header_may_name_its_bank_in_any_case() {
    let lower = BatchFileName { bank: "citic".to_owned(), ..name() };
    assert!(unpack(LineFormat::Csv, &lower, &file(LineFormat::Csv), |_, _| true).is_ok());
}

#[test]
fn file_errors_give_the_line_and_the_expected_format() {
    let good: &[u8] = b"D,Q-1,A,01,220171197001010053,NONE,,,,,,,,\r\n";
    let in_utf8 = "D,Q-2,王建国,01,220171197001010053,NONE,,,,,,,,\r\n".as_bytes();
    for (title, detail, expected) in [
        ("220171197001010053\r\n", good, "line 1: expected 8 fields with commas, the first `H`"),
        ("", b"D;Q-2;A;01;220171197001010053\r\n".as_slice(), "line 3: expected 14 fields with commas, the first `D`"),
        ("", &[&good[..good.len() - 1], good].concat(), "line 3: expected 14 fields with commas, the first `D`"),
        ("", in_utf8, "line 3: expected text in GBK"),
    ] {
        let file = pack(LineFormat::Csv, &name(), &[good.to_vec(), detail.to_vec()], |_| SIGNED.to_owned()).unwrap();
        let file = [title.as_bytes(), file.as_slice()].concat();
        let fault = open(LineFormat::Csv, &file).and_then(|details| fields(LineFormat::Csv, ANSWER, &details)).unwrap_err();
        assert_eq!(answer_lines::error_for_extension("RSP", &fault), expected);
        assert_eq!(answer_lines::error_for_extension("ACK", &fault), format!("ACK: {expected}"));
        assert!(!fault.to_string().contains("220171"), "the error is logged, so it must not contain an ID number");
    }
}
