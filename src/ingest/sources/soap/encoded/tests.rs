//! The responses have the shapes that Axis 1 and PHP produce.

use serde_json::{Value, json};

use super::super::{Operation, content::SoapResponse, response::ResponseParser};
use formats::options;

const ENCODED: &str = "s:encodingStyle='http://schemas.xmlsoap.org/soap/encoding/'";
const ELEMENTS: &str = "payload = ''\nrows = 'gResponse/return/rows/item'";

/// Returns the rows and the total, or the error code.
fn read(options: &str, style: &str, response: &str, siblings: &str) -> Value {
    let table: toml::Table = format!("operation = 'g'\nupdated = 't'\n{options}").parse().unwrap();
    let operation: Operation = options::read(&table).unwrap();
    let envelope = format!("<s:Envelope><s:Body><n:gResponse {style}>{response}</n:gResponse>{siblings}</s:Body></s:Envelope>");
    match ResponseParser::new(&operation).unwrap().read(envelope.as_bytes()) {
        Ok(SoapResponse::Document(document)) => {
            let rows: Vec<Value> = document.rows.into_iter().map(|row| row.unwrap().data.into_json()).collect();
            json!([rows, document.header.get("total")])
        }
        Ok(SoapResponse::Fault { fault, .. } | SoapResponse::Blank(fault)) | Err(fault) => fault.code.to_string().into(),
    }
}

fn multi_ref(id: usize, content: &str) -> String {
    format!("<multiRef id='id{id}' enc:root='0' {ENCODED} xsi:type='n:T' xmlns:n='urn:n'>{content}</multiRef>")
}

#[test]
fn axis_references_are_resolved() {
    let siblings = [
        multi_ref(0, "<total href='#id3'/><rows enc:arrayType='n:T[2]'><item href='#id1'/><item href='#id2'/></rows>"),
        multi_ref(2, "<no xsi:type='xsd:string'>2</no><name xsi:type='xsd:string' xsi:nil='true'/><total href='#id4'/>"),
        multi_ref(3, "2"),
        multi_ref(4, "480.10"),
        multi_ref(5, "<name>李&amp;&#x56DB;</name><home href='#id1'/>"),
        multi_ref(1, "<no xsi:type='xsd:string'>1</no><total href='#id4'/><member href='#id5'/>"),
    ];
    let first = json!({ "no": "1", "total": "480.10", "member": { "name": "李&四", "home": null } });
    let expected = json!([[first, { "no": "2", "name": null, "total": "480.10" }], "2"]);
    assert_eq!(read(ELEMENTS, ENCODED, "<return href='#id0'/>", &siblings.concat()), expected);
    let empty = multi_ref(0, "<rows enc:arrayType='n:T[0]' xsi:type='enc:Array'/>");
    assert_eq!(read(ELEMENTS, ENCODED, "<return href='#id0'/>", &empty), json!([[], null]));
    let text = multi_ref(0, "&lt;D>&lt;r no='1'/>&lt;/D>");
    assert_eq!(read("rows = 'D/r'", ENCODED, "<return href='#id0'/>", &text), json!([[{ "@no": "1" }], null]));
}

/// The second row must get the bank, not the reference to it.
#[test]
fn value_shared_by_two_rows_appears_in_both() {
    let page = |rows: &str| format!("<return><rows>{rows}</rows></return>");
    let expected = json!([[{ "@id": "7", "bank": { "no": "1" } }, { "bank": { "no": "1" } }], null]);
    for (id, reference) in [("id='ref1'", "href='#ref1'"), ("enc:id='ref1'", "enc:ref='ref1'")] {
        let rows = format!("<item id='7' xmlns:ref='urn:r'><bank {id}><no>1</no></bank></item><item><bank {reference}/></item>");
        assert_eq!(read(ELEMENTS, ENCODED, &page(&rows), ""), expected);
    }
    let literal = page("<item><a href='#top'/><b>encodingStyle</b></item>");
    assert_eq!(read(ELEMENTS, "", &literal, ""), json!([[{ "a": { "@href": "#top" }, "b": "encodingStyle" }], null]));
}

/// With `preserveObjectReferences`, only the first of the rows that share a phone number contains it.
#[test]
fn wcf_references_are_resolved() {
    let rows = "<item z:Id='3'><tel z:Id='4'>1380</tel></item><item z:Id='5' i:type='Shop'><tel z:Ref='4' i:nil='true'/></item>";
    let page = format!("<return z:Id='1' xmlns:z='{}'><rows z:Id='2' z:Size='2'>{rows}</rows></return>", super::WCF_NAMESPACE);
    assert_eq!(read(ELEMENTS, "", &page, ""), json!([[{ "tel": "1380" }, { "@type": "Shop", "tel": "1380" }], null]));
}

#[test]
fn dangling_deep_and_exploding_references_are_rejected() {
    let code = |siblings: &str| read(ELEMENTS, ENCODED, "<return href='#id0'/>", siblings);
    assert_eq!((code(""), code(&multi_ref(0, "1").repeat(2))), (json!("CH-3463"), json!("CH-3463")));
    let chain = |length: usize, times: usize| {
        let links = (0..length).map(|id| multi_ref(id, &format!("<a href='#id{}'/>", id + 1).repeat(times)));
        links.chain([multi_ref(length, &"x".repeat(100_000))]).collect::<String>()
    };
    assert_eq!((code(&chain(200, 1)), code(&chain(40, 2))), (json!("CH-3454"), json!("CH-2081")));
}
