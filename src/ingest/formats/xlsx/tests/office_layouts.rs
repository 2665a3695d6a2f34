//! Sheets as county offices lay them out, and as their web systems export them.

use super::*;

/// Returns each row as its fields `names` joined by `|`, or the error code of a rejected row.
fn fields(options: &str, text: &str, names: &[&str]) -> Vec<Result<String, Code>> {
    let join =
        |row: serde_json::Value| names.iter().map(|name| row[*name].as_str().unwrap_or_default()).collect::<Vec<_>>().join("|");
    read(options, text.as_bytes()).into_iter().map(|row| row.map(join).map_err(|(_, codes)| codes[0])).collect()
}

fn good(rows: &[&str]) -> Vec<Result<String, Code>> {
    rows.iter().map(|row| Ok((*row).to_owned())).collect()
}

/// An amount that everyone gets equals the mean, and a colon can make a row look like a remark.
#[test]
fn person_is_not_mistaken_for_a_total_or_remark() {
    let options = "columns = ['编号', '姓名']\nkey = ['编号']";
    let same = "编号,项目,姓名,金额\n1,累计结余,张三,300\n2,累计结余,李四,300\n3,合计,,600\n";
    assert_eq!(fields(options, same, &["姓名"]), good(&["张三", "李四"]));
    let late = "编号,姓名,住址,备注\nR1,张三,一组,\n,李四,,新增：待补材料\n";
    assert_eq!(fields(options, late, &["姓名"]), [Ok("张三".to_owned()), Err(NO_RECORD)]);
}

/// The person also gets the same amount as the row above.
#[test]
fn name_that_looks_like_a_total_is_recognised_by_its_id_number() {
    let text = "编号,姓名,身份证号,金额\n11,张三,220171197001010053,300\n12,鄂小计,220171200909090027,300\n13,总合计,,600\n";
    assert_eq!(fields("columns = ['编号', '姓名']\nkey = ['编号']", text, &["姓名"]), good(&["张三", "鄂小计"]));
}

#[test]
fn name_that_looks_like_a_total_is_recognised_by_its_surname() {
    let options = "columns = ['编号', '姓名']\nkey = ['编号']";
    let text = "编号,姓名,金额\n11,张三,300\n12,李合计,300\n,王小计,300\n,镇合计,900\n";
    assert_eq!(fields(options, text, &["姓名"]), good(&["张三", "李合计", "王小计"]));
    for total in ["周合计", "段小计", "高新区合计", "白山市合计", "常规小计", "全县合计"] {
        let text = format!("编号,姓名,金额\n11,张三,300\n12,李四,200\n13,{total},500\n");
        assert_eq!(fields(options, &text, &["姓名"]), good(&["张三", "李四"]), "{total}");
    }
}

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

/// Otherwise the second header would become a record, and deductions would be read as payments.
#[test]
fn second_list_uses_its_own_column_order() {
    let text = "编号,补贴,扣款\nR1,300,1\n制表人：李明,,\n编号,扣款,补贴\nR2,2,200\n";
    assert_eq!(fields("columns = ['编号', '补贴']\nkey = ['编号']", text, &["补贴", "扣款"]), good(&["300|1", "200|2"]));
    for [first, second] in [["BH,BT,KK", "bh,kk,bt"], ["bh,bt,kk", "BH,KK,BT"]] {
        let text = format!("{first}\nR1,300,1\n{second}\nR2,2,200\n");
        assert_eq!(fields("columns = ['BH', 'BT', 'KK']", &text, &["BT", "KK"]), good(&["300|1", "200|2"]), "{first}");
    }
}

/// An interrupted download must not yield a partial list.
#[test]
fn truncated_html_or_xml_is_rejected() {
    let page = "<table><tr><td>NO</td><td>JE</td></tr><tr><td>A</td><td>12";
    let book = "<Workbook><Worksheet ss:Name='S'><Table><Row><Cell><Data>NO</Data></Cell></Row>";
    for (text, end) in [(page, "</table>"), (page, "</body>"), (book, "</Table></Worksheet></Workbook>")] {
        assert_eq!(verify("columns = ['NO']", text.as_bytes()), Err(BROKEN), "{text}");
        assert!(verify("columns = ['NO']", format!("{text}{end}").as_bytes()).is_ok(), "{end}");
    }
}

