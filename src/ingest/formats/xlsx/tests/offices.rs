//! Sheets as offices lay them out, and what their web systems export.

use super::*;

/// Each row as its fields `names`, with `|` between them; a row that is refused as its code.
fn fields(options: &str, text: &str, names: &[&str]) -> Vec<Result<String, Code>> {
    let join =
        |row: serde_json::Value| names.iter().map(|name| row[*name].as_str().unwrap_or_default()).collect::<Vec<_>>().join("|");
    read(options, text.as_bytes()).into_iter().map(|row| row.map(join).map_err(|(_, codes)| codes[0])).collect()
}

fn good(rows: &[&str]) -> Vec<Result<String, Code>> {
    rows.iter().map(|row| Ok((*row).to_owned())).collect()
}

/// Both were passed over: an amount that all get is their mean, and a colon made a remark of a row.
#[test]
fn a_person_is_neither_a_total_nor_a_remark() {
    let options = "columns = ['编号', '姓名']\nkey = ['编号']";
    let same = "编号,项目,姓名,金额\n1,累计结余,张三,300\n2,累计结余,李四,300\n3,合计,,600\n";
    assert_eq!(fields(options, same, &["姓名"]), good(&["张三", "李四"]));
    let late = "编号,姓名,住址,备注\nR1,张三,一组,\n,李四,,新增：待补材料\n";
    assert_eq!(fields(options, late, &["姓名"]), [Ok("张三".to_owned()), Err(NO_RECORD)]);
}

/// He was passed over, for he gets what the one above him gets.
#[test]
fn a_name_that_ends_as_a_total_does_is_told_by_its_identity_number() {
    let text = "编号,姓名,身份证号,金额\n11,张三,220171197001010053,300\n12,鄂小计,220171200909090027,300\n13,总合计,,600\n";
    assert_eq!(fields("columns = ['编号', '姓名']\nkey = ['编号']", text, &["姓名"]), good(&["张三", "鄂小计"]));
}

/// Without a number he was passed over.
#[test]
fn a_name_that_ends_as_a_total_does_is_told_by_its_surname() {
    let options = "columns = ['编号', '姓名']\nkey = ['编号']";
    let text = "编号,姓名,金额\n11,张三,300\n12,李合计,300\n,王小计,300\n,镇合计,900\n";
    assert_eq!(fields(options, text, &["姓名"]), good(&["张三", "李合计", "王小计"]));
    for total in ["周合计", "段小计", "高新区合计", "白山市合计", "常规小计", "全县合计"] {
        let text = format!("编号,姓名,金额\n11,张三,300\n12,李四,200\n13,{total},500\n");
        assert_eq!(fields(options, &text, &["姓名"]), good(&["张三", "李四"]), "{total}");
    }
}

/// The first was refused, of the second the spouse was read as the head, and the third had no header.
#[test]
fn a_header_may_have_groups_and_three_lines() {
    let both = "编号,户主,,配偶,\n,姓名,年龄,姓名,年龄\n1,张三,40,李四,41\n";
    assert_eq!(
        fields("columns = ['编号', '配偶/姓名']", both, &["户主/姓名", "配偶/姓名", "配偶/年龄"]),
        good(&["张三|李四|41"])
    );
    let one = "编号,姓名,配偶,\n,,姓名,年龄\n1,张三,李四,41\n";
    assert_eq!(fields("columns = ['编号', '姓名', '年龄']", one, &["姓名", "配偶/姓名"]), good(&["张三|李四"]));
    let three = "编号,保障,,,备注\n,人数,,金额,\n,男,女,,\n1,2,3,400,无\n";
    assert_eq!(fields("columns = ['编号', '女']", three, &["男", "女", "金额", "备注"]), good(&["2|3|400|无"]));
}

#[test]
fn a_year_may_name_a_column() {
    let rows = r#"<row r="2"><c r="A2"><v>2017</v></c></row><row r="3"><c r="A3"><v>480</v></c></row>"#;
    assert_eq!(read("columns = ['2017']", &raw(&sheet(rows), &[])), [Ok(json!({"2017": "480"}))]);
}

