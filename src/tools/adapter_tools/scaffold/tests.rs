use std::sync::Arc;

use rust_xlsxwriter::Workbook;

use super::{
    tables::{DUMP, MYRIADS, OTHER_PERSON, ZERO_SEX},
    *,
};
use model::china::codes;
use sources::live::{ObjectSample, SampleRows};

mod offices;
mod tables;

const GRANTS: [[&str; 7]; 3] = [
    ["序号", "申请编号", "姓名", "身份证号", "户籍地", "创建时间", "更新时间"],
    ["1", "SQ20170001", "张三", "220171197001010053", "220104003001", "2017-01-05 09:00:00", "2017-06-01 10:00:00"],
    ["2", "SQ20170002", "李四", "220171197211050029", "220104003001", "2017-01-06 09:00:00", "2017-06-02 10:00:00"],
];
const VISITS: [[&str; 5]; 3] = [
    ["序号", "走访编号", "姓名", "身份证号", "走访时间"],
    ["1", "ZF0001", "张三", "220171197001010053", "2017-06-05 09:00:00"],
    ["2", "ZF0002", "李四", "220171197211050029", "2017-06-06 09:00:00"],
];

fn fill<const N: usize>(book: &mut Workbook, name: &str, rows: &[[&str; N]]) {
    let sheet = book.add_worksheet().set_name(name).unwrap();
    for (row, cells) in (0..).zip(rows) {
        for (column, cell) in (0..).zip(cells) {
            sheet.write_string(row, column, *cell).unwrap();
        }
    }
}

fn scaffold_from(from: &FilePath, dataset: &str) -> Result<ScaffoldResult, Vec<Fault>> {
    scaffold_in(from.parent().unwrap(), From::File(from), dataset)
}

fn registry() -> SchemaRegistry {
    let schemas = FilePath::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../schemas"));
    SchemaRegistry::load(schemas, Arc::new(codes::has)).unwrap()
}

fn scaffold_in(dir: &FilePath, from: From<'_>, dataset: &str) -> Result<ScaffoldResult, Vec<Fault>> {
    let request = ScaffoldRequest { slug: "new", from, name: None, owner: None, dataset: Some(dataset), fixed: None };
    make(dir, &registry(), &request)
}

/// Scaffolds from a text sample, and returns the mapping script and the to-do notes.
fn draft(text: impl AsRef<[u8]>, dataset: &str) -> Result<(String, Vec<&'static str>), Vec<Fault>> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let mut made = scaffold_from(&dir.path().join("a.txt"), dataset)?;
    Ok((fs::read_to_string(made.dir.join("a.vrl")).unwrap(), made.objects.remove(0).to_do))
}

/// Scaffolds from a workbook with two unrelated sheets.
fn scaffold_two_sheets() -> (tempfile::TempDir, ScaffoldResult) {
    let dir = tempfile::tempdir().unwrap();
    let mut book = Workbook::new();
    fill(&mut book, "申请", &GRANTS);
    fill(&mut book, "走访", &VISITS);
    let from = dir.path().join("jz20170703.xlsx");
    book.save(&from).unwrap();
    let made = scaffold_from(&from, "person").unwrap();
    (dir, made)
}

/// `to_int` alone rejects `1,200` and truncates decimals.
#[test]
fn a_count_is_parsed_with_the_figure_function() {
    let row = |no: u32| format!("JG{no},养老院{no},ELDER_HOME,220171001001,10{no},open,2017-07-03 09:00:00\n");
    let rows: String = (0..5).map(row).collect();
    let (program, _) =
        draft(format!("institution_code,name,type,division_code,beds,status,updated\n{rows}"), "institution").unwrap();
    assert!(program.contains("record.beds = to_int!(figure(.beds))"), "{program}");
}

