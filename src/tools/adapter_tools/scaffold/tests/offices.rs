//! Tests with lists in the formats that offices use, for which a draft could run and still be wrong.

use super::*;
use crate::scaffold::tables::{DELETION_MARK, HIDDEN, MERGED, RIVAL, UNDATED, UNNAMED, WHOLE_AMOUNTS};

#[test]
fn the_unit_of_amounts_is_found_in_or_above_the_header() {
    let rows = "FF001,1.50,无\nFF002,20.00,捐款5万元\n";
    for (head, is_yuan) in [
        ("单位：万元,,\n业务单号,金额,备注", false),
        ("业务单号,\"金额（万\n元）\",备注", false),
        ("单位：元,,\n业务单号,金额,备注", true),
        ("业务单号,金额,资产（万元）", true),
    ] {
        let (program, to_do) = draft(format!("{head}\n{rows}"), "assistance-payment").unwrap();
        assert_eq!(program.contains("record.amount = yuan!("), is_yuan, "{head}\n{program}");
        assert!(is_yuan || to_do.contains(&MYRIADS), "{head}");
    }
    let mut book = Workbook::new();
    fill(&mut book, "发放", &[["单位：万元", ""], ["业务编号", "金额"], ["FF001", "1.50"], ["FF002", "20.00"]]);
    assert!(sniff::sniff(&book.save_to_buffer().unwrap(), None).unwrap().in_myriads);
}

#[test]
fn picks_the_right_one_of_two_persons_or_warns() {
    let [a, b] = NUMBERS;
    let rows = format!("郭建军,{a},何秀兰,{b}\n马志强,{b},林国栋,{a}\n");
    for (head, name, number, is_reported) in [
        ("协理员,协理员身份证号,姓 名,身份 证号", "姓 名", "身份 证号", false),
        ("家属姓名,家属身份证号,逝者姓名,逝者身份证号", "逝者姓名", "逝者身份证号", false),
        ("男方姓名,男方身份证号,女方姓名,女方身份证号", "男方姓名", "男方身份证号", true),
    ] {
        let (program, to_do) = draft(format!("{head}\n{rows}"), "person").unwrap();
        for line in [
            format!("record.name = nfkc(.\"{name}\")"),
            format!("record.id_number = resident_id!(.\"{number}\")"),
            format!("key = resident_id!(.\"{number}\")"),
        ] {
            assert!(program.contains(&line), "{line}\n{program}");
        }
        assert_eq!((to_do.contains(&RIVAL), program.contains("身份证号` fits as well")), (is_reported, is_reported), "{program}");
    }
}

#[test]
fn a_person_gets_no_data_of_a_spouse_or_an_employer() {
    let [a, b] = NUMBERS;
    let rows = format!("郭建军,{a},1980-07-22,满族,人民大街1号\n何秀兰,{b},1981-07-22,汉族,人民大街2号\n");
    let (program, _) = draft(format!("姓名,身份证号,配偶出生日期,配偶民族,工作单位地址\n{rows}"), "person").unwrap();
    assert!(program.contains("resident_id_birth!(") && !program.contains("配偶") && !program.contains("单位"), "{program}");
    let (program, _) = draft(format!("户主姓名,户主身份证号,户主出生日期,户主民族,住址\n{rows}"), "person").unwrap();
    assert!(program.contains("code!(\"ethnicity\", .\"户主民族\")"), "{program}");
}

#[test]
fn picks_the_paid_one_of_two_amounts_or_warns() {
    for (head, amount, is_reported) in [("应发金额,实发金额", "实发金额", false), ("扣款金额,合计", "扣款金额", true)]
    {
        let list = format!("业务单号,{head}\nFF001,600.00,550.00\nFF002,600.00,540.00\n");
        let (program, to_do) = draft(list, "assistance-payment").unwrap();
        assert!(program.contains(&format!("record.amount = yuan!(.\"{amount}\")")), "{program}");
        assert_eq!(to_do.contains(&RIVAL), is_reported, "{head}");
    }
}

