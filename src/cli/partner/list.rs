//! `civilhub partner list`

use std::collections::BTreeSet;

use serde_json::{Value, json};
use time::Date;

use super::output;
use model::{
    agreements::{agreement::Agreement, partner::Partner, reidentification},
    clock,
};
use runtime::HubDefinitions;

pub(super) fn run(definitions: &HubDefinitions, format: output::Format) -> anyhow::Result<()> {
    let today = clock::today();
    let partners = definitions.agreements.partners();
    if format.is_json() {
        output::json(&partners.iter().map(|partner| row(partner, today)).collect::<Vec<_>>())?;
        return Ok(());
    }
    let headings = ["partner", "name", "endpoint", "datasets", "agreements", "expires"];
    output::say!("{}", output::table(headings, partners.iter().map(|partner| cells(partner, today))));
    for partner in partners {
        for warning in warnings(partner, today).into_iter().chain(doctor::unmet(partner, &definitions.registry)) {
            eprintln!("warning {warning}");
        }
    }
    Ok(())
}

/// Returns warnings about a partner's configuration: sharing agreements that have expired or expire within thirty days, hidden
/// personal numbers that other delivered fields reveal, and reasons why the partner cannot answer verification queries.
pub(in crate::cli) fn warnings(partner: &Partner, today: Date) -> Vec<String> {
    let expiry_warning = |agreement: &Agreement| {
        let (days_left, last) = (agreement.days_left(today), clock::iso_date(agreement.valid_to));
        let name = format!("{}: agreement `{}`", partner.slug, agreement.id);
        if days_left < 0 {
            return Some(format!("{name} expired on {last}, so nothing is delivered under it"));
        }
        agreement.warning(today)?;
        Some(match days_left {
            0 => format!("{name} expires today ({last})"),
            1 => format!("{name} expires in 1 day ({last})"),
            _ => format!("{name} expires in {days_left} days ({last})"),
        })
    };
    partner
        .agreements
        .iter()
        .filter_map(expiry_warning)
        .chain(reidentification::warnings(partner))
        .chain(doctor::unanswerable(partner).iter().map(ToString::to_string))
        .collect()
}

/// Returns the partner's current or future sharing agreement that expires first, or `None` if all have expired.
fn next_to_expire(partner: &Partner, today: Date) -> Option<&Agreement> {
    let unexpired = partner.agreements.iter().filter(|agreement| agreement.days_left(today) >= 0);
    unexpired.min_by_key(|agreement| agreement.valid_to)
}

fn cells(partner: &Partner, today: Date) -> [String; 6] {
    let datasets: BTreeSet<&str> = partner.agreements.iter().map(|agreement| agreement.dataset.as_str()).collect();
    let shown = if datasets.len() > 4 {
        format!("{} datasets", datasets.len())
    } else {
        datasets.into_iter().collect::<Vec<_>>().join(", ")
    };
    let end = next_to_expire(partner, today).map_or_else(
        || "nothing in force".to_owned(),
        |agreement| format!("{} ({} days)", clock::iso_date(agreement.valid_to), agreement.days_left(today)),
    );
    let endpoint = partner.endpoint().as_str().to_owned();
    [partner.slug.clone(), partner.name.clone(), endpoint, shown, partner.agreements.len().to_string(), end]
}

fn row(partner: &Partner, today: Date) -> Value {
    let agreements: Vec<Value> = partner.agreements.iter().map(|agreement| agreement_row(agreement, today)).collect();
    json!({
        "partner": partner.slug,
        "name": partner.name,
        "endpoint": partner.endpoint().as_str(),
        "endpoint_missing": partner.unreachable.as_ref().map(ToString::to_string),
        "rate_per_second": partner.rate_per_second,
        "requests_per_second": partner.requests_per_second,
        "days_left": next_to_expire(partner, today).map(|agreement| agreement.days_left(today)),
        "answers": partner.answers.as_ref().map(|answers| json!({ "code": answers.code, "kinds": answers.kinds, "format": answers.format })),
        "warnings": warnings(partner, today),
        "agreements": agreements,
    })
}

fn agreement_row(agreement: &Agreement, today: Date) -> Value {
    let mut row = agreement.status_json(today);
    row["warning"] = json!(agreement.warning(today));
    row
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// The bank could not answer any query from such a file.
    #[test]
    fn warns_about_encrypted_fields_in_a_query_file() {
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/partners");
        for (bank, form, expected) in [
            ("bank-ceb", "encrypted", 1),
            ("bank-psbc", "encrypted", 1),
            ("bank-ceb", "plain", 0),
            ("bank-icbc", "encrypted", 0),
            ("bank-icbc", "masked", 0),
        ] {
            let (dir, name) = (tempfile::tempdir().unwrap(), format!("{bank}.toml"));
            let text = fs::read_to_string(shipped.join(&name)).unwrap();
            let text = text.replace("\"subject.id_number\" = \"plain\"", &format!("\"subject.id_number\" = \"{form}\""));
            fs::write(dir.path().join(name), text).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
            let found = warnings(&agreements.partners()[0], time::macros::date!(2018 - 01 - 02));
            assert_eq!(found.iter().filter(|one| one.contains("cannot be decrypted")).count(), expected, "{bank} {form}");
            assert_eq!(found.iter().any(|one| one.contains("needed to answer a query")), form == "masked", "{bank} {form}");
        }
    }
}
