//! Converts between the inner XML document of a SOAP message, which uses the element names of hospital systems, and the JSON
//! fields of the settlement API.

use quick_xml::escape::escape;
use serde_json::{Map, Value};

use super::INVALID_MESSAGE;
use errors::Fault;
use formats::xml::{self, XmlRules};
use model::china::{amount_units::is_other_than_yuan, date, money};
use settlement::institution_api::InstitutionCall;

/// Pairs of XML element name and field name, for elements that are not simply the field name in camel case.
const NAMES: [(&str, &str); 16] = [
    ("idCard", "id_number"),
    ("hospitalId", "institution"),
    ("inDate", "admit_date"),
    ("leaveDate", "discharge_date"),
    ("diseaseCode", "icd10"),
    ("serviceType", "service"),
    ("totalExpense", "total"),
    ("insuranceExpense", "in_scope"),
    ("insurancePay", "basic_pay"),
    ("illnessPay", "critical_pay"),
    ("assistPay", "aid_pay"),
    ("personalPay", "personal_pay"),
    ("statementNo", "clearing_no"),
    ("patientName", "name"),
    ("returnCode", "return_code"),
    ("returnMsg", "return_msg"),
];

/// Service types by the numeric codes that the first provincial system used.
const SERVICES: [(&str, &str); 4] =
    [("1", "inpatient"), ("2", "inpatient_major"), ("3", "outpatient_chronic"), ("4", "pharmacy")];

/// Bill fields whose omission changes the assistance amount. Each entry lists the aliases of one field.
const AMOUNT_AFFECTING_FIELDS: [&[&str]; 6] = [
    &["basic_pay", "hifp_pay"],
    &["critical_pay", "hifmi_pay"],
    &["commercial_pay"],
    &["hospital_discount"],
    &["special_pay"],
    &["admit_date"],
];

/// Other fields whose omission selects a default, such as the first settlement, today's date or the full amount.
const DEFAULTED_FIELDS: [&str; 8] = ["id_number", "seq", "date", "first", "amount", "total", "in_scope", "aid_pay"];

/// Parses the XML `payload` of a SOAP message into the JSON fields of a settlement API call. The root is `<request>` with one
/// element per field, and line items are `<lines><line>`.
///
/// # Errors
/// The payload is not such a document, or it exceeds the hub's XML limits.
pub(super) fn given(call: InstitutionCall, payload: &str) -> Result<Map<String, Value>, Fault> {
    let element = request(payload)?;
    let mut given = fields(&element);
    if matches!(call, InstitutionCall::Reverse | InstitutionCall::CheckEligibility) {
        // Ignoring `<refund><amount>` would reverse the full amount, and ignoring `<query><date>` would mean today. Pass them
        // on, so that the settlement API rejects them as unknown fields.
        for (name, value) in
            element.iter().filter(|(name, _)| name.strip_prefix('@').is_none_or(|attribute| affects_result(&snake(attribute))))
        {
            let (name, found) = (snake(name), figures(value));
            if !found.is_empty() && name != "lines" {
                given.entry(name).or_insert(Value::Array(found));
            }
        }
    }
    // Clients write every element they know, even empty ones. An empty list is meaningful only in the daily reconciliation.
    given.retain(|_, value| call == InstitutionCall::CheckDay || !value.as_array().is_some_and(Vec::is_empty));
    Ok(given)
}

fn request(payload: &str) -> Result<Map<String, Value>, Fault> {
    let shape = || {
        Fault::new(INVALID_MESSAGE, "the payload is not a valid document for this service")
            .expected("XML with the root `request`")
    };
    let lists = toml::Value::Array(vec!["line".into()]);
    let table = toml::Table::from_iter([("rows".to_owned(), "request".into()), ("lists".to_owned(), lists)]);
    let rules = XmlRules::new(&table).map_err(|_| shape())?.already_decoded();
    match xml::document(payload.trim_start().as_bytes(), &rules)?.rows.into_iter().next() {
        Some(Ok(row)) => row.data.as_object().cloned().ok_or_else(shape),
        Some(Err(bad)) => Err(bad.faults.into_iter().next().unwrap_or_else(shape)),
        None => Err(shape()),
    }
}