/// A capped row span would shift all values by one column from the 10,001st row on.
#[test]
fn html_rowspan_is_not_capped() {
    for span in [10_002, u32::MAX] {
        let page =
            format!("<table><tr><td>XZ<td>NO<td>JE<tr><td rowspan={span}>T<td>A<td>5{}</table>", "<tr><td>A<td>5".repeat(10_001));
        let rows = fields("columns = ['NO']\nmerged = 'fill'", &page, &["XZ", "NO", "JE"]);
        assert_eq!((rows.len(), rows.last()), (10_002, Some(&Ok("T|A|5".to_owned()))), "{span}");
    }
}

/// Otherwise the rows below a title or record that spans two rows would be lost.
#[test]
fn fully_merged_row_still_counts_as_a_row() {
    let page = "<table><tr><td colspan=2 rowspan=2>T</td></tr><tr height=18></tr><tr><td>NO<td>JE\
                <tr><td rowspan=3>A<td rowspan=3>5<tr><tr><tr><td rowspan=2>B<td>6</tr></tr><tr><td>7</table>";
    assert_eq!(fields("columns = ['NO']", page, &["NO", "JE"]), good(&["A|5", "B|6", "|7"]));
    let book = "<Workbook><Worksheet ss:Name='S'><Table><Row><Cell ss:MergeDown='1'><Data>T</Data></Cell></Row><Row/>\
                <Row><Cell><Data>NO</Data></Cell></Row><Row><Cell><Data>A</Data></Cell></Row></Table></Worksheet></Workbook>";
    assert_eq!(fields("columns = ['NO']", book, &["NO"]), good(&["A"]));
}

/// Otherwise each member would get the amount of the household.
#[test]
fn html_rowspan_is_filled_down_only_when_configured() {
    let page = "<table><tr><td>JE<td>NO<tr><td rowspan=2>900<td>A<tr><td>B</table>";
    for (merged, second) in [("", "|B"), ("merged = 'first'", "|B"), ("merged = 'fill'", "900|B")] {
        assert_eq!(fields(&format!("columns = ['NO']\n{merged}"), page, &["JE", "NO"]), good(&["900|A", second]), "{merged}");
    }
}

