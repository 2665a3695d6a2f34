//! Sample rows, modified with unusual values that occur in real provincial data.

use adapter::spec::AdapterSpec;
use serde_json::json;

use super::{value_forms::outputs_without_remarks, *};

/// Returns a function that changes one field of the object's first valid row and maps it.
fn record_of(system: &str, object: &'static str) -> impl Fn(&str, Value) -> Value {
    let (spec, registry) = (AdapterSpec::load(&Path::new("adapters").join(system)).unwrap(), value_forms::registry());
    let of = spec.object(object).unwrap();
    let mut rows = adapter_tools::fields::samples(&spec, of).into_iter().flat_map(|sample| sample.rows);
    let row =
        rows.find(|row| outputs_without_remarks(of, &registry, row).is_some_and(|(outputs, _)| !outputs.is_empty())).unwrap();
    move |field, value| {
        let mut row = row.clone();
        row.data[field] = value;
        outputs_without_remarks(spec.object(object).unwrap(), &registry, &row)
            .map_or(Value::Null, |(mut outputs, _)| outputs.remove(0).record)
    }
}

#[test]
fn counts_in_units_of_ten_thousand_are_exact() {
    let record = record_of("disaster-report", "REPORT");
    let people = |text: &str| record("indicators", json!({ "A02": text }))["indicators"]["A02"].clone();
    let refused = (1..1_000).filter(|n| people(&format!("{}.{:02}万人", n / 100, n % 100)) != n * 100).count();
    assert_eq!(refused, 0);
    for text in ["1.13万", "11,300", "１１３００人"] {
        assert_eq!(people(text), 11_300, "{text}");
    }
    for text in ["2.5", "1.00005万人", "1,13万人", "11 3"] {
        assert_eq!(people(text), Value::Null, "{text}");
    }
}

#[test]
fn numbers_dictated_in_groups_are_masked() {
    let record = record_of("hotline", "EVENT");
    for number in
        ["220171 19700101 0053", "220171-1970-0101-005X", "6228 6502 2017 1234 568", "（0431）8890 1234", "138 000 00000"]
    {
        assert_eq!(record("content", json!(format!("号码{number}。")))["content"], "号码***。");
    }
    let harmless = "2017-07-03 2017-07-05，2014 2015 2016 2017年共13800元";
    assert_eq!(record("content", json!(harmless))["content"], harmless);
}

#[test]
fn marriage_accepts_numeric_passports_and_officer_cards() {
    let record = record_of("marriage", "HYDJ");
    for (field, side) in [("NFSFZH", "male"), ("VFSFZH", "female")] {
        for document in ["751234567", "01234567", "军字第2001988号"] {
            let person = &record(field, json!(document))[side];
            assert!(person["name"].is_string() && person["id_number"].is_null(), "{document}");
        }
    }
}

#[test]
fn filing_role_and_status_are_not_misread_from_keywords() {
    let record = record_of("assist-oversight", "BA");
    for (unit, role) in [("镇赉县民政局副局长", "5"), ("县民政局基层政权和社区建设科", "5"), ("镇赉县坦途镇民政助理", "4")]
    {
        assert_eq!(record("单位及职务", json!(unit))["official"]["role"], role, "{unit}");
    }
    for (remark, status) in [("未停保", "valid"), ("户主无退休金", "valid"), ("拟取消", "valid"), ("未退休，已停保", "ended")]
    {
        assert_eq!(record("备注", json!(remark))["status"], status, "{remark}");
    }
}
