//! Converts verification queries and answers to and from XML for banks that use it, optionally in a SOAP 1.1 envelope.
//!
//! ```xml
//! <AssetQuery><QueryNo/><Name/><IdType/><IdNumber/><AsOf/></AssetQuery>
//! <AssetAnswer><QueryNo/><Name/><IdType/><IdNumber/><Outcome/><Account><AccountNo/><AccountType/><AccountStatus/>
//!   <Currency/><Balance/><WealthValue/><Joint/><LargeOutflow><Date/><Amount/></LargeOutflow></Account></AssetAnswer>
//! <AssetAnswer>… <Item><Kind/><Name/><Number/><Value/><Since/></Item></AssetAnswer>
//! <AssetAnswer>… <Status/><AnsweredAt/><AsOf/><Totals><DepositTotal/><WealthTotal/></Totals></AssetAnswer>
//! <AssetRefusal><QueryNo/><Code/><Pointer/><Expected/></AssetRefusal>
//! ```
//!
//! This module only translates names. An unknown element keeps its name, and a repeated element becomes a list. The common answer
//! validation rejects both.

use quick_xml::escape::partial_escape;
use serde_json::{Map, Value};

use errors::Fault;
use formats::xml::{XmlRules, document};
use model::china::amount_units::is_other_than_yuan;
use verification::{BAD_ANSWER, answer::refusal::Refusal};

/// Maximum size of an answer in bytes, equal to the HTTP client's limit.
const MAX_BYTES: u64 = 64 * 1024;

/// Pairs of XML element and JSON field for an answer. The next constants do the same for its subject and an account.
const ANSWER: &[(&str, &str)] =
    &[("QueryNo", "query_no"), ("Outcome", "outcome"), ("AnsweredAt", "answered_at"), ("AsOf", "as_of")];
const SUBJECT: &[(&str, &str)] = &[("Name", "name"), ("IdType", "id_type"), ("IdNumber", "id_number")];
const ACCOUNT: &[(&str, &str)] = &[
    ("AccountNo", "account_no"),
    ("AccountType", "account_type"),
    ("AccountStatus", "account_status"),
    ("Currency", "currency"),
    ("Balance", "balance"),
    ("WealthValue", "wealth_value"),
    ("Joint", "joint"),
    ("OpenBranchCnaps", "open_branch_cnaps"),
];
/// Pairs of XML element and JSON field for an asset that is not an account.
const ITEM: &[(&str, &str)] = &[("Kind", "kind"), ("Name", "name"), ("Number", "number"), ("Value", "value"), ("Since", "since")];
const OUTFLOW: &[(&str, &str)] = &[("Date", "date"), ("Amount", "amount")];
const TOTALS: &[(&str, &str)] = &[("DepositTotal", "deposit_total"), ("WealthTotal", "wealth_total")];

fn element(name: &str, text: &str) -> String {
    format!("<{name}>{}</{name}>", escaped(text))
}

/// Serializes an asset verification query record as an `<AssetQuery>` XML element.
pub(super) fn query(record: &Value) -> String {
    let subject = &record["subject"];
    let one = |name: &str, value: &Value| element(name, value.as_str().unwrap_or_default());
    let inner = [
        one("QueryNo", &record["query_no"]),
        one("Name", &subject["name"]),
        one("IdType", &subject["id_type"]),
        one("IdNumber", &subject["id_number"]),
        one("AsOf", &record["as_of"]),
    ];
    format!("<AssetQuery>{}</AssetQuery>", inner.concat())
}

/// Serializes the reason why the hub rejected a bank's answer as an `<AssetRefusal>` XML element.
pub(super) fn refusal(refusal: &Refusal) -> String {
    let inner = [
        element("QueryNo", &refusal.query_no),
        element("Code", &refusal.code),
        element("Pointer", &refusal.pointer),
        element("Expected", &refusal.expected),
    ];
    format!("<AssetRefusal>{}</AssetRefusal>", inner.concat())
}

