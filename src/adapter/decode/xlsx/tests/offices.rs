//! Sheets as offices lay them out, and what their web systems export.

use super::*;

/// Each row as its fields `names`, with `|` between them; a row that is refused as its code.
fn fields(options: &str, text: &str, names: &[&str]) -> Vec<Result<String, Code>> {
    let join = |row: serde_json::Value| {
        names.iter().map(|name| row[*name].as_str().unwrap_or_default()).collect::<Vec<_>>().join("|")
    };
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
