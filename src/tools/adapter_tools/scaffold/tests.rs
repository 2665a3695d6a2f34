use std::sync::Arc;

use rust_xlsxwriter::Workbook;

use super::{
    tables::{ANOTHER, DUMP, MYRIADS, ZERO_SEX},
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

fn made_from(from: &FilePath, dataset: &str) -> Result<ScaffoldResult, Vec<Fault>> {
    made_in(from.parent().unwrap(), From::File(from), dataset)
}

fn registry() -> SchemaRegistry {
    let schemas = FilePath::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../schemas"));
    SchemaRegistry::load(schemas, Arc::new(codes::has)).unwrap()
}

fn made_in(dir: &FilePath, from: From<'_>, dataset: &str) -> Result<ScaffoldResult, Vec<Fault>> {
    let wish = ScaffoldRequest { slug: "new", from, name: None, owner: None, dataset: Some(dataset), fixed: None };
    make(dir, &registry(), &wish)
}

/// The program that is made from a text, and what is left to do.
fn draft(text: impl AsRef<[u8]>, dataset: &str) -> Result<(String, Vec<&'static str>), Vec<Fault>> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let mut made = made_from(&dir.path().join("a.txt"), dataset)?;
    Ok((fs::read_to_string(made.dir.join("a.vrl")).unwrap(), made.objects.remove(0).to_do))
}

/// The folder that is made from a workbook of two sheets that have little in common.
fn made() -> (tempfile::TempDir, ScaffoldResult) {
    let dir = tempfile::tempdir().unwrap();
    let mut book = Workbook::new();
    fill(&mut book, "申请", &GRANTS);
    fill(&mut book, "走访", &VISITS);
    let from = dir.path().join("jz20170703.xlsx");
    book.save(&from).unwrap();
    let made = made_from(&from, "person").unwrap();
    (dir, made)
}

/// `to_int` alone refuses `1,200` and cuts off the decimals of a number.
#[test]
fn a_count_is_read_as_a_figure() {
    let row = |no: u32| format!("JG{no},养老院{no},ELDER_HOME,220171001001,10{no},open,2017-07-03 09:00:00\n");
    let rows: String = (0..5).map(row).collect();
    let (program, _) =
        draft(format!("institution_code,name,type,division_code,beds,status,updated\n{rows}"), "institution").unwrap();
    assert!(program.contains("record.beds = to_int!(figure(.beds))"), "{program}");
}

#[test]
fn every_sheet_becomes_an_object() {
    let (_dir, made) = made();
    assert_eq!(made.objects.len(), 2);
    let text = fs::read_to_string(made.dir.join("adapter.toml")).unwrap();
    let document: toml::Table = text.parse().unwrap();
    let objects = document["object"].as_array().unwrap();
    let of = |place: usize, name: &str| objects[place].get(name).map(ToString::to_string);
    // The number of a line is another one as soon as somebody sorts the sheet.
    assert_eq!([of(0, "key"), of(1, "key")], [Some("[\"申请编号\"]".to_owned()), Some("[\"走访编号\"]".to_owned())]);
    assert_eq!([of(0, "sheet"), of(1, "sheet")], [None, Some("2".to_owned())]);
    assert!(of(1, "columns").unwrap().contains("走访时间"), "{text}");
}

#[test]
fn the_time_of_the_last_change_is_preferred() {
    let (_dir, made) = made();
    let program = fs::read_dir(&made.dir).unwrap().map(|entry| entry.unwrap().path());
    let mut programs: Vec<PathBuf> = program.filter(|path| path.extension().is_some_and(|ending| ending == "vrl")).collect();
    programs.sort();
    let text = fs::read_to_string(&programs[0]).unwrap();
    assert!(text.contains("occurred_at = cn_time!(.\"更新时间\")"), "{text}");
}

/// A county that begins a second sheet must not do so in vain.
#[test]
fn a_sheet_that_no_object_reads_is_told() {
    let (dir, made) = made();
    let mut spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let file = dir.path().join("jz20170703.xlsx");
    let told = |spec: &adapter::spec::AdapterSpec| -> Vec<(bool, String)> {
        let drifts = crate::infer::infer(spec, &spec.objects[0], &file).unwrap();
        drifts.into_iter().map(|drift| (drift.is_fault(), drift.what)).filter(|(_, what)| what.starts_with("sheet ")).collect()
    };
    assert!(told(&spec).is_empty());
    spec.objects.truncate(1);
    assert_eq!(told(&spec), [(false, "sheet 2".to_owned())], "it may be a list of codes");
}

/// Only the refusal of the whole workbook was repeated, and no new column was named.
#[test]
fn a_renamed_column_of_a_workbook_is_told_beside_its_new_name() {
    let (dir, made) = made();
    let spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let (mut book, mut rows, file) = (Workbook::new(), GRANTS, dir.path().join("next.xlsx"));
    rows[0][4] = "居住地";
    fill(&mut book, "申请", &rows);
    book.save(&file).unwrap();
    let drifts = crate::infer::infer(&spec, &spec.objects[0], &file).unwrap();
    let told = |what: &str| Vec::from_iter(drifts.iter().filter(|drift| drift.what == what).map(|drift| drift.found.is_some()));
    assert_eq!((told("column 户籍地"), told("column 居住地")), (vec![false], vec![true]), "{drifts:?}");
}

const NUMBERS: [&str; 2] = [GRANTS[1][3], GRANTS[2][3]];

#[test]
fn each_field_gets_the_column_that_means_it() {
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
fn a_key_that_rows_share_is_not_proposed_without_a_word() {
    let [a, b] = NUMBERS;
    let list = |last: &str| format!("乡镇,村,姓名,身份证号\n永春镇,长岭村,郭建军,{a}\n永春镇,长岭村,何秀兰,{b}\n{last}\n");
    let (program, to_do) = draft(list("合计,,,"), "person").unwrap();
    assert!(program.contains("key = resident_id!(") && to_do.is_empty(), "{program}");
    assert!(draft(list(&format!("永春镇,长岭村,郭建军,{a}")), "person").unwrap().1[0].contains("share the key"));
    let (program, _) = draft(format!("业务单号,身份证号\nFF001,{a}\nFF002,{b}\n"), "assistance-payment").unwrap();
    assert!(program.contains("key = strip_whitespace(to_string!(.\"业务单号\"))"), "{program}");
}

/// The next month's payment took the place of this one, and a person that of another of the same age.
#[test]
fn a_key_for_want_of_a_better_is_told() {
    let [a, b] = NUMBERS;
    for (list, dataset) in [
        (format!("姓名,身份证号,发放金额\n郭建军,{a},660.00\n何秀兰,{b},480.00\n"), "assistance-payment"),
        (format!("家庭编号,身份证号,发放金额\nJT01,{a},660.00\nJT02,{b},480.00\n"), "assistance-payment"),
        ("姓名,年龄,村\n郭建军,66,长岭村\n何秀兰,48,长岭村\n".to_owned(), "person"),
        ("乡镇,姓名,金额\n永春镇,郭建军,660.00\n永春镇,何秀兰,480.00\n".to_owned(), "person"),
    ] {
        assert_eq!(draft(&list, dataset).unwrap().1, [key::UNSURE], "{list}");
    }
}

#[test]
fn a_list_of_payments_is_none_of_persons() {
    let registry = registry();
    for (heading, dataset) in [("发放金额", "assistance-payment"), ("FFJE", "assistance-payment"), ("月收入", "person")] {
        let rows = NUMBERS
            .map(|number| serde_json::json!({ "姓名": "郭建军", "身份证号": number, heading: "660.00", "发放银行": "农行" }));
        assert_eq!(propose::dataset(&registry, &columns::of(&rows)).unwrap().dataset.as_str(), dataset, "{heading}");
    }
}

#[test]
fn ten_thousands_of_yuan_are_no_yuan() {
    let (program, to_do) = draft("捐赠编号,金额（万元）\nJZ001,1.50\nJZ002,20.00\n", "donation").unwrap();
    assert!(!program.contains("yuan!(") && to_do == [MYRIADS], "{program}");
}

#[test]
fn fen_are_no_yuan() {
    let (program, _) = draft("业务单号,金额(分)\nFF001,52300\nFF002,52301\n", "assistance-payment").unwrap();
    assert!(program.contains("record.amount = fen!("), "{program}");
}

/// The key was the number of the spouse, and the name that of the head of the household.
#[test]
fn nobody_is_taken_for_the_person_without_a_word() {
    let [a, b] = NUMBERS;
    let list = format!("HZXM,XM,POSFZH,SFZH\n郭建军,欧阳春,{b},{a}\n何秀兰,马志强,{a},{b}\n");
    let (program, to_do) = draft(list, "person").unwrap();
    assert!(program.contains("key = resident_id!(.SFZH)") && to_do.is_empty(), "{program}");
    assert!(!program.contains(".HZXM") && !program.contains(".POSFZH"), "{program}");
    let (_, to_do) = draft(format!("姓名,配偶身份证号\n郭建军,{a}\n何秀兰,{b}\n"), "person").unwrap();
    assert!(to_do.len() == 2 && to_do[0] == ANOTHER && to_do[1].starts_with("the key is"), "{to_do:?}");
}

#[test]
fn a_sex_of_zero_and_one_is_told() {
    let [a, b] = NUMBERS;
    assert_eq!(draft(format!("姓名,身份证号,性别\n郭建军,{a},1\n何秀兰,{b},0\n"), "person").unwrap().1, [ZERO_SEX]);
}

#[test]
fn the_name_of_a_column_stays_a_name() {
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
fn a_row_that_a_dbf_has_deleted_is_a_deletion() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/funeral/samples/hh.170703.dbf");
    let (program, _) = draft(fs::read(sample).unwrap(), "person").unwrap();
    assert!(program.contains("if ._deleted == true { op = \"delete\" }") && program.contains("\"op\": op"), "{program}");
}

/// They were null in every row, and nothing said so.
#[test]
fn the_memos_of_a_table_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/tekun/samples/tk.201708-quirks.zip");
    let made = made_in(dir.path(), From::File(FilePath::new(sample)), "person").unwrap();
    assert_eq!(made.objects[0].form.option("memo"), Some("fpt"));
    assert!(!fs::read_to_string(made.dir.join("samples/tk.first.expected.ndjson")).unwrap().contains("CH-342"));
}

/// The program that is made from what a system shows, and what is left to do.
fn live_draft(source: &str, options: &str, key: &[&str], rows: SampleRows) -> (String, Vec<&'static str>) {
    let key = key.iter().map(ToString::to_string).collect();
    let shown = ObjectSample { name: "a".to_owned(), options: options.parse().unwrap(), key, version: None, rows };
    let sight = SourceSample { source: source.parse().unwrap(), variables: Vec::new(), objects: vec![shown] };
    let dir = tempfile::tempdir().unwrap();
    let mut made = made_in(dir.path(), From::Live(&sight), "person").unwrap();
    (fs::read_to_string(made.dir.join("a.vrl")).unwrap(), made.objects.remove(0).to_do)
}

const SQL: &str = "kind = 'sql'\nurl = 'sqlite://a.db'";

/// A day of application became the watermark, and page 1 the first of pages that count from 0: rows never came, and nothing said so.
#[test]
fn a_guess_that_may_leave_rows_out_is_told() {
    let rows = |time: &str| vec![serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], time: "2017-07-03" })];
    let table = |time: &str| live_draft(SQL, "table = 'a'", &["BH"], SampleRows::Table(Vec::new(), rows(time))).1;
    assert!(table("GXRQ").is_empty() && table("SQRQ").concat().contains("`watermark` is a guess"));
    let pages = |options: &str| {
        let answer = SampleRows::Document(serde_json::to_vec(&rows("GXRQ")).unwrap());
        live_draft("kind = 'http_pull'\nbase = 'http://127.0.0.1'", options, &[], answer).1
    };
    assert!(pages("path = '/a'\npage = 'p'").is_empty() && pages("path = '/a'").concat().contains("`first_page = 0`"));
    assert!(pages("path = '/a'\noffset = 'o'\nfirst_offset = 1").concat().contains("take `first_offset` out"));
    assert!(pages("path = '/a?jssj=2026-02-01'").concat().contains("`path` has a fixed time"));
}

