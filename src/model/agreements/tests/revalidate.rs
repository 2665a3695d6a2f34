//! Copies that are queued while their partner's agreements expire or change.

use super::*;
use crate::agreements::masking::MaskingContext;

const LAST_DAY: Date = date!(2017 - 07 - 03);
const DAY_AFTER: Date = date!(2017 - 07 - 04);
const FIELDS: &str = "fields = { payment_no = 'plain', payee_name = 'masked' }";

/// Builds a bank whose agreements share one dataset and purpose. Each tuple is the last day, the division and extra TOML.
fn bank(all: &[(&str, &str, &str)]) -> Agreements {
    bank_of("", all)
}

/// Like `bank`, with the partner's own codes.
fn bank_of(codes: &str, all: &[(&str, &str, &str)]) -> Agreements {
    let mut text = format!("slug = 'bank'\nname = '银行'\ncodes = [{codes}]\n[transport]\nkind = 'mailbox'\n");
    for (number, (until, division, rest)) in all.iter().enumerate() {
        text += &format!(
            "[[agreement]]\nid = 'a{number}'\ndataset = 'assistance-payment'\npurpose = 'payroll'\nlegal_basis = '…'\n\
             valid_from = '2017-01-01'\nvalid_to = '{until}'\ndivisions = ['{division}']\n{rest}\n"
        );
    }
    let (_guard, dir) = folder(&[("bank.toml", &text)]);
    Agreements::load(&dir, &keys()).unwrap()
}

fn is_permitted(agreements: &Agreements, copy: &Outgoing) -> bool {
    agreements.permit(&copy.subscription, &copy.event.clone().into_raw(), DAY_AFTER).is_ok()
}

/// Sharing the purpose is not enough.
#[test]
fn copy_of_expired_agreement_needs_a_successor_that_allows_as_much() {
    let with = |more: &str| format!("{FIELDS}\n{more}");
    let (own_bank, other_bank) = (with("where = { bank_code = 'JLBANK' }"), with("where = { bank_code = 'ICBC' }"));
    let (short, amount) = (with("division_digits = 4"), "fields = { payment_no = 'plain', amount = 'plain' }");
    let by_amount = format!("{amount}\nwhere = {{ amount = '480.00' }}");
    for (ended, next, expected) in [
        (("22", FIELDS), ("22", FIELDS), true),
        (("22", FIELDS), ("220102", FIELDS), true),
        (("220102", FIELDS), ("220202", FIELDS), false),
        (("22", FIELDS), ("22", "fields = { payment_no = 'plain' }"), false),
        (("22", FIELDS), ("22", "fields = { payment_no = 'plain', payee_name = 'hashed' }"), false),
        (("22", FIELDS), ("22", "fields = { payment_no = 'plain', payee_name = 'plain', amount = 'plain' }"), true),
        // The copy shows neither the bank nor the county.
        (("22", &own_bank), ("22", &own_bank), true),
        (("22", &own_bank), ("22", &other_bank), false),
        (("22", amount), ("22", &by_amount), true),
        (("220102", &short), ("220102", &short), true),
        (("220102", &short), ("220103", &short), false),
    ] {
        let agreements = bank(&[("2017-07-03", ended.0, ended.1), ("2027-12-31", next.0, next.1)]);
        let copy = agreements.outgoing(&event("upsert", record()), LAST_DAY).remove(0);
        assert_eq!((copy.agreement.as_str(), is_permitted(&agreements, &copy)), ("a0", expected), "{ended:?} {next:?}");
    }
}

#[test]
fn expired_agreement_does_not_block_copies_of_another() {
    let (own_bank, other_bank) =
        (format!("{FIELDS}\nwhere = {{ bank_code = 'JLBANK' }}"), format!("{FIELDS}\nwhere = {{ bank_code = 'ICBC' }}"));
    for ended in [
        ("2017-07-03", "220202", FIELDS),
        ("2017-07-03", "22", "fields = { amount = 'plain' }\nwhere = { amount = '1.00' }"),
        ("2017-07-02", "22", &other_bank),
    ] {
        let agreements = bank(&[ended, ("2027-12-31", "220102", &own_bank)]);
        let copy = agreements.outgoing(&event("upsert", record()), LAST_DAY).remove(0);
        assert_eq!((copy.agreement.as_str(), is_permitted(&agreements, &copy)), ("a1", true), "{ended:?}");
    }
}