/// Its header became a record, and what was deducted from its people was what they were paid.
#[test]
fn a_second_list_has_its_own_order_of_columns() {
    let text = "编号,补贴,扣款\nR1,300,1\n制表人：李明,,\n编号,扣款,补贴\nR2,2,200\n";
    assert_eq!(fields("columns = ['编号', '补贴']\nkey = ['编号']", text, &["补贴", "扣款"]), good(&["300|1", "200|2"]));
    for [first, second] in [["BH,BT,KK", "bh,kk,bt"], ["bh,bt,kk", "BH,KK,BT"]] {
        let text = format!("{first}\nR1,300,1\n{second}\nR2,2,200\n");
        assert_eq!(fields("columns = ['BH', 'BT', 'KK']", &text, &["BT", "KK"]), good(&["300|1", "200|2"]), "{first}");
    }
}

/// A download that broke off gave the rows before the break, and the last of them without its amount.
#[test]
fn a_page_that_is_cut_off_is_refused() {
    let page = "<table><tr><td>NO</td><td>JE</td></tr><tr><td>A</td><td>12";
    let book = "<Workbook><Worksheet ss:Name='S'><Table><Row><Cell><Data>NO</Data></Cell></Row>";
    for (text, end) in [(page, "</table>"), (page, "</body>"), (book, "</Table></Worksheet></Workbook>")] {
        assert_eq!(verify("columns = ['NO']", text.as_bytes()), Err(BROKEN), "{text}");
        assert!(verify("columns = ['NO']", format!("{text}{end}").as_bytes()).is_ok(), "{end}");
    }
}

/// From the 10,001st row on, each value was read as that of the column before its own.
#[test]
fn a_cell_of_a_page_reaches_over_all_its_rows() {
    for span in [10_002, u32::MAX] {
        let page =
            format!("<table><tr><td>XZ<td>NO<td>JE<tr><td rowspan={span}>T<td>A<td>5{}</table>", "<tr><td>A<td>5".repeat(10_001));
        let rows = fields("columns = ['NO']\nmerged = 'fill'", &page, &["XZ", "NO", "JE"]);
        assert_eq!((rows.len(), rows.last()), (10_002, Some(&Ok("T|A|5".to_owned()))), "{span}");
    }
}

/// Below a title of two rows the whole list was lost without a word, and below a record of two rows the next one.
#[test]
fn a_row_that_is_all_merged_with_the_one_above_counts() {
    let page = "<table><tr><td colspan=2 rowspan=2>T</td></tr><tr height=18></tr><tr><td>NO<td>JE\
                <tr><td rowspan=3>A<td rowspan=3>5<tr><tr><tr><td rowspan=2>B<td>6</tr></tr><tr><td>7</table>";
    assert_eq!(fields("columns = ['NO']", page, &["NO", "JE"]), good(&["A|5", "B|6", "|7"]));
    let book = "<Workbook><Worksheet ss:Name='S'><Table><Row><Cell ss:MergeDown='1'><Data>T</Data></Cell></Row><Row/>\
                <Row><Cell><Data>NO</Data></Cell></Row><Row><Cell><Data>A</Data></Cell></Row></Table></Worksheet></Workbook>";
    assert_eq!(fields("columns = ['NO']", book, &["NO"]), good(&["A"]));
}

/// Each member got the amount of the household.
#[test]
fn a_cell_of_a_page_is_filled_down_only_where_the_adapter_says_so() {
    let page = "<table><tr><td>JE<td>NO<tr><td rowspan=2>900<td>A<tr><td>B</table>";
    for (merged, second) in [("", "|B"), ("merged = 'first'", "|B"), ("merged = 'fill'", "900|B")] {
        assert_eq!(fields(&format!("columns = ['NO']\n{merged}"), page, &["JE", "NO"]), good(&["900|A", second]), "{merged}");
    }
}

