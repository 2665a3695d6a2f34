use std::io::Write;

use encoding_rs::GBK;
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

use super::{names::decode_file_name, *};
use formats::dbf::memo;
use simulate::write::{
    dbf::{CodePage, Field, Memos, Table},
    zip::Archive as Writer,
};

fn archive(options: &str) -> Arc<dyn Format> {
    super::super::parse_file_options(&options.parse().unwrap()).unwrap().format
}

fn json() -> Arc<dyn Format> {
    archive("archive = '*.zip'\nfiles = '*.json'\nformat = 'json'\narchive_total = 3000000")
}

fn pack(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = Writer::default();
    files.iter().for_each(|(name, bytes)| zip.push(name, bytes).unwrap());
    zip.bytes()
}

fn verify(format: &Arc<dyn Format>, bytes: &[u8]) -> Result<u64, Vec<Code>> {
    format.verify(&mut Cursor::new(bytes)).map_err(|faults| faults.iter().map(|fault| fault.code).collect())
}

type Read = (u32, String, Result<String, Vec<Code>>);

fn read(format: &Arc<dyn Format>, bytes: &[u8]) -> Vec<Read> {
    let mut rows = format.rows(Box::new(Cursor::new(bytes.to_vec()))).unwrap();
    let mut all = Vec::new();
    while let Some(row) = rows.next() {
        let (number, name) = rows.member().map(|(number, name)| (number, name.to_owned())).unwrap();
        let row = row.map(|row| row.data.to_string());
        all.push((number, name, row.map_err(|bad| bad.faults.iter().map(|fault| fault.code).collect())));
    }
    all
}

#[test]
fn members_are_read_in_name_order_and_a_bad_one_is_isolated() {
    let bytes =
        pack(&[("长春/b.json", b"[{\"a\":3}]"), ("a.json", b"[{\"a\":1},{\"a\":2}]"), ("c.json", b"{"), ("readme.txt", b"x")]);
    assert_eq!(verify(&json(), &bytes), Ok(3));
    let rows = read(&json(), &bytes);
    let seen: Vec<(u32, &str, bool)> = rows.iter().map(|(number, name, row)| (*number, name.as_str(), row.is_ok())).collect();
    assert_eq!(seen, [(1, "a.json", true), (1, "a.json", true), (2, "c.json", false), (3, "长春/b.json", true)]);
    assert_eq!(verify(&json(), &pack(&[("c.json", b"{")])).unwrap_err().len(), 1);
    assert_eq!(verify(&json(), &pack(&[("c.txt", b"{")])), Err(vec![NO_MATCHING_MEMBER]));
}

/// Each would become a dead letter, which holds a full load.
#[test]
fn macos_and_office_junk_files_are_skipped() {
    let bytes = pack(&[("__MACOSX/d/._a.json", b"\0\x05\x16\x07"), ("d/a.json", b"[{}]"), ("d/~$a.json", b"\x05admin")]);
    assert_eq!(verify(&json(), &bytes), Ok(1));
    assert_eq!(read(&json(), &bytes), [(2, "d/a.json".to_owned(), Ok("{}".to_owned()))]);
    assert_eq!(verify(&json(), &pack(&[("._a.json", b"x")])), Err(vec![NO_MATCHING_MEMBER]));
}

/// A format that reports resource exhaustion for an empty file.
struct ExhaustedOnEmpty;

impl Format for ExhaustedOnEmpty {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        if input.seek(SeekFrom::End(0)).unwrap() == 0 { Err(vec![resource_exhaustion::exhaustion_error()]) } else { Ok(1) }
    }

    fn rows(&self, _: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        Err(Vec::new())
    }
}

/// The member must not be treated as a bad one among good ones.
#[test]
fn resource_exhaustion_in_one_member_fails_the_archive() {
    let limits = ArchiveLimits::take(&mut toml::Table::new(), true).unwrap();
    let format: Arc<dyn Format> = Arc::new(Archive::new(Arc::new(ExhaustedOnEmpty), vec!["*".to_owned()], limits));
    assert_eq!(verify(&format, &pack(&[("a.xlsx", b"x"), ("b.xlsx", b"")])), Err(vec![resource_exhaustion::RESOURCES_EXHAUSTED]));
}