/// The key is also the reference, so the first person of the next file, or a spouse, would be taken for the same person.
#[test]
fn a_row_number_or_household_number_is_not_a_person_key() {
    let [a, b] = NUMBERS;
    for (heading, [one, two], key) in
        [("编号", ["1", "2"], "身份证号"), ("家庭编号", ["JT01", "JT02"], "身份证号"), ("编号", ["17", "4"], "编号")]
    {
        let (program, _) = draft(format!("{heading},姓名,身份证号\n{one},郭建军,{a}\n{two},何秀兰,{b}\n"), "person").unwrap();
        assert!(program.lines().any(|line| line.starts_with("key = ") && line.contains(key)), "{program}");
    }
    assert_eq!(draft("编号,姓名\n1,郭建军\n2,何秀兰\n", "person").unwrap().1, [key::GUESSED_KEY]);
}

/// Events mask such a key, so the reference must not reveal the ID number either.
#[test]
fn a_key_that_contains_an_id_number_is_hashed_in_the_reference() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("档案编号,姓名,身份证号\nDB{a},郭建军,{a}\nDB{b},何秀兰,{b}\n"), "person").unwrap();
    assert!(program.contains("record.person_ref = \"new:\" + slice!(hmac(key), 0, 16)"), "{program}");
}

/// Otherwise the expected output would not show whose name and number the script uses.
#[test]
fn two_persons_of_a_row_differ_in_the_samples() {
    let [a, b] = NUMBERS;
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.txt"), format!("姓名,身份证号,监护人姓名,监护人身份证号\n郭建军,{a},何秀兰,{b}\n")).unwrap();
    let made = scaffold_from(&dir.path().join("a.txt"), "person").unwrap();
    let row = made.objects[0].form.rows(&fs::read(made.dir.join("samples/a.first.csv")).unwrap()).unwrap().remove(0);
    assert!(row["姓名"] != row["监护人姓名"] && row["身份证号"] != row["监护人身份证号"], "{row}");
}

/// The household head must not get the spouse's ethnicity.
#[test]
fn a_group_caption_determines_whose_column_it_is() {
    let [a, b] = NUMBERS;
    let dir = tempfile::tempdir().unwrap();
    let mut book = Workbook::new();
    let rows = [
        ["名册", "", "", "", "", "", ""],
        ["序号", "户主", "", "配偶", "", "", "家庭住址"],
        ["", "姓名", "身份证号", "姓名", "身份证号", "民族", ""],
        ["1", "郭建军", a, "何秀兰", b, "满族", "人民大街1号"],
        ["2", "马志强", b, "林秀英", a, "汉族", "人民大街2号"],
    ];
    fill(&mut book, "名册", &rows);
    book.save(dir.path().join("a.xlsx")).unwrap();
    let made = scaffold_from(&dir.path().join("a.xlsx"), "person").unwrap();
    assert_eq!(made.objects[0].unmapped, ["配偶/姓名", "配偶/身份证号", "民族"]);
    assert!(fs::read_to_string(made.dir.join("adapter.toml")).unwrap().contains("\n\"序号\" = \"counts the rows"));
}

#[test]
fn a_row_number_fills_only_a_field_of_the_same_name() {
    for (heading, is_mapped) in [("序号", false), ("batch_no", true)] {
        let list = format!("{heading},姓名,金额\n1,郭建军,500.00\n2,何秀兰,600.00\n");
        let (program, _) = draft(list, "assistance-payment").unwrap();
        assert_eq!(program.contains("_no = "), is_mapped, "{program}");
    }
}

#[test]
fn a_payment_key_maps_to_payment_no_unless_named_as_a_batch() {
    for (heading, field, other) in [("流水号", "payment_no", "batch_no"), ("批次号", "batch_no", "payment_no")] {
        let list = format!("{heading},姓名,金额\nFF001,郭建军,500.00\nFF002,何秀兰,600.00\n");
        let (program, _) = draft(list, "assistance-payment").unwrap();
        assert!(program.contains(&format!("record.{field} = ")) && !program.contains(&format!("record.{other} = ")), "{program}");
    }
}

/// Otherwise deleted persons would be delivered as current, and 523 yuan as 52,300.
#[test]
fn warns_about_deletion_marks_and_amounts_that_may_be_fen() {
    for (head, row, expected) in [
        ("amount,note", "52300,0", Some(WHOLE_AMOUNTS)),
        ("amount,del_flag", "523.00,0", Some(DELETION_MARK)),
        ("amount_fen,note", "52300,0", None),
        ("金额,备注", "523,0", None),
    ] {
        let (_, to_do) = draft(format!("payment_no,{head}\nFF001,{row}\nFF002,{row}\n"), "assistance-payment").unwrap();
        assert_eq!(to_do.into_iter().find(|text| [WHOLE_AMOUNTS, DELETION_MARK].contains(text)), expected, "{head}");
    }
}

