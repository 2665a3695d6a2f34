//! The fixtures are responses from running Axis 1.4, JAX-WS RI 2.3.0 and PHP 8.2 services, with the host name changed.

use serde_json::{Value, json};

use super::{ObjectOptions, rows_of};

/// Returns the rows, or the error code.
fn read(options: &str, response: &str) -> Value {
    let options = format!("operation = 'g'\nupdated = 'updated'\n{options}").parse().unwrap();
    match rows_of(&ObjectOptions { options, ..Default::default() }, response.as_bytes()) {
        Ok(rows) => rows.into_iter().map(|row| row.unwrap().data.into_json()).collect(),
        Err(faults) => faults[0].code.to_string().into(),
    }
}

fn elements(rows: &str) -> String {
    format!("payload = ''\nrows = '{rows}'\n")
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

fn names() -> Value {
    json!(["王𠮷䶮", "李<四>&", null])
}

#[test]
fn encoded_responses_of_axis_and_php_are_read() {
    let (axis, php) = (elements("pageResponse/pageReturn/rows/rows") + "code = 'code'", elements("queryResponse/return/item"));
    for (options, full, empty) in [
        (axis, include_str!("answers/axis.xml"), include_str!("answers/axis.empty.xml")),
        (php, include_str!("answers/php.xml"), include_str!("answers/php.empty.xml")),
    ] {
        let rows = read(&options, full);
        assert_eq!(column(&rows, "name"), names());
        assert_eq!(column(&rows, "bank"), json!([{ "name": "农行" }, { "name": "农行" }, null]));
        assert_eq!(read(&options, empty), json!([]));
    }
    let rows = read("payload = 'textResponse/textReturn'\nrows = 'D/list/r'", include_str!("answers/axis.text.xml"));
    assert_eq!(column(&rows, "name"), json!(["王𠮷䶮", "李<四>&", ""]));
}

#[test]
fn jax_ws_mtom_attachments_are_read() {
    let rows = read(&elements("pageResponse/return/rows"), include_str!("answers/jaxws.mtom.xml"));
    assert_eq!((column(&rows, "name"), column(&rows, "photo")), (names(), json!(["DQotLXBob3RvDQo=", "", null])));
}

/// Otherwise each row would be a list of pairs, without a key or a change time.
#[test]
fn map_keys_become_fields() {
    let (options, response) = (elements("mapsResponse/return/item"), include_str!("answers/php.maps.xml"));
    let rows = read(&options, response);
    assert_eq!(column(&rows, "name"), names());
    assert_eq!(rows[1], json!({ "no": "2", "name": "李<四>&", "updated": "2017-07-03 09:00:01", "bank": { "name": "农行" } }));
    assert_eq!(read(&options, &response.replace(">no<", ">0 &lt;<"))[0]["_x0030__x0020__x003C_"], "1");
    assert_eq!(read(&options, &response.replace(">no<", "><"))[0]["item"], json!({ "key": "", "value": "1" }));
    assert_eq!(read(&options, &response.replace("ns2:Map", "ns2:Pairs"))[0]["item"][0], json!({ "key": "no", "value": "1" }));
    let rows =
        read(&(elements("mapsResponse/mapsReturn/rows/multiRef") + "code = 'code'"), include_str!("answers/axis.maps.xml"));
    assert_eq!((column(&rows, "姓名"), column(&rows, "SUM_x0028_JE_x0029_")), (names(), json!(["480.10", null, null])));
}

/// None of these servers reports a wrong password as a client fault.
#[test]
fn denied_option_identifies_a_rejected_login() {
    let (axis, php) = (include_str!("answers/axis.fault.xml"), include_str!("answers/php.fault.xml"));
    for form in ["payload = ''", ""] {
        let code = |denied: &str, response: &str| read(&format!("{form}\nrows = 'D/list/r'\ndenied = [{denied}]"), response);
        for response in [axis, php, include_str!("answers/jaxws.mtom-fault.xml")] {
            assert_eq!(code("'密码'", response), "CH-3464");
            assert_eq!(code("'停用', '', 'invoke', '1'", &response.replace("错误", "1")), "CH-3460");
        }
        assert_eq!(code("'AUTH_FAILED'", php), "CH-3464");
    }
    let bare = "<Envelope><Body><gResponse><return><![CDATA[<D><code>7</code></D>]]></return></gResponse></Body></Envelope>";
    assert_eq!(read("rows = 'D/list/r'\ncode = 'code'\ndenied = ['7']", bare), "CH-3464");
}

/// The top-level code is `Sender` for any invalid request.
#[test]
fn denied_option_matches_a_subcode() {
    let code = "<e:Code><e:Value>e:Sender</e:Value><e:Subcode><e:Value>s:BadLogin</e:Value></e:Subcode></e:Code>";
    let response = format!("<e:Envelope xmlns:e='x' xmlns:s='y'><e:Body><e:Fault>{code}</e:Fault></e:Body></e:Envelope>");
    assert_eq!(read("rows = 'D/list/r'\ndenied = ['BadLogin']", &response), "CH-3464");
    assert_eq!(read("rows = 'D/list/r'\ndenied = ['Locked', '']", &response), "CH-3460");
}

#[test]
fn an_envelope_in_gbk_is_read() {
    for (options, content) in [
        (elements("gResponse/return/r"), "<r><name>王建国</name></r>"),
        ("rows = 'D/r'".to_owned(), "<![CDATA[<?xml version='1.0' encoding='GBK'?><D><r><name>王建国</name></r></D>]]>"),
    ] {
        let options = format!("operation = 'g'\nupdated = 'updated'\n{options}").parse().unwrap();
        let body = format!("<Body><gResponse><return>{content}</return></gResponse></Body>");
        let response = format!("<?xml version='1.0' encoding='GBK'?>\r\n<Envelope>{body}</Envelope>");
        let rows = rows_of(&ObjectOptions { options, ..Default::default() }, &encoding_rs::GBK.encode(&response).0).unwrap();
        let rows: Value = rows.into_iter().map(|row| row.unwrap().data.into_json()).collect();
        assert_eq!(rows, json!([{ "name": "王建国" }]));
    }
}