/// A server that takes seconds would have got milliseconds, and told of no change.
#[test]
fn since_is_kept_only_for_a_time_of_change_in_its_form() {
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
        let shown = ObjectSample { name: "a".to_owned(), options, key: Vec::new(), version: None, rows };
        let source = "kind = 'http_pull'\nbase = 'http://127.0.0.1'".parse().unwrap();
        let sight = SourceSample { source, variables: Vec::new(), objects: vec![shown] };
        let dir = tempfile::tempdir().unwrap();
        let object = made_in(dir.path(), From::Live(&sight), "person").unwrap().objects.remove(0);
        assert_eq!((object.form.option("since").is_some(), object.form.option("since_like")), (is_kept, None), "{field} {like}");
        assert!(object.to_do.concat().contains(if is_kept { "`since` is a guess" } else { "every poll reads all pages" }));
    }
}

/// Two rows of a table had the key `A-1-2`, and one person took the place of the other.
#[test]
fn the_parts_of_a_key_stay_apart() {
    let program = |keys: [[&str; 2]; 2]| {
        let rows = keys.map(|[hh, seq]| serde_json::json!({ "hh": hh, "seq": seq, "XM": "郭建军", "SFZH": NUMBERS[0] }));
        live_draft(SQL, "table = 'a'", &["hh", "seq"], SampleRows::Table(Vec::new(), rows.to_vec())).0
    };
    assert!(program([["A-1", "2"], ["A", "1-2"]]).contains("(.hh)) + \"_\" + "));
    assert!(program([["A", "1"], ["A", "2"]]).contains("(.hh)) + \"-\" + "));
}