#[test]
fn cells_of_a_page_are_what_excel_makes_of_them() {
    for (cell, expected) in [
        ("<td>=\"0123\"", Ok("0123")),
        ("<td>220171197001010053&#9;", Ok("220171197001010053")),
        ("<td>艾力&bull;买买提", Ok("艾力•买买提")),
        ("<td onclick=\"if(a>1)b()\">5", Ok("5")),
        ("<td width=\"20>5", Ok("5")),
        ("<td data-colspan=2 rowspan = '1'>480.00", Ok("480.00")),
        ("<td>480.10000000000002", Ok("480.1")),
        ("<td>7.0000000000000007E-2", Ok("0.07")),
        ("<td>6.21799E+18", Err(DIGITS)),
        ("<td x:num=\"1234.56\">1,235", Ok("1234.56")),
        ("<td x:num=\"-5\">(5.00)", Ok("-5")),
        ("<td x:num=\"0.125\">13%", Ok("0.125")),
        ("<td x:num=\"480\">####", Ok("480")),
        ("<td x:num=\"220171001001\">2.20171E+11", Ok("220171001001")),
        ("<td x:num=\"2.2017119700101E17\">220171197001010000", Err(DIGITS)),
        ("<td x:num=\"42919\">2017-7-3", Ok("2017-7-3")),
        ("<td x:num=\"42919\">20170703", Ok("20170703")),
        ("<td x:num=\"123\">000123", Ok("000123")),
        ("<td x:num>7", Ok("7")),
        ("<td><input type=hidden value=9><input onfocus=\"this.value=''\" value=\"480\"/>", Ok("480")),
        ("<td>#N/A", Err(CELL_ERROR)),
        ("<Cell ss:Formula='=1+2'/>", Err(CELL_ERROR)),
        ("<Cell ss:Formula='=1+2'> <Data>3</Data></Cell>", Ok("3")),
    ] {
        let page = format!("<table><tr><td>JE<td>NO<tr>{cell}<td>A</table>");
        assert_eq!(fields("columns = ['NO']", &page, &["JE", "NO"]), [expected.map(|text| format!("{text}|A"))], "{cell}");
    }
}

#[test]
fn a_signature_below_names_and_figures_is_no_record() {
    let text = "乡镇,人数,金额\n甲乡,3,60\n乙乡,4,70\n制表人：李明,,\n";
    assert_eq!(fields("columns = ['乡镇']\nkey = ['乡镇']", text, &["乡镇"]), good(&["甲乡", "乙乡"]));
}

#[test]
fn a_total_may_have_a_key_and_a_record_the_name_of_a_column() {
    let options = "columns = ['编号']\nkey = ['编号']";
    let total = "编号,乡镇,单位,金额\n11,甲乡,甲院,300\n12,乙乡,乙院,200\n13,全县合计,民政局,500\n";
    assert_eq!(fields(options, total, &["编号"]), good(&["11", "12"]));
    let item = "编号,项目,姓名,金额\n11,补贴合计,张三,300\n12,补贴合计,李四,300\n";
    assert_eq!(fields(options, item, &["编号"]), good(&["11", "12"]));
    let corrected = "编号,姓名,更正项\n11,张三,编号\n12,李四,住址\n";
    assert_eq!(fields(options, corrected, &["编号"]), good(&["11", "12"]));
}

/// Every workbook of a program that leaves `=SUM` to Excel gave a dead letter.
#[test]
fn a_total_needs_no_computed_sum() {
    let last = |label: &str| {
        let mut book = rust_xlsxwriter::Workbook::new();
        let sheet = book.add_worksheet();
        sheet.write_row(0, 0, ["乡镇", "金额"]).unwrap().write_row(1, 0, ["甲乡", "60"]).unwrap();
        sheet.write(2, 0, label).unwrap().write_formula(2, 1, "=SUM(B2:B2)").unwrap();
        read("columns = ['乡镇']\nkey = ['乡镇']", &book.save_to_buffer().unwrap()).split_off(1)
    };
    for label in ["合 计", "全县合计", "平均", "填表日期："] {
        assert!(last(label).is_empty(), "{label}");
    }
    assert_eq!(last("乙乡"), [Err((3, vec![CELL_ERROR]))]);
}

#[test]
fn a_month_that_was_typed_into_a_cell_for_days_is_no_day() {
    let (mut book, day) = (rust_xlsxwriter::Workbook::new(), rust_xlsxwriter::Format::new().set_num_format("yyyy-mm-dd"));
    let sheet = book.add_worksheet().write(0, 0, "A").unwrap();
    for (row, number) in (1..).zip([2017.7, 201_707.0, 1200.0, 42_919.0, 2_958_465.0]) {
        sheet.write_number_with_format(row, 0, number, &day).unwrap();
    }
    sheet.write_number(6, 0, 201_707.0).unwrap();
    let expected = ["2017.7", "201707", "1903-04-14", "2017-07-03", "9999-12-31", "201707"].map(|text| Ok(json!({"A": text})));
    assert_eq!(read("columns = ['A']\ndates = ['A']", &book.save_to_buffer().unwrap()), expected);
}

