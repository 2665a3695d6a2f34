//! Finds provider agreements under which no verification query is sent, or none can be answered. These are warnings, because
//! nothing is disclosed, and rejecting the file would also end the partner's other agreements.

use errors::{Code, Fault};
use model::agreements::{
    agreement::{Agreement, DisclosureMode},
    masking::Form,
    partner::Partner,
};

/// Error code: a provider's agreement blocks all queries, or masks a field that the answer must repeat.
pub const UNANSWERABLE: Code = Code::new(5117);

/// The fields that a query has when it is matched against an agreement. The dataset's other fields are filled in later.
const FIELDS: [&str; 6] = ["query_no", "provider", "subject.name", "subject.id_type", "subject.id_number", "as_of"];

/// Returns a warning for each field or condition in a partner's `asset-query` agreements that keeps verification queries from
/// being sent to it or answered.
pub fn unanswerable(partner: &Partner) -> Vec<Fault> {
    let Some(answers) = &partner.answers else { return non_provider_warnings(partner) };
    // API calls and file lines carry only the record. A delivery also carries the event's attributes.
    let is_bare =
        matches!(answers.format.as_str(), "csv" | "fixed") || partner.query.as_ref().is_some_and(|query| !query.url.is_empty());
    let mut found = Vec::new();
    for agreement in partner.agreements.iter().filter(|one| one.dataset == "asset-query" && one.when == DisclosureMode::Requested)
    {
        for (field, problem) in
            unreadable_fields(agreement, is_bare).into_iter().chain(unmet(agreement, &answers.code, &partner.codes))
        {
            let fault = Fault::new(UNANSWERABLE, format!("agreement `{}` {problem}", agreement.id));
            found.push(fault.in_file(format!("{}.toml", partner.slug)).at_column(field));
        }
    }
    found
}

/// Warns about each on-request `asset-query` agreement that filters on a provider code, for a partner that answers no
/// verification queries. A filter on the partner's own slug causes no warning. The shipped files of government offices have
/// one, and they are not queried until they get a `[provider]` table.
fn non_provider_warnings(partner: &Partner) -> Vec<Fault> {
    let names_provider = |agreement: &&Agreement| {
        agreement.dataset == "asset-query"
            && agreement.when == DisclosureMode::Requested
            && agreement
                .filter
                .iter()
                .any(|(field, wanted)| field == "provider" && wanted.as_str() != Some(partner.slug.as_str()))
    };
    let fault = |agreement: &Agreement| {
        let problem = "names a provider that is not a known bank, so no query is sent: correct the code, or add `[provider]`";
        Fault::new(UNANSWERABLE, format!("agreement `{}` {problem}", agreement.id))
            .in_file(format!("{}.toml", partner.slug))
            .at_column("provider")
    };
    partner.agreements.iter().filter(names_provider).map(fault).collect()
}

/// Returns the verification query fields that the provider needs but cannot read under this agreement, each with a description
/// of the problem. The name and ID number are always needed, because an answer must repeat them.
///
/// `is_bare` means that queries go by API call or file, without event attributes. `query_no` is then needed too, and no field
/// may be encrypted.
fn unreadable_fields(agreement: &Agreement, is_bare: bool) -> Vec<(&str, String)> {
    let mut found = Vec::new();
    for field in FIELDS {
        let form = agreement.fields.get(field);
        let is_needed = match field {
            "subject.name" | "subject.id_number" => true,
            // If the field is omitted, an answer is taken to refer to a resident ID card.
            "subject.id_type" => form.is_some(),
            // A delivered event also has the query number as its `subject`.
            "query_no" => is_bare,
            _ => false,
        };
        if is_bare && form == Some(&Form::Encrypted) {
            found.push((
                field,
                format!("has `{field}` encrypted, which cannot be decrypted in query calls or files: make it `plain`"),
            ));
        } else if is_needed && !matches!(form, Some(Form::Plain | Form::Encrypted)) {
            found.push((field, format!("does not disclose `{field}`, which is needed to answer a query: make it `plain`")));
        }
    }
    found
}