/// Row 1 of two tables had one key and one reference: two persons took each other's place.
#[test]
fn tables_that_share_their_keys_are_told() {
    for (column, is_told) in [("ID", true), ("SFZH", false)] {
        let table = |(name, number): (&str, &str)| {
            let rows = SampleRows::Table(Vec::new(), vec![serde_json::json!({ "ID": "1", "XM": "郭建军", "SFZH": number })]);
            ObjectSample {
                name: name.to_owned(),
                options: "table = 'a'".parse().unwrap(),
                key: vec![column.to_owned()],
                version: None,
                rows,
            }
        };
        let objects = ["a", "b"].into_iter().zip(NUMBERS).map(table).collect();
        let sight = SourceSample { source: SQL.parse().unwrap(), variables: Vec::new(), objects };
        let dir = tempfile::tempdir().unwrap();
        let made = made_in(dir.path(), From::Live(&sight), "person").unwrap();
        assert!(made.objects.iter().all(|object| object.to_do.contains(&super::key::TWICE) == is_told), "{column}");
    }
}

/// It was copied into `person_ref` for its name, and the schema refused every row.
#[test]
fn a_column_person_id_is_no_reference() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("PersonId,姓名,身份证号\n1,郭建军,{a}\n2,何秀兰,{b}\n"), "person").unwrap();
    assert!(program.contains("record.person_ref = \"new:\" + key"), "{program}");
}