/// With the creation time alone, all versions of a row would have the same time.
#[test]
fn the_update_time_is_used_even_if_some_rows_lack_it() {
    let [a, b] = NUMBERS;
    let list =
        format!("XM,SFZH,CJSJ,GXSJ\n郭建军,{a},2017-01-05 09:00:00,2017-06-01 10:00:00\n何秀兰,{b},2017-01-06 09:00:00,\n");
    let (program, _) = draft(list, "person").unwrap();
    assert!(program.contains("{ cn_time!(.GXSJ) } else { cn_time!(.CJSJ) }"), "{program}");
}

#[test]
fn a_month_column_is_mapped_by_its_heading() {
    for (head, months, dataset, line) in [
        ("申请年月,发放月份", "201701,2017年7月", "assistance-payment", "period = yyyymm!(.\"发放月份\")"),
        ("发放月份,所属月份", "2017.07,2017.06", "assistance-payment", "period = yyyymm!(.\"所属月份\")"),
        ("CSNY,FFNY", "198003,2017-07-01", "assistance-payment", "period = yyyymm!(.FFNY)"),
        ("停发月份,起领月份", "201712,201701", "welfare-entitlement", "from_month = yyyymm!(.\"起领月份\")"),
    ] {
        let list = format!("业务单号,金额,{head}\nFF001,500.00,{months}\nFF002,600.00,{months}\n");
        let (program, _) = draft(list, dataset).unwrap();
        assert!(program.contains(line), "{program}");
    }
}

/// Column order breaks ties between columns. Saved as CSV, such a list has unnamed columns, which are not read.
#[test]
fn a_two_line_header_keeps_its_order_or_is_reported() {
    let [a, b] = NUMBERS;
    let rows = [
        ["序号", "人员信息", "", "发放月份"],
        ["", "姓 名", "身份证号", ""],
        ["1", "郭建军", a, "2017.07"],
        ["2", "马志强", b, "2017.07"],
    ];
    let dir = tempfile::tempdir().unwrap();
    let mut book = Workbook::new();
    fill(&mut book, "名册", &rows);
    book.save(dir.path().join("a.xlsx")).unwrap();
    let object = scaffold_from(&dir.path().join("a.xlsx"), "person").unwrap().objects.remove(0);
    assert_eq!(object.columns[1].path.to_string(), "姓名");
    assert_eq!(object.form.options["dates"][0].as_str(), Some("发放月份"));
    assert!(draft(rows.map(|row| row.join(",")).join("\n"), "person").unwrap().1.contains(&UNNAMED));
}

fn scaffold_workbook(book: &mut Workbook, dataset: &str) -> (tempfile::TempDir, Result<ScaffoldResult, Vec<Fault>>) {
    let dir = tempfile::tempdir().unwrap();
    book.save(dir.path().join("a.xlsx")).unwrap();
    let made = scaffold_from(&dir.path().join("a.xlsx"), dataset);
    (dir, made)
}

/// Each household member would get the household's full amount.
#[test]
fn warns_about_an_amount_in_a_merged_cell() {
    for (column, text, is_reported) in [(3, "900.00", true), (1, "临河村", false)] {
        let mut book = Workbook::new();
        let rows = [
            ["业务单号", "村", "姓名", "发放金额"],
            ["FF001", "临河村", "郭建军", "900.00"],
            ["FF002", "临河村", "何秀兰", "900.00"],
        ];
        fill(&mut book, "发放", &rows);
        book.worksheet_from_index(0).unwrap().merge_range(1, column, 2, column, text, &rust_xlsxwriter::Format::new()).unwrap();
        let to_do = scaffold_workbook(&mut book, "assistance-payment").1.unwrap().objects.remove(0).to_do;
        assert_eq!(to_do.contains(&MERGED), is_reported, "{text}");
    }
}