/// 1,200.00 was 1, and a stray quote made one cell of the rows up to the next.
#[test]
fn a_text_has_the_checks_of_a_csv() {
    let amounts = |rows: &str| {
        let text = format!("名册\n编号,姓名,金额,备注\nR1,张三,480.00,无\n{rows}");
        fields("columns = ['编号', '金额']\nkey = ['编号']", &text, &["金额"]).split_off(1)
    };
    assert_eq!(amounts("R2,李四,1,200.00,\nR3,王五,5\n"), [Err(csv::FIELD_COUNT), Ok("5".to_owned())]);
    assert_eq!(amounts("R2,\"李四,3,\nR3,王五,5,\"无\"\n"), [Err(csv::QUOTE), Ok("5".to_owned())]);
    assert_eq!(amounts("R2,李四,4"), [Err(csv::FIELD_COUNT)], "cut off");
    assert!(amounts("合计,,480.00\n制表人：李明\n").is_empty());
}

/// Python's xlwt gives every formula an empty text for its result: the amount `=1+2` was none.
#[test]
fn an_empty_result_is_believed_of_a_program_that_computes() {
    let mut book = include_bytes!("uncomputed.xls").to_vec();
    assert_eq!(read("columns = ['NO']", &book), [Err((2, vec![CELL_ERROR])), Ok(json!({"NO": "B", "JE": "5"}))]);
    // The usual height of rows becomes an index of them, as Excel writes one.
    let height = book.windows(4).position(|head| head == [0x25, 0x02, 4, 0]).unwrap();
    book[height..height + 2].copy_from_slice(&[0xd7, 0]);
    assert_eq!(read("columns = ['NO']", &book)[0], Ok(json!({"NO": "A", "JE": null})));
}

#[test]
fn the_limit_of_attributes_holds_for_the_shortest() {
    let with = |attributes: &str| {
        let book = raw(&sheet(""), &[("xl/other.xml", format!("<x{attributes}/>").as_bytes())]);
        verify("columns = ['A']\nattribute_limit = 8", &book)
    };
    for one in [" a=''", " a"] {
        assert_eq!((with(&one.repeat(8)), with(&one.repeat(9))), (Ok(0), Err(inflate::LIMIT)), "{one}");
    }
}

#[test]
fn a_refused_row_shows_what_could_be_read_of_it() {
    let mut book = ledger();
    book.push(row("张三", Cell::Number(220_171_197_001_010_053.0), Cell::Blank, Cell::Number(1.0)));
    book.push(row("李四", Cell::Blank, Cell::text("2017年7月3日或者4日"), Cell::Number(2.0)));
    let book = Box::new(Cursor::new(bytes(&[book]).unwrap()));
    let mut rows = xlsx(&format!("{OPTIONS}row_limit = 20")).rows(book).unwrap();
    let mut raw = || serde_json::from_slice::<serde_json::Value>(&rows.next().unwrap().unwrap_err().raw).unwrap();
    assert_eq!(raw(), json!({"姓名": "张三", "日期": null, "金额": "1"}));
    assert_eq!(raw(), json!({"姓名": "李四", "身份证号": null}));
}

#[test]
fn rows_that_are_kept_from_the_verification_are_those_of_the_same_workbook() {
    let all = |format: &Xlsx, text: &str| {
        let mut rows = format.rows(Box::new(Cursor::new(text.to_owned()))).unwrap();
        (std::iter::from_fn(|| rows.next()).collect::<Vec<_>>(), rows.passed_over())
    };
    let options = "columns = ['编号', '姓名']\nkey = ['编号']";
    let one = "编号,姓名,住址,金额\n11,张三,一组,300\n12,李四,二组,200\n,合计,,500\n,王五,,\n";
    let other = one.replace("张三", "赵六");
    let format = xlsx(options);
    for text in [one, other.as_str()] {
        for _ in 0..2 {
            assert_eq!(format.verify(&mut Cursor::new(one)).unwrap(), 3);
        }
        for _ in 0..2 {
            assert_eq!(all(&format, text), all(&xlsx(options), text));
            assert!(format.swap_cache(None).is_none(), "what comes after a reading is a new file, also in a benchmark");
        }
    }
}

/// Written by Java's JExcelApi 2.6.12: a header, a row with the amount `=1+2`, a row with a Chinese key and the amount 4.
const JEXCEL: &[u8] = include_bytes!("jexcel.xls");
/// The same, written by Apache POI 3.13 with HSSF and with SXSSF.
const POI_XLS: &[u8] = include_bytes!("poi.xls");
const POI_XLSX: &[u8] = include_bytes!("poi.xlsx");

