use std::io::Cursor;

use serde_json::{Value, json};

use crate::{
    Format, NUL, ROW_TOO_LONG,
    csv::{
        Csv, FIELD_COUNT, QUOTE, TRAILER,
        tests::{csv, gb, read, verify},
    },
};
use errors::Code;

const BARE: &str = "header = false\ncolumns = ['A', 'B', 'C']\n";
const DUMP: &str = "delimiter = \"\\t\"\nbackslash = true\nquotes = false\n";

/// Returns the values of a file, which must be the same in both charsets. In GBK the second byte of 錦 is a backslash.
fn values(options: &str, text: &str) -> Value {
    let rows = read(options, &gb(text));
    assert_eq!(read(&format!("encoding = 'UTF-8'\n{options}"), text.as_bytes()), rows, "{text}");
    assert_eq!(verify(options, &gb(text)), Ok(rows.len() as u64), "{text}");
    lists(rows)
}

fn lists(rows: Vec<Result<Value, (u64, Code)>>) -> Value {
    rows.into_iter().map(Result::unwrap).map(|row| json!([row["A"], row["B"], row["C"]])).collect()
}

/// Uses the export formats of MariaDB 10.11 and PostgreSQL.
#[test]
fn all_database_export_dialects_decode_to_the_same_rows() {
    assert_eq!(gb("錦"), b"\xe5\\");
    let table = json!([["R1", "王錦", null], ["R2", "a\"b,c", "錦\n乙\t丙"], ["R3", "\\N", "C:\\new\\"], ["R4", "\"甲", "錦"]]);
    let outfile = "R1\t王錦\t\\N\nR2\ta\"b,c\t錦\\\n乙\\\t丙\nR3\t\\\\N\tC:\\\\new\\\\\nR4\t\"甲\t錦\n";
    let copy = "R1\t王錦\t\\N\nR2\ta\"b,c\t錦\\n乙\\t丙\nR3\t\\\\N\tC:\\\\new\\\\\nR4\t\"甲\t錦\n";
    let commas = "R1,王錦,\\N\nR2,a\"b\\,c,錦\\\n乙\t丙\nR3,\\\\N,C:\\\\new\\\\\nR4,\"甲,錦\n";
    let enclosed = "\"R1\",\"王錦\",\\N\r\n\"R2\",\"a\\\"b,c\",\"錦\n乙\t丙\"\r\n\
        \"R3\",\"\\\\N\",\"C:\\\\new\\\\\"\r\n\"R4\",\"\\\"甲\",\"錦\"\r\n";
    let copy_csv = "R1,王錦,\\N\nR2,\"a\"\"b,c\",\"錦\n乙\t丙\"\nR3,\"\\N\",C:\\new\\\nR4,\"\"\"甲\",錦\n";
    for (options, text) in [
        (DUMP, outfile),
        (DUMP, copy),
        ("backslash = true\nquotes = false", commas),
        ("backslash = true", enclosed),
        ("null = '\\N'", copy_csv),
    ] {
        assert_eq!(values(&format!("{BARE}{options}"), text), table, "{text}");
    }
    let batch = format!("A\tB\tC\n{}", copy.replacen("\\N", "NULL", 1));
    assert_eq!(values(&format!("{DUMP}null = 'NULL'"), &batch), table);
}

#[test]
fn escapes_and_other_null_markers_need_an_option() {
    assert_eq!(values(BARE, "NULL,\\N,C:\\new\\\n"), json!([["NULL", null, "C:\\new\\"]]));
    assert_eq!(values(&format!("{BARE}{DUMP}"), "NULL\t\td:\\照片\\a\n"), json!([["NULL", "", "d:\\照片\\a"]]));
    assert_eq!(values(&format!("{BARE}null = ''"), "R1,\"\",\n"), json!([["R1", "", null]]));
    let hive = format!("{BARE}delimiter = \"\\u0001\"\nnull = '\\N'\nquotes = false");
    assert_eq!(values(&hive, "\"五保\"户\x01\\N\x01C:\\new\n"), json!([["\"五保\"户", null, "C:\\new"]]));
    assert_eq!(values(&format!("{BARE}null = \"\\u0000\""), "张三,\0,\r\n"), json!([["张三", null, ""]]));
}