/// A hidden sheet may be last month's copy, and a second list may overwrite the first.
#[test]
fn warns_about_hidden_sheets_and_sheets_with_colliding_keys() {
    for (head, is_hidden, expected) in
        [("姓名", true, vec![HIDDEN]), ("人员姓名", false, vec![key::SHARED_DATASET]), ("姓名", false, vec![])]
    {
        let mut book = Workbook::new();
        fill(&mut book, "城市", &[["人员编号", "姓名"], ["A001", "郭建军"], ["A002", "何秀兰"]]);
        fill(&mut book, "农村", &[["人员编号", head], ["A003", "马志强"], ["A004", "林秀英"]]);
        book.worksheet_from_index(1).unwrap().set_hidden(is_hidden);
        assert_eq!(scaffold_workbook(&mut book, "person").1.unwrap().objects[0].to_do, expected, "{head}");
    }
}

/// Their names must not become columns in files that are committed.
#[test]
fn names_of_signers_and_per_person_columns_stay_out_of_the_draft() {
    let [a, b] = NUMBERS;
    let mut book = Workbook::new();
    let rows = [
        ["填报单位", "民政局", "", "审核人", "罗文静"],
        ["序号", "姓名", "身份证号", "", ""],
        ["1", "郭建军", a, "", ""],
        ["2", "何秀兰", b, "", ""],
    ];
    fill(&mut book, "名册", &rows);
    let (_dir, made) = scaffold_workbook(&mut book, "person");
    let made = made.unwrap();
    for file in ["adapter.toml", "README.md", "a.vrl"] {
        assert!(!fs::read_to_string(made.dir.join(file)).unwrap().contains("罗文静"), "{file}");
    }
    let mut book = Workbook::new();
    fill(&mut book, "名册", &[["项目", "郭建军", "何秀兰", "马志强"], ["编号", "A1", "A2", "A3"], ["金额", "1", "2", "3"]]);
    assert_eq!(scaffold_workbook(&mut book, "person").1.err().unwrap()[0].code, sniff::UNKNOWN_FORM);
}

/// Names of goods and illnesses may begin with a surname.
#[test]
fn columns_that_only_look_like_persons_stay() {
    let mut book = Workbook::new();
    let head = ["姓名", "白面", "毛毯", "毛巾", "高血压"];
    fill(&mut book, "名册", &[head, ["郭建军", "1", "2", "1", ""], ["何秀兰", "2", "1", "1", ""]]);
    assert_eq!(scaffold_workbook(&mut book, "person").1.unwrap().objects[0].form.header, head);
}

/// If one cell is empty, pandas writes `1001.0`, which must give the same key as `1001`.
#[test]
fn a_numeric_key_ignores_a_trailing_decimal_zero() {
    for (keys, is_cut) in [(["1001", "1007"], true), (["1001.0", "1007.0"], true), (["A1.0", "A7.0"], false)] {
        let (program, _) = draft(format!("人员编号,姓名\n{},郭建军\n{},何秀兰\n", keys[0], keys[1]), "person").unwrap();
        assert_eq!(
            program.contains(r#"key = replace(strip_whitespace(to_string!(."人员编号")), r'\.0$', "")"#),
            is_cut,
            "{program}"
        );
    }
}

/// pandas writes a household size of four as `4.0`.
#[test]
fn a_count_with_a_decimal_point_is_not_an_amount() {
    for (heading, is_amount) in [("家庭人口", false), ("补贴标准", true)] {
        let (program, _) = draft(format!("姓名,{heading}\n郭建军,4.0\n何秀兰,2.0\n"), "assistance-payment").unwrap();
        assert_eq!(program.contains("record.amount = "), is_amount, "{program}");
    }
}

#[test]
fn an_empty_sex_or_birth_date_is_derived_from_the_id_number() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("XM,SFZH,XB,CSRQ\n郭建军,{a},男,1970-01-01\n何秀兰,{b},女,1972-11-05\n"), "person").unwrap();
    for line in [
        ".XB) } else { record.sex = resident_id_sex!(.SFZH) }",
        "cn_date!(.CSRQ) } else { record.birth_date = resident_id_birth!(.SFZH) }",
    ] {
        assert!(program.contains(line), "{program}");
    }
}

/// The draft rejects such rows, so it must have a to-do note.
#[test]
fn warns_about_persons_without_a_timestamp() {
    let [a, b] = NUMBERS;
    for (rest, is_reported) in [("\n", true), ("2017-06-02\n合计,,\n", false)] {
        let (_, to_do) = draft(format!("姓名,身份证号,审批日期\n郭建军,{a},2017-06-01\n何秀兰,{b},{rest}"), "person").unwrap();
        assert_eq!(to_do.contains(&UNDATED), is_reported, "{to_do:?}");
    }
}
