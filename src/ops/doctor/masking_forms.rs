//! Finds agreement fields whose masking form does not fit their type. These are warnings, because nothing is
//! disclosed or lost: the value is withheld, or the record becomes a dead letter.

use super::withheld::dotted;
use errors::{Code, Fault};
use lake::columns::Columns;
use model::{
    agreements::{
        agreement::DisclosureMode,
        masking::Form,
        partner::{Partner, Transport},
    },
    schema::{Kind, SchemaRegistry},
};
use runtime::catalog::tables;

/// Error code: an agreement uses a masking form that the field's type does not support, or that its lake column cannot store.
pub const UNSUPPORTED_FORM: Code = Code::new(5116);

/// Returns a warning for each field in the partner's agreements whose masking form does not fit its type, so that the value or
/// the whole record would not be delivered.
pub fn unsupported_forms(partner: &Partner, registry: &SchemaRegistry) -> Vec<Fault> {
    let mut found = Vec::new();
    for agreement in &partner.agreements {
        let Some(schema) = registry.latest(&agreement.dataset.as_str().into()) else { continue };
        let is_for_lake = matches!(partner.transport, Transport::Lake) && agreement.when == DisclosureMode::Recorded;
        let columns = if is_for_lake { Columns::of(&tables::lake_schema(schema)).ok() } else { None };
        for (name, form) in agreement.fields.iter().filter(|(_, form)| !matches!(form, Form::Plain | Form::Screened)) {
            let kind = schema.fields.iter().find(|field| dotted(&field.pointer) == *name).map(|field| &field.kind);
            let outcome = if *form == Form::Coarse && matches!(kind, Some(Kind::Integer | Kind::Number | Kind::Boolean)) {
                "but numbers and booleans do not support that form: the field is withheld"
            } else if columns.as_ref().is_some_and(|columns| columns.rejects_text(name)) {
                "but its lake column cannot store text: every record with a value in it is parked"
            } else {
                continue;
            };
            let fault = Fault::new(UNSUPPORTED_FORM, format!("agreement `{}` has `{name}` {form}, {outcome}", agreement.id));
            found.push(
                fault.in_file(format!("{}.toml", partner.slug)).at_column(name).hint("remove the field, or make it `plain`"),
            );
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path, sync::Arc};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// For example, a masked birth date would keep every person out of the lake.
    #[test]
    fn warns_about_a_form_that_the_field_or_column_cannot_take() {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let registry = SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let dir = tempfile::tempdir().unwrap();
        for (kind, dataset, field, form, expected) in [
            ("lake", "person", "birth_date", "masked", Some("parked")),
            ("lake", "person", "birth_date", "coarse", Some("parked")),
            ("lake", "assistance-payment", "amount", "encrypted", Some("parked")),
            ("lake", "asset-query", "look_back_months", "hashed", Some("parked")),
            ("lake", "asset-query", "look_back_months", "coarse", Some("withheld")),
            ("mailbox", "asset-query", "look_back_months", "coarse", Some("withheld")),
            ("lake", "person", "birth_date", "plain", None),
            ("lake", "person", "name", "masked", None),
            ("lake", "asset-query", "authorisation.signed_at", "coarse", None),
            ("mailbox", "person", "birth_date", "coarse", None),
        ] {
            let text = format!(
                "slug = 'p1'\nname = 'P'\n[transport]\nkind = '{kind}'\n[[agreement]]\nid = 'a'\ndataset = '{dataset}'\n\
                 purpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-01-01'\nvalid_to = '2027-12-31'\ndivisions = ['22']\n\
                 fields = {{ '{field}' = '{form}' }}\n"
            );
            fs::write(dir.path().join("p1.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
            let found = unsupported_forms(&agreements.partners()[0], &registry);
            assert_eq!(found.first().and_then(|fault| fault.message.rsplit(' ').next()), expected, "{kind} {field} {form}");
        }
    }
}