/// Returns the fields in the agreement's record filters (`where` and `own`) that would block every verification query to the
/// provider `code`, each with a description of the problem. Either queries lack the field, or the filter names another
/// provider. `own_codes` is the partner's `codes` setting, which `own` compares with.
fn unmet<'a>(agreement: &'a Agreement, code: &str, own_codes: &[String]) -> Vec<(&'a str, String)> {
    let filter = agreement.filter.iter().map(|(field, wanted)| ("where", field.as_str(), wanted.as_str() == Some(code)));
    let own = agreement.own.iter().map(|field| ("own", field.as_str(), own_codes.iter().any(|own| own == code)));
    let mut found = Vec::new();
    for (key, field, has_code) in filter.chain(own) {
        if !FIELDS.contains(&field) {
            found.push((field, format!("has `{field}` in `{key}`, but queries lack that field, so none is sent: remove it")));
        } else if field == "provider" && !has_code {
            found.push((field, format!("has another provider in `{key}`, so no query is sent: use `{code}`")));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// With any of these mistakes, the bank's answers would be missing from every report.
    #[test]
    fn warns_about_agreements_that_make_queries_unanswerable() {
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/partners/bank-icbc.toml");
        let shipped = fs::read_to_string(shipped).unwrap();
        let dir = tempfile::tempdir().unwrap();
        for (is_called, old, new, expected) in [
            (true, "", "", None),
            (true, "name\" = \"plain", "name\" = \"masked", Some("subject.name")),
            (true, "id_type\" = \"plain", "id_type\" = \"hashed", Some("subject.id_type")),
            (true, "\"subject.id_type\" = \"plain\"", "", None),
            (true, "query_no = \"plain\"", "", Some("query_no")),
            (false, "query_no = \"plain\"", "", None),
            (true, "id_number\" = \"plain", "id_number\" = \"encrypted", Some("subject.id_number")),
            (false, "id_number\" = \"plain", "id_number\" = \"encrypted", None),
            (false, "provider = \"ICBC\"", "provider = \"ABC\"", Some("provider")),
            (false, "provider = \"ICBC\"", "kinds = \"DEPOSIT\"", Some("kinds")),
            (false, "where = { provider = \"ICBC\" }", "own = \"provider\"", Some("provider")),
        ] {
            let mut text = shipped.replace(old, new);
            if is_called {
                text = text.replace("${BANK_ICBC_QUERY_URL}", "https://bank.example/queries");
            }
            fs::write(dir.path().join("bank-icbc.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
            let found: Vec<_> =
                unanswerable(&agreements.partners()[0]).into_iter().filter_map(|fault| fault.place.column).collect();
            assert_eq!(found, Vec::from_iter(expected), "{is_called} {old} {new}");
        }
    }

    /// Without `[provider]`, a misspelt code means that the bank is not a provider. A government office may use its own slug as
    /// the code.
    #[test]
    fn warns_about_an_unknown_provider_code() {
        let dir = tempfile::tempdir().unwrap();
        for (code, expected) in [("ICBC", 0), ("ICBX", 1), ("bank", 0)] {
            let text = format!(
                "slug = 'bank'\nname = 'B'\n[transport]\nkind = 'mailbox'\n[[agreement]]\nid = 'x'\ndataset = 'asset-query'\n\
                 purpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-07-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n\
                 when = 'requested'\nwhere = {{ provider = '{code}' }}\n[agreement.fields]\nquery_no = 'plain'\n\
                 'subject.name' = 'plain'\n'subject.id_number' = 'plain'\n"
            );
            fs::write(dir.path().join("bank.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
            assert_eq!(unanswerable(&agreements.partners()[0]).len(), expected, "{code}");
        }
    }
}