#[test]
fn every_sheet_becomes_an_object() {
    let (_dir, made) = scaffold_two_sheets();
    assert_eq!(made.objects.len(), 2);
    let text = fs::read_to_string(made.dir.join("adapter.toml")).unwrap();
    let document: toml::Table = text.parse().unwrap();
    let objects = document["object"].as_array().unwrap();
    let of = |index: usize, name: &str| objects[index].get(name).map(ToString::to_string);
    // A row number is not a key, because it changes when the sheet is sorted.
    assert_eq!([of(0, "key"), of(1, "key")], [Some("[\"申请编号\"]".to_owned()), Some("[\"走访编号\"]".to_owned())]);
    assert_eq!([of(0, "sheet"), of(1, "sheet")], [None, Some("2".to_owned())]);
    assert!(of(1, "columns").unwrap().contains("走访时间"), "{text}");
}

#[test]
fn the_time_of_the_last_change_is_preferred() {
    let (_dir, made) = scaffold_two_sheets();
    let program = fs::read_dir(&made.dir).unwrap().map(|entry| entry.unwrap().path());
    let mut programs: Vec<PathBuf> = program.filter(|path| path.extension().is_some_and(|ending| ending == "vrl")).collect();
    programs.sort();
    let text = fs::read_to_string(&programs[0]).unwrap();
    assert!(text.contains("occurred_at = cn_time!(.\"更新时间\")"), "{text}");
}

/// Data in a newly added sheet must not be ignored silently.
#[test]
fn reports_a_sheet_that_no_object_reads() {
    let (dir, made) = scaffold_two_sheets();
    let mut spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let file = dir.path().join("jz20170703.xlsx");
    let unread = |spec: &adapter::spec::AdapterSpec| -> Vec<(bool, String)> {
        let drifts = crate::infer::infer(spec, &spec.objects[0], &file).unwrap();
        drifts.into_iter().map(|drift| (drift.is_fault(), drift.what)).filter(|(_, what)| what.starts_with("sheet ")).collect()
    };
    assert!(unread(&spec).is_empty());
    spec.objects.truncate(1);
    assert_eq!(unread(&spec), [(false, "sheet 2".to_owned())], "it may be a list of codes");
}

#[test]
fn a_renamed_workbook_column_is_reported_with_its_new_name() {
    let (dir, made) = scaffold_two_sheets();
    let spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let (mut book, mut rows, file) = (Workbook::new(), GRANTS, dir.path().join("next.xlsx"));
    rows[0][4] = "居住地";
    fill(&mut book, "申请", &rows);
    book.save(&file).unwrap();
    let drifts = crate::infer::infer(&spec, &spec.objects[0], &file).unwrap();
    let reported =
        |what: &str| Vec::from_iter(drifts.iter().filter(|drift| drift.what == what).map(|drift| drift.found.is_some()));
    assert_eq!((reported("column 户籍地"), reported("column 居住地")), (vec![false], vec![true]), "{drifts:?}");
}

const NUMBERS: [&str; 2] = [GRANTS[1][3], GRANTS[2][3]];

#[test]
fn each_field_is_matched_to_the_right_column() {
    let [a, b] = NUMBERS;
    let list = format!(
        "邮箱,监护人姓名,户主身份证号,姓名,身份证号,JZDQH,HKDM\n\
         a@b.cn,郭建军,{b},何秀兰,{a},220602,220104\nc@d.cn,郭建军,{b},马志强,{b},220602,220104\n"
    );
    let (program, to_do) = draft(list, "person").unwrap();
    for line in [
        "key = resident_id!(.\"身份证号\")",
        "record.name = nfkc(.\"姓名\")",
        "record.id_number = resident_id!(.\"身份证号\")",
        "record.hukou_division = division!(.HKDM",
        "record.residence_division = division!(.JZDQH",
    ] {
        assert!(program.contains(line) && to_do.is_empty(), "{line}\n{program}");
    }
}

#[test]
fn warns_if_rows_share_the_proposed_key() {
    let [a, b] = NUMBERS;
    let list = |last: &str| format!("乡镇,村,姓名,身份证号\n永春镇,长岭村,郭建军,{a}\n永春镇,长岭村,何秀兰,{b}\n{last}\n");
    let (program, to_do) = draft(list("合计,,,"), "person").unwrap();
    assert!(program.contains("key = resident_id!(") && to_do.is_empty(), "{program}");
    assert!(draft(list(&format!("永春镇,长岭村,郭建军,{a}")), "person").unwrap().1[0].contains("share the key"));
    let (program, _) = draft(format!("业务单号,身份证号\nFF001,{a}\nFF002,{b}\n"), "assistance-payment").unwrap();
    assert!(program.contains("key = strip_whitespace(to_string!(.\"业务单号\"))"), "{program}");
}