/// A table of wide, mostly blank columns compresses very well.
#[test]
fn blank_padding_is_not_a_zip_bomb() {
    let format = |options: &str| -> Arc<dyn Format> {
        let limits = ArchiveLimits::take(&mut options.parse().unwrap(), true).unwrap();
        Arc::new(Archive::new(Arc::new(ExhaustedOnEmpty), vec!["*".to_owned()], limits))
    };
    let rows: Vec<String> = (0..2200).map(|number| format!("{number:<4000}")).collect();
    let padded = pack(&[("a.txt", rows.concat().as_bytes())]);
    assert_eq!(verify(&format(""), &padded), Ok(1));
    assert_eq!(verify(&format("archive_ratio = 250"), &padded), Err(vec![inflate::LIMIT]));
    assert_eq!(verify(&format(""), &pack(&[("a.txt", &vec![b' '; 9 << 20])])), Err(vec![inflate::LIMIT]));
}

#[test]
fn path_traversal_symlinks_and_nested_archives_are_rejected() {
    for name in ["../a.json", "/a.json", "x/../../a.json", "..\\a.json", "C:\\a.json", "\\\\host\\a.json"] {
        assert_eq!(verify(&json(), &pack(&[("ok.json", b"[]"), (name, b"[]")])), Err(vec![NAME]), "{name}");
    }
    for name in ["a.zip", "b/b.RAR", "c.tar.gz"] {
        assert_eq!(verify(&json(), &pack(&[("ok.json", b"[]"), (name, b"x")])), Err(vec![NESTED]), "{name}");
    }
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.add_symlink("link.json", "/etc/passwd", SimpleFileOptions::default()).unwrap();
    assert_eq!(verify(&json(), &zip.finish().unwrap().into_inner()), Err(vec![NAME]));
}

#[test]
fn limits_apply_to_inflated_bytes_not_declared_sizes() {
    let long = format!("[\"{}\"]", "x".repeat(4 << 20));
    let bomb = pack(&[("a.json", long.as_bytes())]);
    assert_eq!(verify(&json(), &bomb), Err(vec![inflate::LIMIT]));
    // The directory declares a small size for the member.
    let mut understated = bomb.clone();
    let directory = bomb.windows(4).rposition(|window| window == b"PK\x01\x02").unwrap();
    understated[directory + 24..directory + 28].copy_from_slice(&10_u32.to_le_bytes());
    understated[22..26].copy_from_slice(&10_u32.to_le_bytes());
    let code = verify(&json(), &understated).unwrap_err()[0];
    assert!([inflate::LIMIT, inflate::BROKEN].contains(&code), "{code}");
    let good = pack(&[("a.json", b"[{\"a\":1}]"), ("b.json", b"[]")]);
    for at in [14, 18, 22, 30 + 6] {
        let mut broken = good.clone();
        broken[at] ^= 0x55;
        let read = verify(&json(), &broken);
        assert!(read.is_err() || read == Ok(1), "{at}: {read:?}");
    }
    for cut in [0, 10, good.len() / 2, good.len() - 1] {
        assert_eq!(verify(&json(), &good[..cut]), Err(vec![inflate::BROKEN]), "{cut}");
    }
    let many: Vec<(String, &[u8])> = (0..1001).map(|number| (format!("{number}.json"), &b"[]"[..])).collect();
    let many: Vec<(&str, &[u8])> = many.iter().map(|(name, bytes)| (name.as_str(), *bytes)).collect();
    assert_eq!(verify(&json(), &pack(&many)), Err(vec![inflate::LIMIT]));
    let mut end = good.clone();
    let at = end.len() - 12;
    // The maximum count means that the real count is in a preceding Zip64 record.
    for (count, code) in [(u16::MAX - 1, inflate::LIMIT), (u16::MAX, inflate::BROKEN)] {
        end[at..at + 2].copy_from_slice(&count.to_le_bytes());
        assert_eq!(verify(&json(), &end), Err(vec![code]));
    }
}

#[test]
fn stored_and_zip64_archives_are_read_and_encrypted_ones_rejected() {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file("a.json", SimpleFileOptions::default().compression_method(CompressionMethod::Stored)).unwrap();
    zip.write_all(b"[{\"a\":1}]").unwrap();
    assert_eq!(verify(&json(), &zip.finish().unwrap().into_inner()), Ok(1));
    // Zip64 records in an archive that does not need them.
    let plain = pack(&[("a.json", b"[{\"a\":1}]")]);
    let (files, end) = plain.split_at(plain.len() - 22);
    let both = [files, b"PK\x06\x06", &[0; 52], b"PK\x06\x07", &[0; 16], end].concat();
    assert_eq!(verify(&json(), &both), Ok(1));
    let mut encrypted = pack(&[("a.json", b"[]")]);
    let directory = encrypted.windows(4).rposition(|window| window == b"PK\x01\x02").unwrap();
    encrypted[6] |= 1;
    encrypted[directory + 8] |= 1;
    assert_eq!(verify(&json(), &encrypted), Err(vec![inflate::BROKEN]));
}