/// Wraps an element in an XML document, with a SOAP 1.1 envelope if `soap` is set.
pub(super) fn wrap_document(inner: &str, soap: bool) -> String {
    const HEAD: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
    if !soap {
        return format!("{HEAD}{inner}");
    }
    let name = "soapenv";
    format!(
        "{HEAD}<{name}:Envelope xmlns:{name}=\"http://schemas.xmlsoap.org/soap/envelope/\"><{name}:Body>{inner}</{name}:Body></{name}:Envelope>"
    )
}

/// Escapes element text. Control characters that XML cannot contain become U+FFFD.
fn escaped(text: &str) -> String {
    let is_forbidden = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    partial_escape(text.replace(is_forbidden, "\u{fffd}")).into_owned()
}

/// Converts a bank's XML or SOAP answer to an asset query into the structure of a JSON answer.
///
/// # Errors
/// The bytes are not a document with exactly one `<AssetAnswer>`.
pub(super) fn answer(bytes: &[u8]) -> Result<Value, Fault> {
    let root = row(bytes, "AssetAnswer").or_else(|_| row(bytes, "Envelope/Body/AssetAnswer"))?;
    let (mut answer, mut subject, mut accounts) = (Map::new(), Map::new(), Vec::new());
    for (name, value) in root {
        if let Some((_, field)) = SUBJECT.iter().find(|(known, _)| *known == name) {
            subject.insert((*field).to_owned(), plain(value, SUBJECT));
        } else if name == "Account" {
            accounts.extend(non_empty_items(value).into_iter().map(account));
        } else if name == "Item" || name == "answers" {
            accounts.extend(non_empty_items(value).into_iter().map(|one| renamed(one, ITEM)));
        } else if name == "Totals" {
            let is_blank = value.as_str().is_some_and(|text| text.trim().is_empty());
            answer.insert("totals".to_owned(), if is_blank { Value::Null } else { renamed(value, TOTALS) });
        } else if name == "Status" {
            // Keep the whole value, because a failure may be reported in a child element or an attribute.
            answer.insert("status".to_owned(), value);
        } else {
            put(&mut answer, ANSWER, name, value);
        }
    }
    answer.insert("subject".to_owned(), Value::Object(subject));
    answer.insert("answers".to_owned(), Value::Array(accounts));
    Ok(Value::Object(answer))
}

fn row(bytes: &[u8], path: &str) -> Result<Map<String, Value>, Fault> {
    let wrong = || Fault::new(BAD_ANSWER, "the answer is not in the agreed format").expected("one AssetAnswer");
    let options = toml::Table::from_iter([("rows".to_owned(), toml::Value::from(path))]);
    let rules = XmlRules::new(&options).map_err(|_| wrong())?.with_size_limit(MAX_BYTES);
    let rows = document(bytes, &rules)?.rows;
    let [Ok(row)] = rows.as_slice() else { return Err(wrong()) };
    row.data.as_object().cloned().ok_or_else(wrong)
}

/// Returns whether `name` is an XML attribute in a bank's answer that can safely be ignored. Most only describe formatting. A
/// currency or unit other than yuan, such as `Ccy="USD"` or `unit="万元"`, cannot be ignored.
///
/// Nor can a period such as `per="year"` if `elements` is the table `ITEM`, because the amount would be read as a monthly wage.
/// On an account, a period is only its term.
fn is_ignorable_attribute(name: &str, value: &Value, elements: &[(&str, &str)]) -> bool {
    let Some(name) = name.strip_prefix('@') else { return false };
    let text = value.as_str().unwrap_or_default();
    match name.to_lowercase().as_str() {
        "per" | "period" | "frequency" | "周期" if elements == ITEM => {
            ["", "month", "monthly", "月", "每月"].contains(&text.to_lowercase().as_str())
        }
        _ => !is_other_than_yuan(name, text),
    }
}

fn put(fields: &mut Map<String, Value>, elements: &[(&str, &str)], name: String, value: Value) {
    if is_ignorable_attribute(&name, &value, elements) {
        return;
    }
    let name = elements.iter().find(|(element, _)| *element == name).map_or(name, |(_, field)| (*field).to_owned());
    // `<Balance>` and `<balance>` together count as a repeated element.
    let value = match fields.remove(&name) {
        Some(first) => Value::Array(vec![first, plain(value, elements)]),
        None => plain(value, elements),
    };
    fields.insert(name, value);
}