/// With such keys, the next month's payment or another person of the same age would overwrite a record.
#[test]
fn warns_if_the_key_is_only_a_fallback() {
    let [a, b] = NUMBERS;
    for (list, dataset) in [
        (format!("姓名,身份证号,发放金额\n郭建军,{a},660.00\n何秀兰,{b},480.00\n"), "assistance-payment"),
        (format!("家庭编号,身份证号,发放金额\nJT01,{a},660.00\nJT02,{b},480.00\n"), "assistance-payment"),
        ("姓名,年龄,村\n郭建军,66,长岭村\n何秀兰,48,长岭村\n".to_owned(), "person"),
        ("乡镇,姓名,金额\n永春镇,郭建军,660.00\n永春镇,何秀兰,480.00\n".to_owned(), "person"),
    ] {
        assert_eq!(draft(&list, dataset).unwrap().1, [key::GUESSED_KEY], "{list}");
    }
}

#[test]
fn a_payment_list_is_not_mapped_to_the_person_dataset() {
    let registry = registry();
    for (heading, dataset) in [("发放金额", "assistance-payment"), ("FFJE", "assistance-payment"), ("月收入", "person")] {
        let rows = NUMBERS
            .map(|number| serde_json::json!({ "姓名": "郭建军", "身份证号": number, heading: "660.00", "发放银行": "农行" }));
        assert_eq!(propose::dataset(&registry, &columns::of(&rows)).unwrap().dataset.as_str(), dataset, "{heading}");
    }
}

#[test]
fn amounts_in_ten_thousands_are_not_mapped_as_yuan() {
    let (program, to_do) = draft("捐赠编号,金额（万元）\nJZ001,1.50\nJZ002,20.00\n", "donation").unwrap();
    assert!(!program.contains("yuan!(") && to_do == [MYRIADS], "{program}");
}

#[test]
fn amounts_in_fen_are_mapped_as_fen() {
    let (program, _) = draft("业务单号,金额(分)\nFF001,52300\nFF002,52301\n", "assistance-payment").unwrap();
    assert!(program.contains("record.amount = fen!("), "{program}");
}

#[test]
fn another_persons_columns_are_avoided_or_reported() {
    let [a, b] = NUMBERS;
    let list = format!("HZXM,XM,POSFZH,SFZH\n郭建军,欧阳春,{b},{a}\n何秀兰,马志强,{a},{b}\n");
    let (program, to_do) = draft(list, "person").unwrap();
    assert!(program.contains("key = resident_id!(.SFZH)") && to_do.is_empty(), "{program}");
    assert!(!program.contains(".HZXM") && !program.contains(".POSFZH"), "{program}");
    let (_, to_do) = draft(format!("姓名,配偶身份证号\n郭建军,{a}\n何秀兰,{b}\n"), "person").unwrap();
    assert!(to_do.len() == 2 && to_do[0] == OTHER_PERSON && to_do[1].starts_with("the key is"), "{to_do:?}");
}

#[test]
fn warns_about_sex_coded_as_zero_and_one() {
    let [a, b] = NUMBERS;
    assert_eq!(draft(format!("姓名,身份证号,性别\n郭建军,{a},1\n何秀兰,{b},0\n"), "person").unwrap().1, [ZERO_SEX]);
}

#[test]
fn special_characters_in_column_names_are_escaped() {
    let [a, b] = NUMBERS;
    for name in ["\"电话\nabort #\"", "电话\\手机"] {
        let list = format!("编号,姓名,身份证号,{name},\"备\n注\"\nR1,郭建军,{a},13843112345,无\nR2,何秀兰,{b},13843112346,无\n");
        let (program, _) = draft(list, "person").unwrap();
        assert!(program.contains("mobile(.") && !program.contains("\nabort"), "{program}");
    }
    let by_number = format!("{{\n\"data\": {{\n\"{a}\": {{ \"name\": \"郭建军\" }} }}\n}}");
    assert_eq!(draft(by_number, "person").unwrap_err()[0].code, LEAK);
}