#[test]
fn html_cells_are_interpreted_as_excel_does() {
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
fn signature_below_names_and_numbers_is_skipped() {
    let text = "乡镇,人数,金额\n甲乡,3,60\n乙乡,4,70\n制表人：李明,,\n";
    assert_eq!(fields("columns = ['乡镇']\nkey = ['乡镇']", text, &["乡镇"]), good(&["甲乡", "乙乡"]));
}

#[test]
fn keyed_totals_and_values_equal_to_column_names_are_classified() {
    let options = "columns = ['编号']\nkey = ['编号']";
    let total = "编号,乡镇,单位,金额\n11,甲乡,甲院,300\n12,乙乡,乙院,200\n13,全县合计,民政局,500\n";
    assert_eq!(fields(options, total, &["编号"]), good(&["11", "12"]));
    let item = "编号,项目,姓名,金额\n11,补贴合计,张三,300\n12,补贴合计,李四,300\n";
    assert_eq!(fields(options, item, &["编号"]), good(&["11", "12"]));
    let corrected = "编号,姓名,更正项\n11,张三,编号\n12,李四,住址\n";
    assert_eq!(fields(options, corrected, &["编号"]), good(&["11", "12"]));
}

/// Many programs leave `=SUM` for Excel to calculate.
#[test]
fn total_with_an_uncalculated_sum_is_skipped() {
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
fn month_typed_into_a_date_cell_is_not_a_date_serial() {
    let (mut book, day) = (rust_xlsxwriter::Workbook::new(), rust_xlsxwriter::Format::new().set_num_format("yyyy-mm-dd"));
    let sheet = book.add_worksheet().write(0, 0, "A").unwrap();
    for (row, number) in (1..).zip([2017.7, 201_707.0, 1200.0, 42_919.0, 2_958_465.0]) {
        sheet.write_number_with_format(row, 0, number, &day).unwrap();
    }
    sheet.write_number(6, 0, 201_707.0).unwrap();
    let expected = ["2017.7", "201707", "1903-04-14", "2017-07-03", "9999-12-31", "201707"].map(|text| Ok(json!({"A": text})));
    assert_eq!(read("columns = ['A']\ndates = ['A']", &book.save_to_buffer().unwrap()), expected);
}

/// Otherwise 1,200.00 would be read as 1, and a stray quote would swallow the following rows.
#[test]
fn delimited_text_gets_the_csv_checks() {
    let amounts = |rows: &str| {
        let text = format!("名册\n编号,姓名,金额,备注\nR1,张三,480.00,无\n{rows}");
        fields("columns = ['编号', '金额']\nkey = ['编号']", &text, &["金额"]).split_off(1)
    };
    assert_eq!(amounts("R2,李四,1,200.00,\nR3,王五,5\n"), [Err(csv::FIELD_COUNT), Ok("5".to_owned())]);
    assert_eq!(amounts("R2,\"李四,3,\nR3,王五,5,\"无\"\n"), [Err(csv::QUOTE), Ok("5".to_owned())]);
    assert_eq!(amounts("R2,李四,4"), [Err(csv::FIELD_COUNT)], "truncated");
    assert!(amounts("合计,,480.00\n制表人：李明\n").is_empty());
}

/// Python's xlwt stores an empty string as the result of every formula.
#[test]
fn empty_result_is_trusted_only_from_a_writer_that_calculates() {
    let mut book = include_bytes!("uncomputed.xls").to_vec();
    assert_eq!(read("columns = ['NO']", &book), [Err((2, vec![CELL_ERROR])), Ok(json!({"NO": "B", "JE": "5"}))]);
    // Turn the default row height record into a row index record, which Excel writes.
    let height = book.windows(4).position(|head| head == [0x25, 0x02, 4, 0]).unwrap();
    book[height..height + 2].copy_from_slice(&[0xd7, 0]);
    assert_eq!(read("columns = ['NO']", &book)[0], Ok(json!({"NO": "A", "JE": null})));
}

#[test]
fn attribute_limit_applies_to_the_shortest_attributes() {
    let with = |attributes: &str| {
        let book = raw(&sheet(""), &[("xl/other.xml", format!("<x{attributes}/>").as_bytes())]);
        verify("columns = ['A']\nattribute_limit = 8", &book)
    };
    for one in [" a=''", " a"] {
        assert_eq!((with(&one.repeat(8)), with(&one.repeat(9))), (Ok(0), Err(inflate::LIMIT)), "{one}");
    }
}

#[test]
fn rejected_row_keeps_its_readable_values() {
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
fn rows_cached_by_verify_are_used_only_for_the_same_workbook() {
    let all = |format: &Xlsx, text: &str| {
        let mut rows = format.rows(Box::new(Cursor::new(text.to_owned()))).unwrap();
        (std::iter::from_fn(|| rows.next()).collect::<Vec<_>>(), rows.skipped_rows())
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
            assert!(format.swap_cache(None).is_none(), "reading the rows clears the cache, also in benchmarks");
        }
    }
}

/// Written by Java's JExcelApi 2.6.12: a header, a row with the amount `=1+2`, a row with a Chinese key and the amount 4.
const JEXCEL: &[u8] = include_bytes!("jexcel.xls");
/// The same, written by Apache POI 3.13 with HSSF and with SXSSF.
const POI_XLS: &[u8] = include_bytes!("poi.xls");
const POI_XLSX: &[u8] = include_bytes!("poi.xlsx");

/// JExcelApi writes its directory out of order and declares a Western code page.
#[test]
fn jexcelapi_workbook_is_read() {
    let rows = read("columns = ['NO']\nsheet = '名单'", JEXCEL);
    assert_eq!(rows[1], Ok(json!({"NO": "王", "JE": "4"})));
    assert_eq!(crate::xlsx::preview::first_rows(JEXCEL, 1).unwrap()[0][0], ["NO", "JE"]);
}

/// For `=1+2`, Apache POI stores the result 0 and JExcelApi stores 4.
#[test]
fn uncalculated_formula_from_java_libraries_rejects_its_row() {
    for book in [POI_XLS, POI_XLSX, JEXCEL] {
        assert_eq!(read("columns = ['NO']", book), [Err((2, vec![CELL_ERROR])), Ok(json!({"NO": "王", "JE": "4"}))]);
    }
    let mut computed = POI_XLS.to_vec();
    let formula = computed.windows(4).position(|head| head == [6, 0, 29, 0]).unwrap();
    computed[formula + 10..formula + 18].copy_from_slice(&3.0_f64.to_le_bytes());
    assert_eq!(read("columns = ['NO']", &computed)[0], Ok(json!({"NO": "A", "JE": "3"})));
}

#[test]
fn poi_zero_is_trusted_once_any_formula_was_calculated() {
    let first = |result: &str, other: &str| {
        let rows = format!(r#"<row r="2"><c r="A2"><f>1-1</f>{result}</c></row>"#);
        let properties = "<Properties><Application>Apache POI</Application></Properties>";
        // The second sheet was removed.
        let parts = [("docProps/app.xml", properties.as_bytes()), ("xl/worksheets/sheet3.xml", other.as_bytes())];
        read("columns = ['A']", &raw(&sheet(&rows), &parts)).remove(0)
    };
    assert_eq!(first("<v>0.0</v>", "<c/>"), Err((2, vec![CELL_ERROR])));
    for (result, other) in [("<v>0.0</v>", "<c><f>1+2</f><v>3.0</v></c>"), ("<v>0</v>", "<c/>"), ("\n<v>0</v>", "<c/>")] {
        assert_eq!(first(result, other), Ok(json!({"A": "0"})), "{result} {other}");
    }
    let mut stream = xls::stream(POI_XLS, &Limits::of(&Options::default())).unwrap();
    assert_eq!(xls_formats::uncomputed_formulas(&stream, 0), [(1, 1)]);
    // A formula with another result, after the end of the sheet.
    stream.extend([6, 0, 20, 0].into_iter().chain([1; 20]));
    assert!(xls_formats::uncomputed_formulas(&stream, 0).is_empty());
}

/// The hint must name every limit to raise, and each cell may have its own string.
#[test]
fn long_list_is_read_or_the_hint_names_all_limits() {
    let book = raw(&sheet(r#"<row r="100001"><c r="A100001"><v>1</v></c></row>"#), &[]);
    assert_eq!(verify("columns = ['A']\nlast_row = 110000", &book), Ok(1));
    assert_eq!(Limits::of(&Options { cell_limit: Some(2_100_000), ..Options::default() }).strings, 2_100_000);
    for limit in ["file_limit", "inflated_limit", "cell_limit", "last_row"] {
        let faults = xlsx(&format!("columns = ['A']\n{limit} = 1")).verify(&mut Cursor::new(book.as_slice())).unwrap_err();
        assert!(faults[0].hint.as_ref().unwrap().contains(limit), "{faults:?}");
    }
}

/// Some programs write an identical new style for each cell.
#[test]
fn one_style_per_cell_is_not_a_zip_bomb() {
    let style = r#"<xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0" applyBorder="true"><alignment horizontal="center"/></xf>"#;
    let styles = format!("<styleSheet><cellXfs>{}</cellXfs></styleSheet>", style.repeat(10_000));
    let book = raw_styled(&sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#), &styles);
    assert_eq!(verify("columns = ['A']", &book), Ok(1));
}

/// Otherwise an official's other relatives would be filed under a person without an ID number.
#[test]
fn unreadable_merged_cell_rejects_all_its_rows() {
    let mut book = ledger();
    book.push(row("张三", Cell::Number(220_171_197_001_010_053.0), Cell::Blank, Cell::Number(1.0)));
    book.push(row("李四", Cell::Blank, Cell::Blank, Cell::Number(2.0)));
    book.push(row("王五", Cell::Blank, Cell::Blank, Cell::Number(4.0)));
    book.merged.push((0, 1, 1));
    let below = json!({"姓名": "王五", "身份证号": null, "日期": null, "金额": "4"});
    assert_eq!(read(OPTIONS, &bytes(&[book]).unwrap()), [Err((4, vec![DIGITS])), Err((5, vec![DIGITS])), Ok(below)]);
}

/// Most cells in a date column have a date format.
#[test]
fn ambiguous_numeric_month_is_rejected_in_a_date_formatted_cell() {
    let (mut book, day) = (rust_xlsxwriter::Workbook::new(), rust_xlsxwriter::Format::new().set_num_format("yyyy-mm-dd"));
    book.add_worksheet().write(0, 0, "A").unwrap().write_number_with_format(1, 0, 2017.1, &day).unwrap();
    assert_eq!(read("columns = ['A']\ndates = ['A']", &book.save_to_buffer().unwrap()), [Err((2, vec![DIGITS]))]);
}

#[test]
fn pivot_caches_fonts_and_queries_do_not_reject_a_workbook() {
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

/// With one column renamed, the villages must not be skipped and the communities read in their place.
#[test]
fn spreadsheetml_sheet_with_a_renamed_column_is_rejected() {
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

/// A township that names its columns differently must not be skipped silently.
#[test]
fn matching_sheet_without_the_header_is_reported_as_unread() {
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
