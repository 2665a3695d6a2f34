//! Which agreements apply while a partner file is invalid.

use std::fs;

use super::{BANK, folder, keys};
use crate::agreements::{Agreements, ValidationContext, last_known_good::LastKnownGood};

fn validation_context() -> ValidationContext<'static> {
    ValidationContext { datasets: Vec::new(), fields: &|_| None, required: Vec::new(), schemas: String::new() }
}

fn provider(slug: &str, code: &str) -> String {
    format!(
        "slug = '{slug}'\nname = 'P'\n[transport]\nkind = 'mailbox'\n[provider]\ncode = '{code}'\nanswers = ['VEHICLE']\n\
         [[agreement]]\nid = 'q'\ndataset = 'asset-query'\npurpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-07-01'\n\
         valid_to = '2017-12-31'\ndivisions = ['22']\nwhen = 'requested'\nauthorisation = ['VEHICLE']\n[agreement.fields]\nquery_no = 'plain'\n"
    )
}

#[test]
fn last_good_version_applies_while_a_file_is_invalid() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK)]);
    let fallback = LastKnownGood::in_data(&dir);
    let context = validation_context();
    let load = || Agreements::load_good(&dir, &keys(), &context, Some(&fallback)).unwrap();
    assert_eq!((load().0.partners().len(), load().1.len()), (1, 0));
    let file = dir.join("bank-jlbank.toml");
    fs::write(&file, BANK.replace("rate_per_second", "rate_per_secund")).unwrap();
    let (agreements, faults) = load();
    assert_eq!((agreements.partners()[0].slug.as_str(), faults.len()), ("bank-jlbank", 1));
    let (offline, _) = Agreements::load_good(&dir, &keys(), &context, None).unwrap();
    assert!(offline.partners().is_empty(), "without a fallback, an invalid file yields no partner");
    fs::remove_file(&file).unwrap();
    assert!(load().0.partners().is_empty(), "removing the file removes the partner");
    fs::write(&file, "unfinished").unwrap();
    assert!(load().0.partners().is_empty(), "an invalid draft must not revive removed agreements");
    assert!(
        Agreements::load_good(&dir.join("away"), &keys(), &context, Some(&fallback)).is_err(),
        "a failed listing is an error and ends no agreements"
    );
}

/// A new file must not take over a provider code just because its name sorts first.
#[test]
fn provider_code_stays_with_its_current_owner() {
    let (_guard, dir) = folder(&[("b.toml", &provider("b", "B")), ("c.toml", &provider("c", "C"))]);
    let fallback = LastKnownGood::in_data(&dir);
    let start = || Agreements::load_good(&dir, &keys(), &validation_context(), Some(&fallback)).unwrap();
    let (running, _) = start();
    for (codes, expected, faults) in [(["B", "C", "C"], "b B, c C", 2), (["A", "C", "B"], "a A, b C, c B", 0)] {
        for (slug, code) in ["a", "b", "c"].into_iter().zip(codes) {
            fs::write(dir.join(format!("{slug}.toml")), provider(slug, code)).unwrap();
        }
        for (agreements, found) in [running.reload(&dir, &keys(), &validation_context(), &fallback).unwrap(), start()] {
            let partners = agreements.partners().iter();
            let names: Vec<String> = partners.map(|one| format!("{} {}", one.slug, one.answers.as_ref().unwrap().code)).collect();
            assert_eq!((names.join(", ").as_str(), found.len()), (expected, faults), "{found:?}");
        }
    }
}
