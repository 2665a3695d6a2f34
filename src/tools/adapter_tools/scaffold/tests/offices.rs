//! Lists as offices write them, of which a draft ran and was wrong without a word.

use super::*;
use crate::scaffold::tables::{GONE, HIDDEN, MERGED, RIVAL, UNDATED, UNNAMED, WHOLE};

#[test]
fn a_unit_is_found_wherever_it_stands() {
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

/// The clerk, or whoever stood first in the row, became the person, and the comment said `certain`.
#[test]
fn of_two_persons_in_a_row_the_right_one_is_taken_or_the_choice_is_told() {
    let [a, b] = NUMBERS;
    let rows = format!("郭建军,{a},何秀兰,{b}\n马志强,{b},林国栋,{a}\n");
    for (head, name, number, is_told) in [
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
        assert_eq!((to_do.contains(&RIVAL), program.contains("身份证号` fits as well")), (is_told, is_told), "{program}");
    }
}

#[test]
fn a_person_gets_nothing_of_a_spouse_or_an_employer() {
    let [a, b] = NUMBERS;
    let rows = format!("郭建军,{a},1980-07-22,满族,人民大街1号\n何秀兰,{b},1981-07-22,汉族,人民大街2号\n");
    let (program, _) = draft(format!("姓名,身份证号,配偶出生日期,配偶民族,工作单位地址\n{rows}"), "person").unwrap();
    assert!(program.contains("resident_id_birth!(") && !program.contains("配偶") && !program.contains("单位"), "{program}");
    let (program, _) = draft(format!("户主姓名,户主身份证号,户主出生日期,户主民族,住址\n{rows}"), "person").unwrap();
    assert!(program.contains("code!(\"ethnicity\", .\"户主民族\")"), "{program}");
}

#[test]
fn of_two_amounts_the_one_paid_is_taken_or_the_choice_is_told() {
    for (head, amount, is_told) in [("应发金额,实发金额", "实发金额", false), ("扣款金额,合计", "扣款金额", true)]
    {
        let list = format!("业务单号,{head}\nFF001,600.00,550.00\nFF002,600.00,540.00\n");
        let (program, to_do) = draft(list, "assistance-payment").unwrap();
        assert!(program.contains(&format!("record.amount = yuan!(.\"{amount}\")")), "{program}");
        assert_eq!(to_do.contains(&RIVAL), is_told, "{head}");
    }
}

/// The key is the reference too: the first person of the next file, or the wife, was taken for this one.
#[test]
fn a_count_of_lines_or_a_household_is_no_key_of_a_person() {
    let [a, b] = NUMBERS;
    for (heading, [one, two], key) in
        [("编号", ["1", "2"], "身份证号"), ("家庭编号", ["JT01", "JT02"], "身份证号"), ("编号", ["17", "4"], "编号")]
    {
        let (program, _) = draft(format!("{heading},姓名,身份证号\n{one},郭建军,{a}\n{two},何秀兰,{b}\n"), "person").unwrap();
        assert!(program.lines().any(|line| line.starts_with("key = ") && line.contains(key)), "{program}");
    }
    assert_eq!(draft("编号,姓名\n1,郭建军\n2,何秀兰\n", "person").unwrap().1, [key::UNSURE]);
}

/// Events hid the key, and the reference beside it showed the number.
#[test]
fn a_number_within_a_key_is_in_no_reference() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("档案编号,姓名,身份证号\nDB{a},郭建军,{a}\nDB{b},何秀兰,{b}\n"), "person").unwrap();
    assert!(program.contains("record.person_ref = \"new:\" + slice!(hmac(key), 0, 16)"), "{program}");
}

/// The expected lines did not show whose name and number a program had taken.
#[test]
fn two_persons_of_a_row_differ_in_the_samples() {
    let [a, b] = NUMBERS;
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.txt"), format!("姓名,身份证号,监护人姓名,监护人身份证号\n郭建军,{a},何秀兰,{b}\n")).unwrap();
    let made = made_from(&dir.path().join("a.txt"), "person").unwrap();
    let row = made.objects[0].form.rows(&fs::read(made.dir.join("samples/a.first.csv")).unwrap()).unwrap().remove(0);
    assert!(row["姓名"] != row["监护人姓名"] && row["身份证号"] != row["监护人身份证号"], "{row}");
}

/// The head of a household got the ethnicity of the spouse, and the comment said `certain`.
#[test]
fn a_caption_tells_whose_column_it_is() {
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
    let made = made_from(&dir.path().join("a.xlsx"), "person").unwrap();
    assert_eq!(made.objects[0].left, ["配偶/姓名", "配偶/身份证号", "民族"]);
    assert!(fs::read_to_string(made.dir.join("adapter.toml")).unwrap().contains("\n\"序号\" = \"counts the rows"));
}