#[test]
fn a_deleted_dbf_row_becomes_a_delete() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/funeral/samples/hh.170703.dbf");
    let (program, _) = draft(fs::read(sample).unwrap(), "person").unwrap();
    assert!(program.contains("if ._deleted == true { op = \"delete\" }") && program.contains("\"op\": op"), "{program}");
}

#[test]
fn dbf_memo_fields_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/tekun/samples/tk.201708-quirks.zip");
    let made = scaffold_in(dir.path(), From::File(FilePath::new(sample)), "person").unwrap();
    assert_eq!(made.objects[0].form.option("memo"), Some("fpt"));
    assert!(!fs::read_to_string(made.dir.join("samples/tk.first.expected.ndjson")).unwrap().contains("CH-342"));
}

/// Scaffolds from a live source's rows, and returns the mapping script and the to-do notes.
fn live_draft(source: &str, options: &str, key: &[&str], rows: SampleRows) -> (String, Vec<&'static str>) {
    let key = key.iter().map(ToString::to_string).collect();
    let object = ObjectSample {
        name: "a".to_owned(),
        options: options.parse().unwrap(),
        key,
        version: None,
        comments: std::collections::BTreeMap::new(),
        rows,
    };
    let sample = SourceSample { source: source.parse().unwrap(), variables: Vec::new(), objects: vec![object] };
    let dir = tempfile::tempdir().unwrap();
    let mut made = scaffold_in(dir.path(), From::Live(&sample), "person").unwrap();
    (fs::read_to_string(made.dir.join("a.vrl")).unwrap(), made.objects.remove(0).to_do)
}

const SQL: &str = "kind = 'sql'\nurl = 'sqlite://a.db'";

/// A wrong watermark or first page number silently skips rows.
#[test]
fn warns_about_guesses_that_may_skip_rows() {
    let rows = |time: &str| vec![serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], time: "2017-07-03" })];
    let table = |time: &str| live_draft(SQL, "table = 'a'", &["BH"], SampleRows::Table(Vec::new(), rows(time))).1;
    assert!(table("GXRQ").is_empty() && table("SQRQ").concat().contains("`watermark` is a guess"));
    let pages = |options: &str| {
        let answer = SampleRows::Document(serde_json::to_vec(&rows("GXRQ")).unwrap());
        live_draft("kind = 'http_pull'\nbase = 'http://127.0.0.1'", options, &[], answer).1
    };
    assert!(pages("path = '/a'\npage = 'p'").is_empty() && pages("path = '/a'").concat().contains("`first_page = 0`"));
    assert!(pages("path = '/a'\noffset = 'o'\nfirst_offset = 1").concat().contains("remove `first_offset`"));
    assert!(pages("path = '/a?jssj=2026-02-01'").concat().contains("`path` has a fixed time"));
}

/// A server that expects seconds reports no changes if it gets milliseconds.
#[test]
fn since_is_kept_only_for_an_update_time_in_the_same_format() {
    for (field, time, like, is_kept) in [
        ("updateTime", "2017-07-03 09:00:00", "2017-01-01", true),
        ("updateTime", "1499043605000", "1483200000000", true),
        ("updateTime", "1499043605000", "1483200000", false),
        ("SQSJ", "2017-07-03 09:00:00", "2017-01-01", false),
        ("BZ", "", "2017-01-01", false),
    ] {
        let rows = serde_json::json!([{ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], field: time }]);
        let options = format!("path = '/a'\nsince = 's'\nsince_like = '{like}'").parse().unwrap();
        let rows = SampleRows::Document(serde_json::to_vec(&rows).unwrap());
        let object_sample = ObjectSample {
            name: "a".to_owned(),
            options,
            key: Vec::new(),
            version: None,
            comments: std::collections::BTreeMap::new(),
            rows,
        };
        let source = "kind = 'http_pull'\nbase = 'http://127.0.0.1'".parse().unwrap();
        let sample = SourceSample { source, variables: Vec::new(), objects: vec![object_sample] };
        let dir = tempfile::tempdir().unwrap();
        let object = scaffold_in(dir.path(), From::Live(&sample), "person").unwrap().objects.remove(0);
        assert_eq!((object.form.option("since").is_some(), object.form.option("since_like")), (is_kept, None), "{field} {like}");
        assert!(object.to_do.concat().contains(if is_kept { "`since` is a guess" } else { "every poll reads all pages" }));
    }
}

