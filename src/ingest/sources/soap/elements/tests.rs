//! The fixtures were written by Mono's `XmlSerializer` (as used by ASMX), Mono's WCF, Python's Spyne and Java 8's JAX-WS.

use serde_json::{Value, json};

use super::super::{
    Operation,
    content::SoapResponse,
    response::{ResponseParser, check_return_code},
};
use formats::options;

const DATASET: &str = "rows = 'setResponse/setResult/diffgram/NewDataSet/Table'\ntotal = 'total'";
const WCF: &str = "rows = 'listResponse/listResult/Rows/Person'\ntotal = 'Total'";
const WCF_CODED: &str = "rows = 'listResponse/listResult/Rows/Person'\ntotal = 'Total'\ncode = 'Code'";
const SPYNE: &str = "rows = 'listResponse/listResult/Person'";

/// Returns the rows and the total, `null` for a blank response, or the error code.
fn read(options: &str, response: &str) -> Value {
    let table: toml::Table = format!("operation = 'g'\npayload = ''\nupdated = 't'\n{options}").parse().unwrap();
    let operation: Operation = options::read(&table).unwrap();
    let document = match ResponseParser::new(&operation).unwrap().read(response.as_bytes()) {
        Ok(SoapResponse::Document(document)) => document,
        Ok(SoapResponse::Blank(_)) => return Value::Null,
        Ok(SoapResponse::Fault { fault, .. }) | Err(fault) => return fault.code.to_string().into(),
    };
    if let Some((_, fault)) = check_return_code(&operation, &document) {
        return fault.code.to_string().into();
    }
    let total = operation.total.and_then(|name| document.header.get(&name).cloned());
    let rows = document.rows.into_iter();
    let rows = rows.map(|row| row.map_or_else(|bad| bad.faults[0].code.to_string().into(), |row| row.data.into_json()));
    json!([rows.collect::<Vec<Value>>(), total])
}

fn envelope(body: &str) -> String {
    format!("<s:Envelope xmlns:s='x'><s:Body>{body}</s:Body></s:Envelope>")
}

#[test]
fn responses_of_real_serialisers_are_read() {
    let first = json!({ "NO": "1", "XM": "王一", "JE": "480.10" });
    let both = json!([first, { "NO": "2", "XM": "李四", "JE": null }]);
    let cases = [
        // Includes a changed row, a deleted row and a row error.
        (DATASET, include_str!("dataset.xml"), json!([[first, { "NO": "2", "XM": "李四" }], "2"])),
        (DATASET, include_str!("dataset.empty.xml"), json!([[], "2"])),
        (DATASET, include_str!("dataset.no-table.xml"), Value::Null),
        (DATASET, include_str!("dataset.other-table.xml"), json!("CH-3462")),
        (WCF_CODED, include_str!("wcf.xml"), json!([both, "2"])),
        (WCF, include_str!("wcf.empty.xml"), json!([[], "2"])),
        (WCF_CODED, include_str!("wcf.null-list.xml"), json!([[], "2"])),
        (WCF, include_str!("wcf.null-list.xml"), Value::Null),
        (WCF_CODED, include_str!("wcf.null.xml"), Value::Null),
        (SPYNE, include_str!("spyne.xml"), json!([both, null])),
        (SPYNE, include_str!("spyne.empty.xml"), json!([[], null])),
        (SPYNE, include_str!("spyne.null.xml"), Value::Null),
        (SPYNE, include_str!("wcf.xml"), json!("CH-3462")),
        (WCF_CODED, include_str!("spyne.xml"), json!("CH-3462")),
    ];
    for (at, (options, response, expected)) in cases.into_iter().enumerate() {
        assert_eq!(read(options, response), expected, "case {at}");
    }
}

/// In JAX-WS a list has no element of its own, so an empty list leaves no trace. In `rpc` style it has one.
#[test]
fn jax_ws_responses_are_read() {
    let options = "rows = 'pageResponse/return/rows'\ncode = 'code'\ntotal = 'total'\nlists = ['tags']";
    let second =
        json!({ "no": "2", "name": "李<四>&", "amount": null, "updated": "2023-11-15T06:13:21.500+08:00", "tags": ["a"] });
    assert_eq!(read(options, include_str!("jaxws.xml"))[0][1], second);
    assert_eq!(read(options, include_str!("jaxws.empty.xml")), json!([[], "3"]));
    assert_eq!(read("rows = 'listResponse/return/item'", include_str!("jaxws.rpc-empty.xml")), json!([[], null]));
}

#[test]
fn diffgram_previous_rows_do_not_become_header_values() {
    let response = include_str!("dataset.xml").replace("<XM>张三</XM>", "<code>9</code>");
    let response = response.replace("<setResult>", "<code>00000</code><setResult>");
    assert_eq!(read(&format!("{DATASET}\ncode = 'code'"), &response)[0].as_array().unwrap().len(), 2);
}

#[test]
fn only_an_empty_list_is_an_empty_page() {
    let (bare, coded) = ("rows = 'g/return'", "rows = 'g/return/rows'\ncode = 'code'\ntotal = 'total'\nbusy = ['9']");
    let good = |rest: &str| format!("<g><return><code>00000</code>{rest}</return></g>");
    let (empty, shape) = (json!([[], null]), json!("CH-3462"));
    let cases = [
        (bare, "<g/>".to_owned(), &empty),
        (bare, "<g><return xsi:nil='true'/></g>".to_owned(), &Value::Null),
        (bare, String::new(), &shape),
        (bare, "<other/>".to_owned(), &shape),
        (bare, "<g>busy</g>".to_owned(), &shape),
        (bare, "<g error='busy'/>".to_owned(), &shape),
        (bare, "<g><error>busy</error></g>".to_owned(), &shape),
        (bare, "<g><return>busy</return></g>".to_owned(), &shape),
        (bare, "<Fault><faultcode>Server</faultcode></Fault>".to_owned(), &json!("CH-3460")),
        (coded, good("<page>3</page>"), &empty),
        (coded, good("<rows xsi:nil='true'/>"), &empty),
        (coded, good("<paging><page>3</page><total>7</total></paging>"), &json!([[], "7"])),
        (coded, good("<rows xsi:nil='true'/>").replace("00000", "90001"), &json!("CH-3461")),
        (coded, good("<items><no>1</no></items>"), &shape),
        (coded, good("<error><wait>5</wait></error>").replace("00000", "9"), &json!("CH-3461")),
        (coded, "<failure><code>9</code></failure>".to_owned(), &json!("CH-3461")),
        (coded, good("<items><no>1</no><code>13800000000</code></items>"), &shape),
        (coded, good("<total>1</total><items><total>5</total></items>"), &shape),
        (coded, good("<data><total>1</total><rows><no>1</no></rows></data>"), &shape),
        (coded, good("<data>&lt;rows/></data>"), &shape),
        (coded, good("<data>[ { \"no\": 1 } ]</data>"), &shape),
        (coded, "<g><return href='#a'/></g><multiRef><code>00000</code></multiRef>".to_owned(), &shape),
    ];
    for (options, body, expected) in cases {
        assert_eq!(&read(options, &envelope(&body)), expected, "{body}");
    }
}

/// The limits of a row do not apply to the whole page.
#[test]
fn bad_row_in_a_long_page_does_not_affect_other_rows() {
    let rows = "<return><a>1</a></return>".repeat(5001);
    let page = read("rows = 'g/return'", &envelope(&format!("<g><return><a>&x;</a></return>{rows}</g>")));
    assert_eq!((&page[0][0], &page[0][5001]), (&json!("CH-3453"), &json!({ "a": "1" })));
}