#[test]
fn blocks_copies_whose_agreement_was_removed() {
    let before = bank(&[("2027-12-31", "22", FIELDS)]);
    let copy = |op: &str| before.outgoing(&event(op, record()), LAST_DAY).remove(0);
    for (now, expected) in [(("2027-12-31", "2201", FIELDS), true), (("2027-12-31", "2202", FIELDS), false)] {
        assert_eq!(["upsert", "event"].map(|op| is_permitted(&bank(&[now]), &copy(op))), [expected; 2], "{now:?}");
        assert!(is_permitted(&bank(&[now]), &copy("delete")), "a delete removes what the partner already has");
    }
    let mut of_another_dataset = copy("event");
    of_another_dataset.event.kind = "funeral-record.event".to_owned();
    assert!(!is_permitted(&before, &of_another_dataset));
}

/// The delete must also lose a key that the remaining agreement does not show in plain form.
#[test]
fn agreement_of_another_purpose_permits_only_deletes() {
    let agreements = bank(&[("2027-12-31", "22", &format!("key = ['payment_no']\n{FIELDS}"))]);
    let revalidate = |op: &str, now: &Agreements| {
        let made = agreements.outgoing(&event(op, record()), LAST_DAY).remove(0).event;
        now.permit(&"bank".into(), &Event { purpose: Some("audit".to_owned()), ..made }, DAY_AFTER)
    };
    assert_eq!(revalidate("upsert", &agreements).unwrap_err().code, AGREEMENT_ENDED);
    assert_eq!(revalidate("delete", &agreements).unwrap(), None);
    for now in [("2027-12-31", "22", "fields = { payment_no = 'hashed' }"), ("2017-07-03", "22", FIELDS)] {
        assert_eq!(revalidate("delete", &bank(&[now])).unwrap().unwrap().data.record, json!({}), "{now:?}");
    }
}

/// The trailing zeros of a province code must not be mistaken for truncation.
#[test]
fn county_agreement_does_not_permit_a_province_record() {
    let of_province = Event { division: "220000000000".to_owned(), ..event("upsert", record()) };
    let copy = bank(&[("2027-12-31", "22", FIELDS)]).outgoing(&of_province, LAST_DAY).remove(0);
    for (digits, expected) in [(12, false), (4, false), (2, true)] {
        let now = bank(&[("2027-12-31", "220102", &format!("division_digits = {digits}\n{FIELDS}"))]);
        assert_eq!(is_permitted(&now, &copy), expected, "{digits}");
    }
}

/// For example, an institution has moved to another partner.
#[test]
fn blocks_records_that_the_partner_no_longer_owns() {
    for (form, codes, expected) in [
        ("plain", "'ICBC', 'JLBANK'", true),
        ("plain", "'ICBC'", false),
        // The copy does not show its owner.
        ("hashed", "'ICBC'", true),
        ("hashed", "", false),
    ] {
        let rest = format!("own = 'bank_code'\nfields = {{ bank_code = '{form}' }}");
        let of = |codes: &str| bank_of(codes, &[("2027-12-31", "22", &rest)]);
        let copy = |op: &str| of("'JLBANK'").outgoing(&event(op, record()), LAST_DAY).remove(0);
        assert_eq!(["upsert", "delete"].map(|op| is_permitted(&of(codes), &copy(op))), [expected, true], "{form} {codes}");
    }
}

/// Permission to look up one case must not release the queue of a removed push agreement.
#[test]
fn on_request_agreement_permits_only_its_own_copies() {
    let on_request = bank(&[("2027-12-31", "22", &format!("when = 'requested'\n{FIELDS}"))]);
    let mut copy = on_request.on_request("bank", &event("upsert", record()), LAST_DAY).unwrap();
    assert!(!is_permitted(&on_request, &copy), "a source record must not be pushed without a request");
    "/systems/community-services".clone_into(&mut copy.event.source);
    assert!(is_permitted(&on_request, &copy));
    copy.event.purpose = Some("statistics".to_owned());
    assert!(!is_permitted(&on_request, &copy));
}