/// Converts the children of an XML element into settlement API fields with snake_case names. A child that is not plain text,
/// such as a nested element, is normally skipped. If omitting it would change an amount or make a default apply, its values are
/// passed on as a list for the settlement API to validate.
fn fields(element: &Map<String, Value>) -> Map<String, Value> {
    let mut fields = Map::new();
    for (name, value) in element.iter().filter(|(name, _)| !name.starts_with('@')) {
        let name = snake(name);
        let Some(value) = field(&name, value) else { continue };
        let value = match fields.remove(&name) {
            Some(other) if affects_result(&name) => merge_values(other, value),
            _ => value,
        };
        fields.insert(name, value);
    }
    for names in AMOUNT_AFFECTING_FIELDS {
        if names.iter().any(|name| fields.get(*name).is_some_and(|value| !figures(value).is_empty())) {
            continue;
        }
        let wrapped = element.iter().filter(|(name, _)| *name != "lines");
        let of = |(name, value): (&String, &Value)| match name.strip_prefix('@') {
            Some(attribute) if names.contains(&snake(attribute).as_str()) => figures(value),
            _ => inside(value, names),
        };
        let found: Vec<Value> = wrapped.flat_map(of).collect();
        if !found.is_empty() {
            fields.insert(names[0].to_owned(), Value::Array(found));
        }
    }
    fields
}

fn affects_result(name: &str) -> bool {
    DEFAULTED_FIELDS.contains(&name) || AMOUNT_AFFECTING_FIELDS.iter().any(|names| names.contains(&name))
}

fn field(name: &str, value: &Value) -> Option<Value> {
    if let Some(Value::Array(lines)) = value.get("line") {
        return Some(lines.iter().filter_map(Value::as_object).map(fields).collect());
    }
    match value.get("#text").unwrap_or(value).as_str().map(str::trim) {
        // An empty `<lines>` element means a day without patients.
        Some("") | None if name == "lines" && !value.is_object() && !value.is_array() => Some(Value::Array(Vec::new())),
        Some("") => None,
        Some(text) if affects_result(name) && text_is_misleading(value, text) => Some(Value::Array(vec![text.into()])),
        Some(text) => {
            let service_code = SERVICES.iter().find(|(number, _)| name == "service" && text == *number);
            Some(service_code.map_or(text, |(_, service)| *service).into())
        }
        None => affects_result(name).then(|| complex_value(name, value)).flatten(),
    }
}

/// Returns whether `text`, the text content of the XML `element`, must not be taken as its value. That is so if an attribute
/// names a unit other than yuan, or if `text` has no nonzero digit but a child element does.
fn text_is_misleading(element: &Value, text: &str) -> bool {
    element.as_object().into_iter().flatten().any(|(name, value)| match name.strip_prefix('@') {
        Some(attribute) => is_other_than_yuan(attribute, value.as_str().unwrap_or_default()),
        None => name != "#text" && figures(&text.into()).is_empty() && !figures(value).is_empty(),
    })
}

/// Extracts the strings with a nonzero digit from the XML element `name`, which is repeated, has child elements, or has its
/// value in an attribute. Returns them as a list, or `None` if there are none. Repeats that agree become one value for
/// `admit_date` and the `DEFAULTED_FIELDS`. Other repeats stay separate, because they may be separate payments.
fn complex_value(name: &str, value: &Value) -> Option<Value> {
    let found = figures(value);
    // Repeated payment elements may be separate payments, so they are never merged.
    let is_repeat = value.is_array() && (DEFAULTED_FIELDS.contains(&name) || name == "admit_date");
    if is_repeat { found.into_iter().reduce(merge_values) } else { (!found.is_empty()).then_some(Value::Array(found)) }
}

/// Merges two values given for the same field. Returns a single value if they are the same amount, date or text, or if one is
/// empty or zero. Returns a list of both if they conflict.
fn merge_values(one: Value, other: Value) -> Value {
    let agree = one.as_str().zip(other.as_str()).is_some_and(|(one, other)| match (money::yuan(one), money::yuan(other)) {
        (Ok(one), Ok(other)) => one == other,
        _ => one == other || date::cn_date(one).is_ok_and(|day| date::cn_date(other).ok() == Some(day)),
    });
    if agree || figures(&other).is_empty() {
        one
    } else if figures(&one).is_empty() {
        other
    } else {
        [one, other].iter().flat_map(figures).collect()
    }
}

/// Collects the strings that contain a nonzero digit, at any depth of a parsed XML element: `12.50` is kept, but `0.00` is not.
/// Attributes usually describe formatting, so they count only if they start with a number.
fn figures(value: &Value) -> Vec<Value> {
    let is_number = |value: &Value| {
        value
            .as_str()
            .is_some_and(|text| text.trim_start_matches([' ', '+', '¥', '￥']).starts_with(|c: char| c.is_ascii_digit()))
    };
    match value {
        Value::String(text) if text.contains(|c: char| c.is_numeric() && c != '0') => vec![text.trim().into()],
        Value::Array(all) => all.iter().flat_map(figures).collect(),
        Value::Object(all) => {
            all.iter().filter(|(name, one)| !name.starts_with('@') || is_number(one)).flat_map(|(_, one)| figures(one)).collect()
        }
        _ => Vec::new(),
    }
}