#[test]
fn dbf_member_finds_its_memo_file() {
    const FIELDS: [Field; 2] =
        [Field { name: "XM", kind: b'C', length: 8, decimals: 0 }, Field { name: "BZ", kind: b'M', length: 10, decimals: 0 }];
    let (mut table, mut memos) = (Table::new(&FIELDS), Memos::default());
    table.push(&["张三".to_owned(), memos.push("入院时体检正常")], false);
    table.push(&["李四".to_owned(), String::new()], false);
    table.push(&["王五".to_owned(), "999999".to_owned()], false);
    table.push(&["赵六".to_owned(), memos.push("末")], false);
    let dbf = table.bytes(time::macros::date!(2017 - 07 - 03), CodePage::Gbk);
    let fpt = memos.bytes();
    let format = archive("archive = '*.zip'\nfiles = 'TK*.DBF'\nformat = 'dbf'\nmemo = 'fpt'");
    let rows = read(&format, &pack(&[("TK1.DBF", &dbf), ("tk1.fpt", &fpt)]));
    assert_eq!(rows[0].2, Ok("{\"BZ\":\"入院时体检正常\",\"XM\":\"张三\"}".to_owned()));
    assert_eq!(rows[1].2, Ok("{\"BZ\":null,\"XM\":\"李四\"}".to_owned()));
    assert_eq!(rows[2].2, Err(vec![memo::BROKEN]));
    assert_eq!(rows[3].2, Ok("{\"BZ\":\"末\",\"XM\":\"赵六\"}".to_owned()));
    assert_eq!(verify(&format, &pack(&[("TK1.DBF", &dbf)])), Err(vec![memo::MISSING]));
    for cut in [0, 511, 512] {
        assert_eq!(verify(&format, &pack(&[("TK1.DBF", &dbf), ("TK1.FPT", &fpt[..cut])])), Err(vec![memo::BROKEN]), "{cut}");
    }
    // Truncated inside the last memo: only that row is rejected.
    let rows = read(&format, &pack(&[("TK1.DBF", &dbf), ("TK1.FPT", &fpt[..512 + 64 + 9])]));
    assert!(rows[0].2.is_ok());
    assert_eq!(rows[3].2, Err(vec![memo::BROKEN]));
}

#[test]
fn members_are_paired_with_their_sidecars() {
    let names = ["A.DBF", "A.FPT", "a.fpt", "b.dbf", "d/b.dbf", "d/b.fpt"];
    let entries: Vec<(String, usize)> = names.map(str::to_owned).into_iter().zip(10..).collect();
    let members = [0, 3, 4].map(|at| entries[at].clone());
    assert_eq!(sidecar_indexes(&entries, &members, "fpt"), [Some(11), None, Some(15)]);
}

#[test]
fn gbk_names_are_decoded_and_invalid_options_rejected() {
    assert_eq!(decode_file_name(&GBK.encode("长春市").0).as_deref(), Some("长春市"));
    assert_eq!(decode_file_name(b"\xff\xff"), None);
    let faults = super::super::parse_file_options(&"files = 'x'\nformat = 'json'\narchive_total = 1".parse().unwrap());
    assert_eq!(faults.err().unwrap()[0].code, options::BAD_OPTION);
    let faults =
        super::super::parse_file_options(&"files = 'x'\nformat = 'json'\narchive = '*.zip'\narchive_totl = 1".parse().unwrap());
    assert_eq!(faults.err().unwrap()[0].code, options::UNKNOWN_OPTION);
}

/// The parts of a stored document inside the archive do not count as entries.
#[test]
fn entry_limit_counts_only_the_archives_own_entries() {
    let document = pack(&[("a.xml", b"x"), ("b.xml", b"x"), ("c.xml", b"x")]);
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in [("a.json", b"[{}]".as_slice()), ("note.docx", document.as_slice())] {
        zip.start_file(name, SimpleFileOptions::default().compression_method(CompressionMethod::Stored)).unwrap();
        zip.write_all(bytes).unwrap();
    }
    let bytes = zip.finish().unwrap().into_inner();
    for (limit, expected) in [(2, Ok(1)), (1, Err(vec![inflate::LIMIT]))] {
        let format = archive(&format!("archive = '*.zip'\nfiles = '*.json'\nformat = 'json'\narchive_entries = {limit}"));
        assert_eq!(verify(&format, &bytes), expected);
    }
}
