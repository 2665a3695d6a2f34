//! What holds while a partner file has a fault.

use std::fs;

use super::{BANK, folder, keys};
use crate::agreements::{Agreements, ValidationContext, last_known_good::LastKnownGood};

fn known() -> ValidationContext<'static> {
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
fn the_last_good_version_holds_while_a_file_has_a_fault() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK)]);
    let kept = LastKnownGood::in_data(&dir);
    let known = known();
    let load = || Agreements::load_good(&dir, &keys(), &known, Some(&kept)).unwrap();
    assert_eq!((load().0.partners().len(), load().1.len()), (1, 0));
    let file = dir.join("bank-jlbank.toml");
    fs::write(&file, BANK.replace("rate_per_second", "rate_per_secund")).unwrap();
    let (agreements, faults) = load();
    assert_eq!((agreements.partners()[0].slug.as_str(), faults.len()), ("bank-jlbank", 1));
    let (fresh, _) = Agreements::load_good(&dir, &keys(), &known, None).unwrap();
    assert!(fresh.partners().is_empty(), "off line it is a fault and nothing else");
    fs::remove_file(&file).unwrap();
    assert!(load().0.partners().is_empty(), "a file that was taken away ends its partner");
    fs::write(&file, "unfinished").unwrap();
    assert!(load().0.partners().is_empty(), "a draft brought the ended agreements back");
    assert!(Agreements::load_good(&dir.join("away"), &keys(), &known, Some(&kept)).is_err(), "a listing that fails ends none");
}

/// The file with the earlier name won, and the partner that had answered so far was away.
#[test]
fn a_name_stays_with_the_provider_that_has_it() {
    let (_guard, dir) = folder(&[("b.toml", &provider("b", "B")), ("c.toml", &provider("c", "C"))]);
    let kept = LastKnownGood::in_data(&dir);
    let start = || Agreements::load_good(&dir, &keys(), &known(), Some(&kept)).unwrap();
    let (running, _) = start();
    for (codes, expected, faults) in [(["B", "C", "C"], "b B, c C", 2), (["A", "C", "B"], "a A, b C, c B", 0)] {
        for (slug, code) in ["a", "b", "c"].into_iter().zip(codes) {
            fs::write(dir.join(format!("{slug}.toml")), provider(slug, code)).unwrap();
        }
        for (agreements, found) in [running.reload(&dir, &keys(), &known(), &kept).unwrap(), start()] {
            let partners = agreements.partners().iter();
            let names: Vec<String> = partners.map(|one| format!("{} {}", one.slug, one.answers.as_ref().unwrap().code)).collect();
            assert_eq!((names.join(", ").as_str(), found.len()), (expected, faults), "{found:?}");
        }
    }
}