/// Returns the text of a parsed XML element, or null if it has none, provided that it has no child elements and only ignorable
/// attributes. Otherwise returns `value` unchanged.
fn plain(value: Value, elements: &[(&str, &str)]) -> Value {
    match value {
        Value::Object(mut members)
            if members.iter().all(|(name, member)| name == "#text" || is_ignorable_attribute(name, member, elements)) =>
        {
            members.remove("#text").unwrap_or_default()
        }
        other => other,
    }
}

/// Returns the occurrences of a repeatable element as a list, without empty ones.
fn non_empty_items(value: Value) -> Vec<Value> {
    let list = if let Value::Array(list) = value { list } else { vec![value] };
    list.into_iter().filter(|one| one != "" && !one.is_null()).collect()
}

fn account(element: Value) -> Value {
    let Value::Object(members) = element else { return element };
    let mut account = Map::new();
    for (name, value) in members {
        if name == "LargeOutflow" {
            let outflows = non_empty_items(value).into_iter().map(|one| renamed(one, OUTFLOW)).collect();
            account.insert("large_outflows".to_owned(), Value::Array(outflows));
        } else {
            put(&mut account, ACCOUNT, name, value);
        }
    }
    Value::Object(account)
}

fn renamed(element: Value, elements: &[(&str, &str)]) -> Value {
    let Value::Object(members) = element else { return element };
    let mut fields = Map::new();
    members.into_iter().for_each(|(name, value)| put(&mut fields, elements, name, value));
    Value::Object(fields)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn serializes_a_query_and_parses_an_answer() {
        let record = json!({ "query_no": "Q-1", "subject": { "name": "王<&>国", "id_type": "01", "id_number": "220171197001010053" }, "as_of": "2017-06-30" });
        let document = query(&record);
        assert!(document.ends_with(
            "<AssetQuery><QueryNo>Q-1</QueryNo><Name>王&lt;&amp;&gt;国</Name><IdType>01</IdType><IdNumber>220171197001010053</IdNumber><AsOf>2017-06-30</AsOf></AssetQuery>"
        ));
        let text = "<AssetAnswer><QueryNo>Q-1</QueryNo><Name>王&lt;&amp;&gt;国</Name><IdType>01</IdType><IdNumber>220171197001010053</IdNumber>\
                    <Outcome>FOUND</Outcome><Account><AccountNo>0001</AccountNo><Currency>CNY</Currency><Balance>5.00</Balance><Joint>true</Joint>\
                    <LargeOutflow><Date>2017-03-01</Date><Amount>9.00</Amount></LargeOutflow></Account></AssetAnswer>";
        let read = answer(text.as_bytes()).unwrap();
        assert_eq!((&read["subject"], &read["outcome"]), (&record["subject"], &json!("FOUND")));
        assert_eq!(answer(wrap_document(text, true).as_bytes()).unwrap(), read, "in an envelope it is the same");
        let account = &read["answers"][0];
        assert_eq!(
            (&account["balance"], &account["joint"], &account["large_outflows"][0]["amount"]),
            (&json!("5.00"), &json!("true"), &json!("9.00"))
        );
    }

    #[test]
    fn status_and_totals_have_elements() {
        for (inner, field, expected) in [
            ("<Status>FAILED</Status>", "status", json!("FAILED")),
            ("<Status><Code>FAILED</Code></Status>", "status", json!({ "Code": "FAILED" })),
            ("<Status code='FAILED'>9</Status>", "status", json!({ "@code": "FAILED", "#text": "9" })),
            (
                "<Totals><DepositTotal Ccy='CNY'>5.00</DepositTotal><WealthTotal>0.00</WealthTotal></Totals>",
                "totals",
                json!({ "deposit_total": "5.00", "wealth_total": "0.00" }),
            ),
            ("<Totals/>", "totals", Value::Null),
        ] {
            let text = format!("<AssetAnswer><QueryNo>Q-1</QueryNo>{inner}</AssetAnswer>");
            assert_eq!(answer(text.as_bytes()).unwrap().get(field), Some(&expected), "{inner}");
        }
    }

    /// Ignoring such an attribute would count dollars, or units of ten thousand, as yuan.
    #[test]
    fn an_attribute_that_changes_an_amount_is_kept_for_validation() {
        for (account, expected) in [
            ("><Balance Ccy='USD'>5</Balance>", json!({ "balance": { "@Ccy": "USD", "#text": "5" } })),
            (" unit='万元'><Balance>5</Balance>", json!({ "@unit": "万元", "balance": "5" })),
            (" unit='元'><Balance Ccy='CNY'>5</Balance>", json!({ "balance": "5" })),
            (
                " period='12'><Balance multiplier='1000'>5</Balance>",
                json!({ "balance": { "@multiplier": "1000", "#text": "5" } }),
            ),
            ("><LargeOutflow xmlns:x='urn:x' x:nil='true'/>", json!({ "large_outflows": [] })),
        ] {
            let text = format!("<AssetAnswer><Account{account}</Account></AssetAnswer>");
            assert_eq!(answer(text.as_bytes()).unwrap()["answers"][0], expected);
        }
        for (per, expected) in [("year", json!({ "@per": "year", "#text": "5" })), ("Month", json!("5"))] {
            let text = format!("<AssetAnswer><Item><Value per='{per}'>5</Value></Item></AssetAnswer>");
            assert_eq!(answer(text.as_bytes()).unwrap()["answers"][0]["value"], expected);
        }
    }

    /// `单位` can mean an organisation or a unit of money.
    #[test]
    fn a_unit_attribute_that_names_an_organisation_is_ignored() {
        let is_kept = |attribute: &str| {
            let text = format!("<AssetAnswer {attribute}><Account {attribute}><Balance>5</Balance></Account></AssetAnswer>");
            answer(text.as_bytes()).unwrap().to_string().contains('@')
        };
        for attribute in ["单位='工商银行'", "单位='工行长春分行'", "unitCode='ICBC'"] {
            assert!(!is_kept(attribute), "{attribute}");
        }
        for attribute in ["单位='万元'", "单位='分'", "单位='万元，工商银行'", "unitCode='USD'", "unitCode='102'"]
        {
            assert!(is_kept(attribute), "{attribute}");
        }
    }

    /// A second spelling of an element must not overwrite the first.
    #[test]
    fn an_element_with_the_name_of_a_field_is_not_lost() {
        let accounts = |inner: &str| answer(format!("<AssetAnswer>{inner}</AssetAnswer>").as_bytes()).unwrap()["answers"].clone();
        assert_eq!(accounts("<answers><balance>9</balance></answers>"), json!([{ "balance": "9" }]));
        assert_eq!(accounts("<Account><Balance>9</Balance><balance>0</balance></Account>"), json!([{ "balance": ["9", "0"] }]));
    }

    #[test]
    fn rejects_documents_that_are_not_one_answer() {
        for text in [
            "",
            "hello",
            "<AssetAnswer>",
            "<Other/>",
            "<AssetAnswer/><AssetAnswer/>",
            "<!DOCTYPE a [<!ENTITY x \"y\">]><AssetAnswer>&x;</AssetAnswer>",
        ] {
            assert!(answer(text.as_bytes()).is_err(), "{text}");
        }
    }

    #[test]
    fn unknown_and_repeated_elements_are_kept_for_validation() {
        let text = "<AssetAnswer a='1'><Account><BalanceAmount>5</BalanceAmount><Balance b='1'>6</Balance></Account><Account>7</Account>\
                    <Outcome>NONE</Outcome><Outcome>FOUND</Outcome></AssetAnswer>";
        let read = answer(text.as_bytes()).unwrap();
        assert_eq!(read["answers"], json!([{ "BalanceAmount": "5", "balance": "6" }, "7"]));
        assert_eq!(read["outcome"], json!(["NONE", "FOUND"]));
    }
}