/// Every workbook of JExcelApi was refused: its directory is out of order, and it names a Western code page.
#[test]
fn a_workbook_of_jexcelapi_is_read() {
    let rows = read("columns = ['NO']\nsheet = '名单'", JEXCEL);
    assert_eq!(rows[1], Ok(json!({"NO": "王", "JE": "4"})));
    assert_eq!(crate::xlsx::preview::first_rows(JEXCEL, 1).unwrap()[0][0], ["NO", "JE"]);
}

/// The amount `=1+2` was 0 from Apache POI, and would be 4 from JExcelApi.
#[test]
fn a_result_that_java_has_not_computed_is_none() {
    for book in [POI_XLS, POI_XLSX, JEXCEL] {
        assert_eq!(read("columns = ['NO']", book), [Err((2, vec![CELL_ERROR])), Ok(json!({"NO": "王", "JE": "4"}))]);
    }
    let mut computed = POI_XLS.to_vec();
    let formula = computed.windows(4).position(|head| head == [6, 0, 29, 0]).unwrap();
    computed[formula + 10..formula + 18].copy_from_slice(&3.0_f64.to_le_bytes());
    assert_eq!(read("columns = ['NO']", &computed)[0], Ok(json!({"NO": "A", "JE": "3"})));
}

#[test]
fn a_zero_of_poi_is_believed_where_something_has_computed() {
    let first = |result: &str, other: &str| {
        let rows = format!(r#"<row r="2"><c r="A2"><f>1-1</f>{result}</c></row>"#);
        let about = "<Properties><Application>Apache POI</Application></Properties>";
        // The second sheet was removed.
        let parts = [("docProps/app.xml", about.as_bytes()), ("xl/worksheets/sheet3.xml", other.as_bytes())];
        read("columns = ['A']", &raw(&sheet(&rows), &parts)).remove(0)
    };
    assert_eq!(first("<v>0.0</v>", "<c/>"), Err((2, vec![CELL_ERROR])));
    for (result, other) in [("<v>0.0</v>", "<c><f>1+2</f><v>3.0</v></c>"), ("<v>0</v>", "<c/>"), ("\n<v>0</v>", "<c/>")] {
        assert_eq!(first(result, other), Ok(json!({"A": "0"})), "{result} {other}");
    }
    let mut stream = xls::stream(POI_XLS, &Limits::of(&Options::default())).unwrap();
    assert_eq!(xls_formats::uncomputed_formulas(&stream, 0), [(1, 1)]);
    // A formula behind the end of the sheet, with another result.
    stream.extend([6, 0, 20, 0].into_iter().chain([1; 20]));
    assert!(xls_formats::uncomputed_formulas(&stream, 0).is_empty());
}

/// The refusal named no option, and only half of the cells could have a text of their own.
#[test]
fn a_long_list_is_read_or_told_all_its_limits() {
    let book = raw(&sheet(r#"<row r="100001"><c r="A100001"><v>1</v></c></row>"#), &[]);
    assert_eq!(verify("columns = ['A']\nlast_row = 110000", &book), Ok(1));
    assert_eq!(Limits::of(&Options { cell_limit: Some(2_100_000), ..Options::default() }).strings, 2_100_000);
    for limit in ["file_limit", "inflated_limit", "cell_limit", "last_row"] {
        let faults = xlsx(&format!("columns = ['A']\n{limit} = 1")).verify(&mut Cursor::new(book.as_slice())).unwrap_err();
        assert!(faults[0].hint.as_ref().unwrap().contains(limit), "{faults:?}");
    }
}

/// Programs make a new style for each cell, all of them alike. Such a workbook was taken for a bomb.
#[test]
fn a_style_for_each_cell_is_no_bomb() {
    let style = r#"<xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0" applyBorder="true"><alignment horizontal="center"/></xf>"#;
    let styles = format!("<styleSheet><cellXfs>{}</cellXfs></styleSheet>", style.repeat(10_000));
    let book = raw_styled(&sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#), &styles);
    assert_eq!(verify("columns = ['A']", &book), Ok(1));
}

/// Only the first was refused: the other relatives of an official were filed under one who has no number.
#[test]
fn a_merged_cell_that_cannot_be_read_refuses_all_its_rows() {
    let mut book = ledger();
    book.push(row("张三", Cell::Number(220_171_197_001_010_053.0), Cell::Blank, Cell::Number(1.0)));
    book.push(row("李四", Cell::Blank, Cell::Blank, Cell::Number(2.0)));
    book.push(row("王五", Cell::Blank, Cell::Blank, Cell::Number(4.0)));
    book.merged.push((0, 1, 1));
    let below = json!({"姓名": "王五", "身份证号": null, "日期": null, "金额": "4"});
    assert_eq!(read(OPTIONS, &bytes(&[book]).unwrap()), [Err((4, vec![DIGITS])), Err((5, vec![DIGITS])), Ok(below)]);
}

/// October became January where the cell had the format of a date, as most in such a column have.
#[test]
fn a_month_that_may_have_lost_its_zero_is_refused_in_a_cell_for_days_too() {
    let (mut book, day) = (rust_xlsxwriter::Workbook::new(), rust_xlsxwriter::Format::new().set_num_format("yyyy-mm-dd"));
    book.add_worksheet().write(0, 0, "A").unwrap().write_number_with_format(1, 0, 2017.1, &day).unwrap();
    assert_eq!(read("columns = ['A']\ndates = ['A']", &book.save_to_buffer().unwrap()), [Err((2, vec![DIGITS]))]);
}

/// A list of 10,000 rows was refused whole for its pivot table or its fonts, whatever the limits, and any for a query.
#[test]
fn what_excel_keeps_beside_the_cells_refuses_no_workbook() {
    let rows = sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#);
    let pivot = format!("<pivotCacheRecords>{}</pivotCacheRecords>", r#"<r><x v="0"/><n v="1"/><m/></r>"#.repeat(70_000));
    let text = r#"<si><r><rPr><sz val="9"/><rFont val="F"/><charset val="134"/></rPr><t>a</t></r><phoneticPr fontId="1"/></si>"#;
    let texts = format!("<sst>{}</sst>", text.repeat(41_000));
    let query: Vec<u8> = "\u{feff}<DataMashup/>".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, part) in [
        ("xl/pivotCache/pivotCacheRecords1.xml", pivot.as_bytes()),
        ("xl/sharedStrings.xml", texts.as_bytes()),
        ("customXml/item1.xml", query.as_slice()),
    ] {
        assert_eq!(verify("columns = ['A']", &raw(&rows, &[(name, part)])), Ok(1), "{name}");
    }
}

/// With one column renamed the villages were left out without a word, and the communities were read as villages.
#[test]
fn a_changed_sheet_of_the_xml_of_2003_is_refused() {
    let sheet = |name: &str, columns: [&str; 3]| {
        let cells: String = columns.iter().flat_map(|column| ["<Cell><Data>", *column, "</Data></Cell>"]).collect();
        format!("<Worksheet ss:Name='{name}'><Table><Row>{cells}</Row><Row><Cell><Data>1</Data></Cell></Row></Table></Worksheet>")
    };
    let rows = |first: [&str; 3], wanted: &str| {
        let book = format!("<Workbook>{}{}</Workbook>", sheet("村", first), sheet("社区", ["代码", "名称", "户数"]));
        verify(&format!("columns = ['代码', '名称', '户数']\nsheet = {wanted}"), book.as_bytes())
    };
    for wanted in ["'村'", "'*'", "1"] {
        assert_eq!(rows(["代码", "名称", "总户数"], wanted), Err(HEADER), "{wanted}");
        assert!(rows(["代码", "说明", "单位"], wanted).is_ok(), "another sheet: {wanted}");
    }
}

/// A township that named its columns otherwise was left out without a word, for the name of its sheet fitted.
#[test]
fn a_sheet_that_fits_the_pattern_and_lacks_the_header_is_told() {
    let township = |name: &str, columns: &[&str]| {
        let mut sheet = Sheet::new(name, &["名册"], columns);
        sheet.push(vec![Cell::text("1"), Cell::text("张三")]);
        sheet
    };
    let book = bytes(&[township("东乡", &["编号", "姓 名"]), township("北乡", &["序号", "户主"])]).unwrap();
    let object = |columns: &str| format!("format = 'xlsx'\nsheet = '*'\ncolumns = {columns}").parse::<toml::Table>().unwrap();
    assert_eq!(preview::unread_sheets(&book, &[object("['编号', '姓名']")]), Ok(vec![2]));
    assert_eq!(preview::unread_sheets(&book, &[object("['编号', '姓名']"), object("['户主']")]), Ok(Vec::new()));
}