/// With a hyphen as the separator, both rows would have the key `A-1-2`.
#[test]
fn the_key_separator_does_not_occur_in_the_values() {
    let program = |keys: [[&str; 2]; 2]| {
        let rows = keys.map(|[hh, seq]| serde_json::json!({ "hh": hh, "seq": seq, "XM": "郭建军", "SFZH": NUMBERS[0] }));
        live_draft(SQL, "table = 'a'", &["hh", "seq"], SampleRows::Table(Vec::new(), rows.to_vec())).0
    };
    assert!(program([["A-1", "2"], ["A", "1-2"]]).contains("(.hh)) + \"_\" + "));
    assert!(program([["A", "1"], ["A", "2"]]).contains("(.hh)) + \"-\" + "));
}

/// Row 1 of both tables would have the same key and reference, so two persons would overwrite each other.
#[test]
fn warns_about_tables_whose_keys_may_collide() {
    for (column, is_reported) in [("ID", true), ("SFZH", false)] {
        let table = |(name, number): (&str, &str)| {
            let rows = SampleRows::Table(Vec::new(), vec![serde_json::json!({ "ID": "1", "XM": "郭建军", "SFZH": number })]);
            ObjectSample {
                name: name.to_owned(),
                options: "table = 'a'".parse().unwrap(),
                key: vec![column.to_owned()],
                version: None,
                comments: std::collections::BTreeMap::new(),
                rows,
            }
        };
        let objects = ["a", "b"].into_iter().zip(NUMBERS).map(table).collect();
        let sample = SourceSample { source: SQL.parse().unwrap(), variables: Vec::new(), objects };
        let dir = tempfile::tempdir().unwrap();
        let made = scaffold_in(dir.path(), From::Live(&sample), "person").unwrap();
        assert!(made.objects.iter().all(|object| object.to_do.contains(&super::key::SHARED_DATASET) == is_reported), "{column}");
    }
}

/// The schema would reject a bare ID in `person_ref`.
#[test]
fn a_person_id_column_is_not_used_as_the_reference() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("PersonId,姓名,身份证号\n1,郭建军,{a}\n2,何秀兰,{b}\n"), "person").unwrap();
    assert!(program.contains("record.person_ref = \"new:\" + key"), "{program}");
}