/// Searches a parsed XML element, at any depth, for elements and attributes whose name in snake_case is in `names`. Returns
/// their strings that contain a nonzero digit.
fn inside(value: &Value, names: &[&str]) -> Vec<Value> {
    let of = |(name, one): (&String, &Value)| {
        if names.contains(&snake(name.trim_start_matches('@')).as_str()) { figures(one) } else { inside(one, names) }
    };
    match value {
        Value::Array(all) => all.iter().flat_map(|one| inside(one, names)).collect(),
        Value::Object(all) => all.iter().flat_map(of).collect(),
        _ => Vec::new(),
    }
}

/// Serializes the response fields as a `<response>` XML document.
pub(super) fn document(response: &Map<String, Value>) -> String {
    let mut text = String::from("<response>");
    // Put the return code first, where readers look for it.
    let first = |name: &str| !name.starts_with("return_");
    let mut all: Vec<(&String, &Value)> = response.iter().collect();
    all.sort_by_key(|(name, _)| first(name));
    all.into_iter().for_each(|(name, value)| element(&mut text, &camel(name), value));
    text + "</response>"
}

fn element(text: &mut String, name: &str, value: &Value) {
    let inner = match value {
        Value::Null => return,
        Value::String(string) => escape(string.as_str()).into_owned(),
        Value::Object(fields) => {
            let mut inner = String::new();
            fields.iter().for_each(|(name, value)| element(&mut inner, &camel(name), value));
            inner
        }
        Value::Array(lines) => {
            let mut inner = String::new();
            lines.iter().for_each(|line| element(&mut inner, "row", line));
            inner
        }
        other => other.to_string(),
    };
    text.extend(["<", name, ">", &inner, "</", name, ">"]);
}

fn snake(name: &str) -> String {
    if let Some((_, field)) = NAMES.iter().find(|(element, _)| *element == name) {
        return (*field).to_owned();
    }
    let mut snake = String::with_capacity(name.len() + 4);
    for c in name.chars() {
        if c.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(c.to_ascii_lowercase());
    }
    snake
}