/// For example, a number was listed as `plain` by mistake.
#[test]
fn removes_fields_that_the_agreement_no_longer_shows() {
    let of = |more: &str| bank(&[("2027-12-31", "22", &format!("[agreement.fields]\npayment_no = 'plain'\n{more}"))]);
    let copy = |agreements: &Agreements| agreements.outgoing(&event("upsert", record()), LAST_DAY).remove(0).event;
    let revalidate = |now: &Agreements, copy: &Event| now.permit(&"bank".into(), &copy.clone().into_raw(), DAY_AFTER).unwrap();
    let bare = copy(&of(""));
    for field in ["payee_name", "account_no", "amount"] {
        let forms = Form::ALL.map(|form| (form, of(&format!("{field} = '{form}'"))));
        for (before, made) in forms.iter().map(|(form, agreements)| (form, copy(agreements))).filter(|(_, made)| *made != bare) {
            assert_eq!(revalidate(&of(""), &made).as_ref(), Some(&bare), "{field} {before}");
            for (form, now) in &forms {
                let stays = form == before || matches!(form, Form::Plain | Form::Screened);
                assert_eq!(revalidate(now, &made).as_ref(), (!stays).then_some(&bare), "{field}: {before}, then {form}");
            }
        }
    }
    let county = bank(&[("2027-12-31", "22", "division_digits = 6\nfields = { payment_no = 'plain' }")]);
    assert_eq!((revalidate(&county, &bare), revalidate(&county, &copy(&county))), (Some(copy(&county)), None));
    let others =
        bank(&[("2027-12-31", "22", "where = { amount = '1.00' }\nfields = { payment_no = 'plain', amount = 'plain' }")]);
    assert!(others.permit(&"bank".into(), &copy(&of("amount = 'plain'")), DAY_AFTER).is_err());
}

#[test]
fn delete_loses_a_key_whose_form_has_changed() {
    let of = |form: &str| bank(&[("2027-12-31", "22", &format!("key = ['account_no']\nfields = {{ account_no = '{form}' }}"))]);
    let made = of("plain").outgoing(&event("delete", record()), LAST_DAY).remove(0).event;
    let revalidate = |form| of(form).permit(&"bank".into(), &made, DAY_AFTER).unwrap().map(|revalidate| revalidate.data.record);
    assert_eq!([revalidate("plain"), revalidate("hashed")], [None, Some(json!({}))]);
}

#[test]
fn permits_a_copy_whose_where_field_was_hidden() {
    let wanted = format!("where = {{ account_no = {} }}", record()["account_no"]);
    let of = |form: Form| bank(&[("2027-12-31", "22", &format!("{wanted}\nfields = {{ account_no = '{form}' }}"))]);
    for form in [Form::Masked, Form::Hashed, Form::Encrypted] {
        assert!(is_permitted(&of(Form::Plain), &of(form).outgoing(&event("upsert", record()), LAST_DAY).remove(0)), "{form}");
    }
}

#[test]
fn removes_inner_fields_from_every_element() {
    let of = |more: &str| bank(&[("2027-12-31", "22", &format!("fields = {{ 'members.name' = 'masked'{more} }}"))]);
    let family = event("upsert", json!({ "members": [{ "name": "张三", "age": 3 }, null, { "name": "李四", "age": 4 }] }));
    let [wide, narrow] = [", 'members.age' = 'plain'", ""].map(|more| of(more).outgoing(&family, LAST_DAY).remove(0).event);
    assert_eq!(of("").permit(&"bank".into(), &wide, DAY_AFTER).unwrap(), Some(narrow));
}

proptest::proptest! {
    /// Otherwise a copy would lose fields although its agreement has not changed.
    #[test]
    fn narrowing_leaves_a_new_copy_unchanged(text in "\\PC{0,20}|[0-9X*]{0,20}|-?[0-9]{1,11}\\.[0-9]{2}|(19|20)[0-9]{2}-0[1-9]-1[0-9].{0,3}") {
        let names = ["name", "account_no", "mobile", "case_no", "birth_date", "note"];
        let record = Value::Object(names.iter().map(|name| ((*name).to_owned(), json!([text, 7, true, null]))).collect());
        let scalar = Value::Object(names.iter().map(|name| ((*name).to_owned(), json!(text))).collect());
        for form in Form::ALL {
            let plan = plan::ProjectionPlan::new(&names.iter().map(|name| ((*name).to_owned(), form)).collect(), &[]);
            let context = MaskingContext { keys: &keys().partner("bank"), delivery: &"d".into(), today: LAST_DAY };
            for record in [&record, &scalar] {
                proptest::prop_assert_eq!(plan.narrow(&mut plan.project(record, false, &context).0), []);
            }
        }
    }
}