#[test]
fn report_mode_skips_lines_around_the_rows() {
    for text in [
        "A   |B     |C    \r\n----|------|-----\r\nR1  |张三  | NULL\r\nR2  |-     |   -5\r\n\r\n(2 行受影响)\r\n",
        "SQL> select * from t;\n\nA |B   |  C\n--|----|---\nR1|张三|NULL\n\nA |B   |  C\n--|----|---\nR2|-   | -5\n\n\
         2 rows selected.\n\nSQL> spool off\n",
        " A  |  B   | C \n----+------+----\n R1 | 张三 | NULL\n R2 | -    | -5\n(2 rows)\n\n",
    ] {
        let options = "columns = ['A', 'B', 'C']\ndelimiter = '|'\nreport = true\nnull = 'NULL'\ntrailer = 'count'";
        assert_eq!(values(options, text), json!([["R1", "张三", null], ["R2", "-", "-5"]]), "{text}");
    }
}

#[test]
fn report_with_missing_rows_is_rejected() {
    let options = "report = true\ntrailer = 'count'";
    for (rows, expected) in [
        ("1,2\n3,4\n(2 rows)\nA,B\n5,6\n(1 row)\n", Ok(3)),
        ("(0 rows)\n", Ok(0)),
        ("1,a\nb\n(1 row)\n", Ok(2)),
        ("", Err(vec![TRAILER])),
        ("1,2\n3,4\n", Err(vec![TRAILER])),
        ("1,2\n(2 rows)\n", Err(vec![TRAILER])),
        ("1,2\n(1 row)\nA,B\n5,6\n", Err(vec![TRAILER])),
    ] {
        let text = format!("A,B\n-,-\n{rows}");
        assert_eq!(verify(options, text.as_bytes()), expected, "{rows}");
        assert!(verify("report = true", text.as_bytes()).is_ok(), "{rows}");
    }
    assert!(Csv::new(&"trailer = 'count'".parse().unwrap()).is_err());
}

/// The continuation lines of a long field are not parsed as rows, even if they look like rows.
#[test]
fn bad_row_in_a_dump_does_not_affect_other_rows() {
    let long = "R\tS\tT\\\n".repeat(100);
    let text = format!("1\t2\t{long}R\tS\tT\n1\t2\n1\t2\t3\\0\n1\t2\t3\\\n\n1\t2\t3\\\n");
    let whole = Ok(json!({"A": "1", "B": "2", "C": "3\n"}));
    let expected = [Err((1, ROW_TOO_LONG)), Err((102, FIELD_COUNT)), Err((103, NUL)), whole, Err((106, QUOTE))];
    assert_eq!(read(&format!("{BARE}{DUMP}row_limit = 100"), text.as_bytes()), expected);
}

#[test]
fn error_hint_names_the_missing_option() {
    for (line, option) in [
        ("R1,\"a\\\"b,c\",1", Some("`backslash = true`")),
        ("R1,\"甲,1", Some("`quotes = false`")),
        ("(2 rows affected)", Some("`report = true`")),
        ("R1,\0,1", Some(r#"`null = "\u0000"`"#)),
        ("R1,錦,1,2", None),
    ] {
        let mut rows = csv(BARE).rows(Box::new(Cursor::new(gb(line)))).unwrap();
        let hint = rows.next().unwrap().unwrap_err().faults.remove(0).hint;
        assert_eq!(hint.as_deref().and_then(|hint| hint.split_once(", set ")).map(|(_, option)| option), option, "{line}");
    }
}

proptest::proptest! {
    #[test]
    fn mysql_output_round_trips(
        rows in proptest::collection::vec(proptest::array::uniform2("[nN0錦,\"\\\\\n]{0,6}"), 1..5),
        quotes in proptest::bool::ANY,
    ) {
        let field = |text: &str| {
            let text = text.replace('\\', "\\\\").replace('\n', "\\\n");
            if quotes { format!("\"{}\"", text.replace('"', "\\\"")) } else { text.replace(',', "\\,") }
        };
        let text: String = rows.iter().map(|[b, c]| format!("R,{},{}\n", field(b), field(c))).collect();
        let expected: Value = rows.iter().map(|[b, c]| json!(["R", b, c])).collect();
        let options = format!("{BARE}backslash = true\nquotes = {quotes}");
        proptest::prop_assert_eq!(lists(read(&options, &gb(&text))), expected);
    }
}