fn camel(field: &str) -> String {
    if let Some((element, _)) = NAMES.iter().find(|(_, name)| *name == field) {
        return (*element).to_owned();
    }
    // The keys of per-result counts contain upper case and are kept unchanged.
    if field.chars().any(|c| c.is_ascii_uppercase()) {
        return field.to_owned();
    }
    let mut parts = field.split('_');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |name, part| {
        let mut chars = part.chars();
        let head = chars.next().map(|c| c.to_ascii_uppercase());
        name + &head.into_iter().chain(chars).collect::<String>()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn given(payload: &str) -> Result<Map<String, Value>, Fault> {
        super::given(InstitutionCall::Settle, payload)
    }

    #[test]
    fn legacy_and_current_element_names_are_equivalent() {
        let legacy = "<?xml version='1.0' encoding='GBK'?><request><idCard> 1 </idCard><inDate>20170703</inDate><serviceType>1</serviceType>\
                      <totalExpense>5.00</totalExpense><specialPay/><note xsi:type='xsd:string' xmlns:xsi='x'>n</note>\
                      <lines><line><code>a</code><inScope>1</inScope></line></lines></request>";
        let expected = json!({ "id_number": "1", "admit_date": "20170703", "service": "inpatient", "total": "5.00", "note": "n",
            "lines": [{ "code": "a", "in_scope": "1" }] });
        assert_eq!(Value::Object(given(legacy).unwrap()), expected);
        let ours = "<request><idNumber>1</idNumber><admitDate>20170703</admitDate><service>inpatient</service><total>5.00</total>\
                    <note>n</note><lines><line><code>a</code><inScope>1</inScope></line></lines></request>";
        assert_eq!(Value::Object(given(ours).unwrap()), expected);
    }

    /// None of these may count as a zero insurance payment.
    #[test]
    fn rejects_an_amount_that_is_not_a_single_string() {
        let paid = |more: &str| {
            let bill = format!("<request><totalExpense>90</totalExpense><insuranceExpense>80</insuranceExpense>{more}</request>");
            settlement::case::BillAmounts::of_bill(&given(&bill).unwrap(), &[]).map(|amounts| amounts.basic_pay)
        };
        for more in [
            "<insurancePay>50</insurancePay><insurancePay>10</insurancePay>",
            "<insurancePay>50</insurancePay><basicPay>60</basicPay>",
            "<insurancePay><value>60</value></insurancePay>",
            "<insurancePay value='60'/>",
            "<insurancePay value=' ¥60'/>",
            "<insurancePay>0<fund>60</fund></insurancePay>",
            "<insurancePay unit='分'>6000</insurancePay>",
            "<insurancePay currency='USD'>60</insurancePay>",
            "<pay><insurancePay>60</insurancePay></pay>",
        ] {
            assert!(paid(more).is_err(), "{more}");
        }
        for more in [
            "<basicPay>60.00</basicPay><specialPay type='string'/><more><note/></more>",
            "<basicPay>0</basicPay><specialPay value='0'/>",
            "<basicPay unit='元' currency='CNY'>60</basicPay>",
            "<patient><bed>12</bed></patient><remark>1</remark><remark>2</remark><client version='2'/>",
            "<national><hifpPay>60</hifpPay><hifmiPay>0.00</hifmiPay></national>",
            "<items><item><amount>5</amount></item></items>",
        ] {
            assert_eq!(paid(&format!("<insurancePay>60</insurancePay>{more}")).unwrap(), 60.into(), "{more}");
        }
    }

    /// Ignoring the attribute would count the payment as zero and raise the assistance amount.
    #[test]
    fn rejects_a_payment_in_a_request_attribute() {
        let paid = |attributes: &str| {
            let bill =
                format!("<request {attributes}><totalExpense>90</totalExpense><insuranceExpense>80</insuranceExpense></request>");
            settlement::case::BillAmounts::of_bill(&given(&bill).unwrap(), &[]).map(|amounts| amounts.basic_pay)
        };
        assert!(paid("insurancePay='60'").is_err());
        assert_eq!(paid("version='2' date='20170703' insurancePay='0'").unwrap(), 0.into());
    }

    #[test]
    fn ignores_attributes_that_soap_toolkits_add() {
        let written = "<request xmlns='urn:aid:1' xmlns:xsi='http://www.w3.org/2001/XMLSchema-instance' xmlns:ns1='urn:aid:1' \
                       xmlns:soapenv='http://schemas.xmlsoap.org/soap/envelope/' id='id1' xsi:type='ns1:Bill' \
                       soapenv:encodingStyle='http://schemas.xmlsoap.org/soap/encoding/'>\
                       <insurancePay id='id2' xsi:type='ns1:amount'>60</insurancePay><illnessPay xsi:nil='1'/>\
                       <specialPay xsi:type='ns1:amount' xsi:nil='true'/><commercialPay href='#id3'/></request>";
        assert_eq!(Value::Object(given(written).unwrap()), json!({ "basic_pay": "60" }));
    }

    #[test]
    fn repeated_date_does_not_default_to_today() {
        let day = |inner: &str| given(&format!("<request>{inner}</request>")).unwrap()["admit_date"].clone();
        assert_eq!(day("<inDate>20170703</inDate><inDate>2017-07-03</inDate>"), "20170703");
        assert_eq!(day("<inDate>20170703</inDate><inDate>20180102</inDate>"), json!(["20170703", "20180102"]));
        assert_eq!(day("<visit><inDate>20170703</inDate></visit>"), json!(["20170703"]));
    }

    #[test]
    fn xml_limits_reject_hostile_documents() {
        let deep = format!("<request>{}{}</request>", "<a>".repeat(40), "</a>".repeat(40));
        let many = format!("<request><a {}/></request>", (0..70).map(|n| format!("x{n}='' ")).collect::<String>());
        for (text, code) in [
            ("<!DOCTYPE a [<!ENTITY b 'c'>]><request>&b;</request>", xml::DTD),
            ("<request><a>&b;</a></request>", xml::ENTITY),
            (&deep, xml::DEPTH),
            (&many, xml::ATTRIBUTES),
            ("<request>", xml::SYNTAX),
            ("", xml::SYNTAX),
        ] {
            assert_eq!(given(text).unwrap_err().code, code, "{text}");
        }
    }

    #[test]
    fn response_cannot_escape_its_cdata_section() {
        let answer =
            json!({ "aid_pay": "1.00", "return_code": "00000", "x": "]]><a>&", "lines": [{ "idem_key": "k" }], "n": null });
        let text = document(answer.as_object().unwrap());
        assert_eq!(
            text,
            "<response><returnCode>00000</returnCode><assistPay>1.00</assistPay><lines><row><idemKey>k</idemKey></row></lines><x>]]&gt;&lt;a&gt;&amp;</x></response>"
        );
    }
}
