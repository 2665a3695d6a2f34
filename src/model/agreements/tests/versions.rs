//! Which version of its dataset a copy names.

use super::*;

/// A partner that has a marriage as version 1 must recognise its cancellation as the same object.
#[test]
fn copy_names_a_later_version_only_if_it_has_fields_of_it() {
    let text = BANK.split("payee_name = ").next().unwrap().to_owned();
    let listed = |name: &str| {
        let later = (name != "assistance-payment/v1").then(|| "note".to_owned());
        Some(["payment_no", "bank_code"].map(str::to_owned).into_iter().chain(later).collect::<Vec<_>>())
    };
    let context =
        ValidationContext { datasets: vec!["assistance-payment"], fields: &listed, required: Vec::new(), schemas: String::new() };
    let load = |text: &str| {
        let (_guard, dir) = folder(&[("bank-jlbank.toml", text)]);
        Agreements::load_checked(&dir, &keys(), &context)
    };
    for (more, widens, named) in [("", true, ("v1", false)), ("note = 'plain'", true, ("v2", true)), ("", false, ("v2", false))] {
        let original = Event { dataschema: "assistance-payment/v2".to_owned(), widens, ..event("upsert", record()) };
        let agreements = load(&format!("{text}{more}")).unwrap();
        let copy = agreements.outgoing(&original, TODAY)[0].event.clone();
        assert_eq!((copy.dataschema.trim_start_matches("assistance-payment/"), copy.widens), named);
        // The subject is a pseudonym, which does not depend on the version.
        assert_eq!(copy.object_id(), Event { subject: copy.subject.clone(), ..original }.object_id());
        assert_eq!(copy.subject, agreements.outgoing(&event("upsert", record()), TODAY)[0].event.subject);
    }
    assert!(load(&text.replace("assistance-payment", "assistance-payment/v1")).is_err());
}