/// An error response with status 200 must not become a draft with the columns `code` and `msg`.
#[test]
fn a_response_without_rows_gives_no_draft() {
    let error_for = |response: &str| {
        let rows = SampleRows::Document(response.as_bytes().to_vec());
        let object = ObjectSample {
            name: "a".to_owned(),
            options: toml::Table::new(),
            key: Vec::new(),
            version: None,
            comments: std::collections::BTreeMap::new(),
            rows,
        };
        live_source::found(&object).err().map(|faults| faults[0].message.clone())
    };
    for (response, cause) in [
        (r#"{"code":401,"msg":"hush has run out"}"#, "no list of rows and the code 401"),
        (r#"{"errors":[{"message":"who?"}]}"#, "no list of rows"),
        (r#"{"data":{"total":0,"list":[]}}"#, "an empty list"),
        ("[]", "an empty list"),
    ] {
        assert_eq!(error_for(response), Some(format!("the API responds with {cause}")));
    }
    let record = format!(r#"{{"code":"R1","XM":"郭建军","SFZH":"{}","tags":[]}}"#, NUMBERS[0]);
    assert_eq!((error_for(&record), error_for(r#"{"code":0,"list":[{"a":1}]}"#)), (None, None));
    assert!(draft(&record, "person").is_ok(), "a file may have one record");
}

/// `lint` cannot detect an account number in the key unless the record has it too.
#[test]
fn an_account_number_in_a_key_is_hashed() {
    for (heading, is_hashed) in [("银行账号", true), ("ACCOUNT_NO", true), ("申请编号", false)] {
        let text = format!("{heading},姓名,性别\n0710123401000123,王芳,女\n0710123401000124,李建国,男\n");
        let (program, _) = draft(text, "person").unwrap();
        let key = program.lines().find(|line| line.starts_with("key = ")).unwrap();
        assert_eq!((key.contains(heading), key.contains("hmac")), (true, is_hashed), "{key}");
    }
}

/// They must not appear in the samples, `adapter.toml` or the column list.
#[test]
fn json_keys_that_are_personal_data_are_removed() {
    for keys in
        [["郭小军", "郭小军"], ["guoxiaojun", "hexiulan"], ["tel_13843112345", "tel_13843112345"], ["13843112345", "other"]]
    {
        let row = |at: usize| {
            let (key, usual) = (keys[at], serde_json::json!({ "金额": "1.50", "_widget_1432728651402": "a" }));
            serde_json::json!({ "BH": format!("R{at}"), "SFZH": NUMBERS[at], "list": [{ "by": { key: { "n": 1 } } }], "usual": usual })
        };
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("a.json"), serde_json::json!([row(0), row(1)]).to_string()).unwrap();
        let made = scaffold_from(&dir.path().join("a.json"), "person").unwrap();
        let names: Vec<String> = made.objects[0].columns.iter().map(|column| column.path.to_string()).collect();
        assert!(["list[].by", "usual.金额"].iter().all(|name| names.iter().any(|known| known == name)), "{names:?}");
        assert_eq!(made.objects[0].to_do, [data_keys::EMPTIED]);
        for file in ["adapter.toml", "a.vrl", "samples/a.first.json"] {
            assert!(!fs::read_to_string(made.dir.join(file)).unwrap().contains(keys[0]), "{file}");
        }
    }
    for whole in [r#"[{"郭小军":{"n":1}},{"何秀兰":{"n":2}}]"#, r#"{"13843112345":[{"n":1}]}"#] {
        assert_eq!(draft(whole, "person").unwrap_err()[0].code, LEAK);
    }
}

#[test]
fn a_field_name_may_contain_a_timestamp_or_generated_id() {
    let row = serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], "field_20170703093000123": "a", "f1541815603606036480": "b" });
    assert!(draft(format!("[{row}]"), "person").is_ok());
    assert!(data_keys::has_number(&format!("id_{}", NUMBERS[0])));
}

/// 金 and 方 are also surnames.
#[test]
fn words_that_begin_like_names_are_kept() {
    let mut row = serde_json::json!({ "pay": { "金额": "1.50", "方式": "现金" } });
    assert!(!data_keys::empty(vec![&mut row]));
}

/// No single key occurs in most of the items.
#[test]
fn a_list_may_have_items_of_several_kinds() {
    let mut rows = [0, 1, 2].map(|at| serde_json::json!({ "reach": [{ "phone": at }, { "email": at }] }));
    assert!(!data_keys::empty(rows.iter_mut().collect()));
}

/// They must not appear in the draft or in the output of `infer`.
#[test]
fn personal_names_in_field_names_and_row_paths_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (file, names) = (dir.path().join("a.json"), ["郭小军(子)", "欧阳兰"]);
    let row = |at: usize| {
        let name = names[at];
        serde_json::json!({ "BH": format!("R{at}"), "SFZH": NUMBERS[at], "任职": "无", name: 1, "kin": { "n": 1, name: { "age": 3 } } })
    };
    let rows = serde_json::json!([row(0), row(1)]);
    fs::write(&file, rows.to_string()).unwrap();
    let made = scaffold_from(&file, "person").unwrap();
    let kept: Vec<String> = made.objects[0].columns.iter().map(|column| column.path.to_string()).collect();
    assert!(kept.len() == 4 && kept.iter().any(|name| name == "任职"), "{kept:?}");
    assert_eq!(made.objects[0].to_do, [data_keys::EMPTIED]);
    fs::write(&file, serde_json::json!({ "郭建军": rows }).to_string()).unwrap();
    let spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let drifts = format!("{:?}", crate::infer::infer(&spec, &spec.objects[0], &file).unwrap());
    assert!(drifts.contains("items") && drifts.contains("column kin.***") && !drifts.contains(['郭', '欧']), "{drifts}");
    assert_eq!(draft(fs::read(&file).unwrap(), "person").unwrap_err()[0].code, LEAK);
    let xml = "<a><r><BH>R1</BH><郭小军>1</郭小军></r><r><BH>R2</BH></r></a>";
    assert_eq!(draft(xml, "person").unwrap().1, [data_keys::EMPTIED]);
    let mut spelled = ["guo", "he", "ma", "li", "wu"].map(|name| serde_json::json!({ "n": 1, name: 2 }));
    assert!(data_keys::strip(spelled.iter_mut().collect()) && spelled[0] == serde_json::json!({ "n": 1 }));
}

#[test]
fn machine_timestamps_keep_their_format() {
    let dir = tempfile::tempdir().unwrap();
    let row = serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], "birthday": -28_800_000, "gxsj": "/Date(1490000000000+0800)/" });
    fs::write(dir.path().join("a.json"), format!("[{row}]")).unwrap();
    let made = scaffold_from(&dir.path().join("a.json"), "person").unwrap();
    let read = |name: &str| fs::read_to_string(made.dir.join(name)).unwrap();
    assert!(read("a.vrl").contains("record.birth_date = cn_date!(unix_ms!(.birthday))"));
    assert!(read("samples/a.first.json").contains("/Date(1496280600000+0800)/"));
    assert!(read("samples/a.first.expected.ndjson").contains("1940-01-05"));
}