/// It became the number of the batch, or of whatever else the dataset demands one.
#[test]
fn a_count_of_lines_fills_no_field_unless_it_has_its_name() {
    for (heading, is_mapped) in [("序号", false), ("batch_no", true)] {
        let list = format!("{heading},姓名,金额\n1,郭建军,500.00\n2,何秀兰,600.00\n");
        let (program, _) = draft(list, "assistance-payment").unwrap();
        assert_eq!(program.contains("_no = "), is_mapped, "{program}");
    }
}

/// It became the number of the batch, which refused every row, while the draft said that no column fits `payment_no`.
#[test]
fn the_key_of_a_payment_is_its_number() {
    for (heading, field, other) in [("流水号", "payment_no", "batch_no"), ("批次号", "batch_no", "payment_no")] {
        let list = format!("{heading},姓名,金额\nFF001,郭建军,500.00\nFF002,何秀兰,600.00\n");
        let (program, _) = draft(list, "assistance-payment").unwrap();
        assert!(program.contains(&format!("record.{field} = ")) && !program.contains(&format!("record.{other} = ")), "{program}");
    }
}

/// Deleted persons were delivered as current ones, and 523 yuan as 52,300.
#[test]
fn a_mark_of_deletion_and_amounts_that_may_be_fen_are_told() {
    for (head, row, told) in [
        ("amount,note", "52300,0", Some(WHOLE)),
        ("amount,del_flag", "523.00,0", Some(GONE)),
        ("amount_fen,note", "52300,0", None),
        ("金额,备注", "523,0", None),
    ] {
        let (_, to_do) = draft(format!("payment_no,{head}\nFF001,{row}\nFF002,{row}\n"), "assistance-payment").unwrap();
        assert_eq!(to_do.into_iter().find(|text| [WHOLE, GONE].contains(text)), told, "{head}");
    }
}

/// Every change of a row had the time at which the row was made.
#[test]
fn a_time_of_change_counts_though_some_rows_have_none() {
    let [a, b] = NUMBERS;
    let list =
        format!("XM,SFZH,CJSJ,GXSJ\n郭建军,{a},2017-01-05 09:00:00,2017-06-01 10:00:00\n何秀兰,{b},2017-01-06 09:00:00,\n");
    let (program, _) = draft(list, "person").unwrap();
    assert!(program.contains("{ cn_time!(.GXSJ) } else { cn_time!(.CJSJ) }"), "{program}");
}