/// A refusal with status 200 became a draft with the columns `code` and `msg`.
#[test]
fn an_answer_without_rows_gives_no_draft() {
    let refusal = |answer: &str| {
        let rows = SampleRows::Document(answer.as_bytes().to_vec());
        let shown = ObjectSample { name: "a".to_owned(), options: toml::Table::new(), key: Vec::new(), version: None, rows };
        live_source::found(&shown).err().map(|faults| faults[0].message.clone())
    };
    for (answer, cause) in [
        (r#"{"code":401,"msg":"hush has run out"}"#, "no list of rows and the code 401"),
        (r#"{"errors":[{"message":"who?"}]}"#, "no list of rows"),
        (r#"{"data":{"total":0,"list":[]}}"#, "an empty list"),
        ("[]", "an empty list"),
    ] {
        assert_eq!(refusal(answer), Some(format!("the interface answers with {cause}")));
    }
    let record = format!(r#"{{"code":"R1","XM":"郭建军","SFZH":"{}","tags":[]}}"#, NUMBERS[0]);
    assert_eq!((refusal(&record), refusal(r#"{"code":0,"list":[{"a":1}]}"#)), (None, None));
    assert!(draft(&record, "person").is_ok(), "a file may have one record");
}

/// Only the number of a card, with its check digit, was hashed; `lint` knows no account that the record lacks.
#[test]
fn an_account_is_in_no_key() {
    for (heading, is_hashed) in [("银行账号", true), ("ACCOUNT_NO", true), ("申请编号", false)] {
        let text = format!("{heading},姓名,性别\n0710123401000123,王芳,女\n0710123401000124,李建国,男\n");
        let (program, _) = draft(text, "person").unwrap();
        let key = program.lines().find(|line| line.starts_with("key = ")).unwrap();
        assert_eq!((key.contains(heading), key.contains("hmac")), (true, is_hashed), "{key}");
    }
}

/// They stood in the samples, in `adapter.toml` and in the list of columns.
#[test]
fn keys_that_are_data_are_not_kept() {
    for keys in
        [["郭小军", "郭小军"], ["guoxiaojun", "hexiulan"], ["tel_13843112345", "tel_13843112345"], ["13843112345", "other"]]
    {
        let row = |at: usize| {
            let (key, usual) = (keys[at], serde_json::json!({ "金额": "1.50", "_widget_1432728651402": "a" }));
            serde_json::json!({ "BH": format!("R{at}"), "SFZH": NUMBERS[at], "list": [{ "by": { key: { "n": 1 } } }], "usual": usual })
        };
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("a.json"), serde_json::json!([row(0), row(1)]).to_string()).unwrap();
        let made = made_from(&dir.path().join("a.json"), "person").unwrap();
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

/// The whole file was refused.
#[test]
fn a_field_may_be_named_by_a_time_or_a_drawn_id() {
    let row = serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], "field_20170703093000123": "a", "f1541815603606036480": "b" });
    assert!(draft(format!("[{row}]"), "person").is_ok());
    assert!(data_keys::has_number(&format!("id_{}", NUMBERS[0])));
}

/// 金 and 方 are surnames: the field was null in the samples.
#[test]
fn words_that_begin_like_names_are_kept() {
    let mut row = serde_json::json!({ "pay": { "金额": "1.50", "方式": "现金" } });
    assert!(!data_keys::empty(vec![&mut row]));
}

/// No key was in most of the items, and all were null in the samples.
#[test]
fn a_list_may_have_items_of_several_kinds() {
    let mut rows = [0, 1, 2].map(|at| serde_json::json!({ "reach": [{ "phone": at }, { "email": at }] }));
    assert!(!data_keys::empty(rows.iter_mut().collect()));
}

/// They stood in the draft, and `infer` printed them.
#[test]
fn names_beside_fields_and_on_the_way_to_the_rows_are_not_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (file, names) = (dir.path().join("a.json"), ["郭小军(子)", "欧阳兰"]);
    let row = |at: usize| {
        let name = names[at];
        serde_json::json!({ "BH": format!("R{at}"), "SFZH": NUMBERS[at], "任职": "无", name: 1, "kin": { "n": 1, name: { "age": 3 } } })
    };
    let rows = serde_json::json!([row(0), row(1)]);
    fs::write(&file, rows.to_string()).unwrap();
    let made = made_from(&file, "person").unwrap();
    let kept: Vec<String> = made.objects[0].columns.iter().map(|column| column.path.to_string()).collect();
    assert!(kept.len() == 4 && kept.iter().any(|name| name == "任职"), "{kept:?}");
    assert_eq!(made.objects[0].to_do, [data_keys::EMPTIED]);
    fs::write(&file, serde_json::json!({ "郭建军": rows }).to_string()).unwrap();
    let spec = adapter::spec::AdapterSpec::load(&made.dir).unwrap();
    let told = format!("{:?}", crate::infer::infer(&spec, &spec.objects[0], &file).unwrap());
    assert!(told.contains("items") && told.contains("column kin.***") && !told.contains(['郭', '欧']), "{told}");
    assert_eq!(draft(fs::read(&file).unwrap(), "person").unwrap_err()[0].code, LEAK);
    let xml = "<a><r><BH>R1</BH><郭小军>1</郭小军></r><r><BH>R2</BH></r></a>";
    assert_eq!(draft(xml, "person").unwrap().1, [data_keys::EMPTIED]);
    let mut spelled = ["guo", "he", "ma", "li", "wu"].map(|name| serde_json::json!({ "n": 1, name: 2 }));
    assert!(data_keys::strip(spelled.iter_mut().collect()) && spelled[0] == serde_json::json!({ "n": 1 }));
}

/// The birthday was not mapped, and the sample had another form of time than the source.
#[test]
fn times_of_programs_keep_their_form() {
    let dir = tempfile::tempdir().unwrap();
    let row = serde_json::json!({ "BH": "R1", "XM": "郭建军", "SFZH": NUMBERS[0], "birthday": -28_800_000, "gxsj": "/Date(1490000000000+0800)/" });
    fs::write(dir.path().join("a.json"), format!("[{row}]")).unwrap();
    let made = made_from(&dir.path().join("a.json"), "person").unwrap();
    let read = |name: &str| fs::read_to_string(made.dir.join(name)).unwrap();
    assert!(read("a.vrl").contains("record.birth_date = cn_date!(unix_ms!(.birthday))"));
    assert!(read("samples/a.first.json").contains("/Date(1496280600000+0800)/"));
    assert!(read("samples/a.first.expected.ndjson").contains("1940-01-05"));
}

/// A column of MySQL with some was a text or a key: the birthday was not mapped, and no change of a row was ever read.
#[test]
fn zero_dates_are_no_dates() {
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

/// `\N` was a value, in the draft and in its samples.
#[test]
fn the_samples_of_a_dump_are_dumps() {
    let dir = tempfile::tempdir().unwrap();
    let text = "bh\txm\tsfzh\tbz\nR1\t郭建军\t220171197001010053\t\\N\nR2\t何秀兰\t220171197211050029\t甲\\\n乙\n";
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let made = made_from(&dir.path().join("a.txt"), "person").unwrap();
    assert!(made.objects[0].to_do.contains(&DUMP));
    assert!(fs::read_to_string(made.dir.join("adapter.toml")).unwrap().contains("backslash = true\n"));
    let rows = made.objects[0].form.rows(&fs::read(made.dir.join("samples/a.first.csv")).unwrap()).unwrap();
    assert_eq!(rows.iter().map(|row| row["bz"].is_null()).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn the_samples_of_a_report_have_their_count() {
    let dir = tempfile::tempdir().unwrap();
    let text = "bh,xm,sfzh\nR1,郭建军,220171197001010053\nR2,何秀兰,220171197211050029\n\n(2 rows affected)\n";
    fs::write(dir.path().join("a.txt"), text).unwrap();
    let made = made_from(&dir.path().join("a.txt"), "person").unwrap();
    assert!(fs::read_to_string(made.dir.join("samples/a.first.csv")).unwrap().ends_with("\n(2 rows)\n"));
}