/// A MySQL column with some zero dates must still be detected as a date or time.
#[test]
fn zero_dates_are_treated_as_missing() {
    let rows = [("1970-01-01", "2017-07-03 09:00:00"), ("0000-00-00", "0000-00-00 00:00:00")];
    let row = |at: usize| {
        let (born, changed) = rows[at];
        serde_json::json!({ "id": at, "xm": "郭建军", "sfzh": NUMBERS[at], "csrq": born, "cjsj": "2017-07-01 09:00:00", "gxsj": changed })
    };
    let (program, to_do) = live_draft(SQL, "table = 'a'", &["id"], SampleRows::Table(Vec::new(), vec![row(0), row(1)]));
    for line in [
        "{ cn_time!(.gxsj) } else { cn_time!(.cjsj) }",
        "cn_date!(.csrq) } else { record.birth_date = resident_id_birth!(.sfzh) }",
    ] {
        assert!(program.contains(line) && to_do.is_empty(), "{to_do:?}\n{program}");
    }
}

/// `\N` is null, both in the draft and in its samples.
#[test]
fn samples_of_a_database_dump_keep_the_dump_format() {
    let dir = tempfile::tempdir().unwrap();
    let text = "bh\txm\tsfzh\tbz\nR1\t郭建军\t220171197001010053\t\\N\nR2\t何秀兰\t220171197211050029\t甲\\\n乙\n";
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let made = scaffold_from(&dir.path().join("a.txt"), "person").unwrap();
    assert!(made.objects[0].to_do.contains(&DUMP));
    assert!(fs::read_to_string(made.dir.join("adapter.toml")).unwrap().contains("backslash = true\n"));
    let rows = made.objects[0].form.rows(&fs::read(made.dir.join("samples/a.first.csv")).unwrap()).unwrap();
    assert_eq!(rows.iter().map(|row| row["bz"].is_null()).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn samples_of_a_report_keep_the_row_count_trailer() {
    let dir = tempfile::tempdir().unwrap();
    let text = "bh,xm,sfzh\nR1,郭建军,220171197001010053\nR2,何秀兰,220171197211050029\n\n(2 rows affected)\n";
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let made = scaffold_from(&dir.path().join("a.txt"), "person").unwrap();
    assert!(fs::read_to_string(made.dir.join("samples/a.first.csv")).unwrap().ends_with("\n(2 rows)\n"));
}