/// 发放月份 was left over, while the draft said that no column fits `period`.
#[test]
fn a_month_goes_to_the_field_that_its_heading_means() {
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

/// `姓 名` came last, where of two columns the first is taken. Saved as a CSV, the list lost its numbers without a word.
#[test]
fn a_header_of_two_lines_keeps_its_order_or_is_told() {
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
    let object = made_from(&dir.path().join("a.xlsx"), "person").unwrap().objects.remove(0);
    assert_eq!(object.columns[1].path.to_string(), "姓名");
    assert_eq!(object.form.options["dates"][0].as_str(), Some("发放月份"));
    assert!(draft(rows.map(|row| row.join(",")).join("\n"), "person").unwrap().1.contains(&UNNAMED));
}

fn made_of(book: &mut Workbook, dataset: &str) -> (tempfile::TempDir, Result<ScaffoldResult, Vec<Fault>>) {
    let dir = tempfile::tempdir().unwrap();
    book.save(dir.path().join("a.xlsx")).unwrap();
    let made = made_from(&dir.path().join("a.xlsx"), dataset);
    (dir, made)
}

/// Each member of a household was paid the whole of its amount.
#[test]
fn an_amount_in_a_merged_cell_is_told() {
    for (column, text, is_told) in [(3, "900.00", true), (1, "临河村", false)] {
        let mut book = Workbook::new();
        let rows = [
            ["业务单号", "村", "姓名", "发放金额"],
            ["FF001", "临河村", "郭建军", "900.00"],
            ["FF002", "临河村", "何秀兰", "900.00"],
        ];
        fill(&mut book, "发放", &rows);
        book.worksheet_from_index(0).unwrap().merge_range(1, column, 2, column, text, &rust_xlsxwriter::Format::new()).unwrap();
        let to_do = made_of(&mut book, "assistance-payment").1.unwrap().objects.remove(0).to_do;
        assert_eq!(to_do.contains(&MERGED), is_told, "{text}");
    }
}

/// Last month's copy was delivered, and the second list wrote over the first.
#[test]
fn a_hidden_sheet_and_sheets_that_share_their_keys_are_told() {
    for (head, is_hidden, told) in [("姓名", true, vec![HIDDEN]), ("人员姓名", false, vec![key::TWICE]), ("姓名", false, vec![])]
    {
        let mut book = Workbook::new();
        fill(&mut book, "城市", &[["人员编号", "姓名"], ["A001", "郭建军"], ["A002", "何秀兰"]]);
        fill(&mut book, "农村", &[["人员编号", head], ["A003", "马志强"], ["A004", "林秀英"]]);
        book.worksheet_from_index(1).unwrap().set_hidden(is_hidden);
        assert_eq!(made_of(&mut book, "person").1.unwrap().objects[0].to_do, told, "{head}");
    }
}

/// Their names became columns, in files that are meant to be committed.
#[test]
fn who_signs_above_a_table_or_heads_a_column_is_in_no_draft() {
    let [a, b] = NUMBERS;
    let mut book = Workbook::new();
    let rows = [
        ["填报单位", "民政局", "", "审核人", "罗文静"],
        ["序号", "姓名", "身份证号", "", ""],
        ["1", "郭建军", a, "", ""],
        ["2", "何秀兰", b, "", ""],
    ];
    fill(&mut book, "名册", &rows);
    let (_dir, made) = made_of(&mut book, "person");
    let made = made.unwrap();
    for file in ["adapter.toml", "README.md", "a.vrl"] {
        assert!(!fs::read_to_string(made.dir.join(file)).unwrap().contains("罗文静"), "{file}");
    }
    let mut book = Workbook::new();
    fill(&mut book, "名册", &[["项目", "郭建军", "何秀兰", "马志强"], ["编号", "A1", "A2", "A3"], ["金额", "1", "2", "3"]]);
    assert_eq!(made_of(&mut book, "person").1.err().unwrap()[0].code, sniff::UNKNOWN_FORM);
}

/// Goods and illnesses begin with surnames.
#[test]
fn columns_that_only_look_like_persons_stay() {
    let mut book = Workbook::new();
    let head = ["姓名", "白面", "毛毯", "毛巾", "高血压"];
    fill(&mut book, "名册", &[head, ["郭建军", "1", "2", "1", ""], ["何秀兰", "2", "1", "1", ""]]);
    assert_eq!(made_of(&mut book, "person").1.unwrap().objects[0].form.header, head);
}

/// With one cell empty pandas writes `1001.0`, and every row was a second record.
#[test]
fn a_key_of_digits_is_the_same_with_a_decimal_point() {
    for (keys, is_cut) in [(["1001", "1007"], true), (["1001.0", "1007.0"], true), (["A1.0", "A7.0"], false)] {
        let (program, _) = draft(format!("人员编号,姓名\n{},郭建军\n{},何秀兰\n", keys[0], keys[1]), "person").unwrap();
        assert_eq!(
            program.contains(r#"key = replace(strip_whitespace(to_string!(."人员编号")), r'\.0$', "")"#),
            is_cut,
            "{program}"
        );
    }
}

/// Written by pandas, a household of four was paid 4 yuan.
#[test]
fn a_count_with_a_decimal_point_is_no_amount() {
    for (heading, is_amount) in [("家庭人口", false), ("补贴标准", true)] {
        let (program, _) = draft(format!("姓名,{heading}\n郭建军,4.0\n何秀兰,2.0\n"), "assistance-payment").unwrap();
        assert_eq!(program.contains("record.amount = "), is_amount, "{program}");
    }
}

/// The row was refused, though a list without these columns gets both from the number.
#[test]
fn an_empty_sex_or_birthday_is_taken_from_the_number() {
    let [a, b] = NUMBERS;
    let (program, _) = draft(format!("XM,SFZH,XB,CSRQ\n郭建军,{a},男,1970-01-01\n何秀兰,{b},女,1972-11-05\n"), "person").unwrap();
    for line in [
        ".XB) } else { record.sex = resident_id_sex!(.SFZH) }",
        "cn_date!(.CSRQ) } else { record.birth_date = resident_id_birth!(.SFZH) }",
    ] {
        assert!(program.contains(line), "{program}");
    }
}

/// The draft refused rows of its own sample, and had no to-do.
#[test]
fn persons_without_the_time_are_told() {
    let [a, b] = NUMBERS;
    for (rest, is_told) in [("\n", true), ("2017-06-02\n合计,,\n", false)] {
        let (_, to_do) = draft(format!("姓名,身份证号,审批日期\n郭建军,{a},2017-06-01\n何秀兰,{b},{rest}"), "person").unwrap();
        assert_eq!(to_do.contains(&UNDATED), is_told, "{to_do:?}");
    }
}
