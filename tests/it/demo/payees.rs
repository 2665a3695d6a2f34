//! Compares the persons of the banks' payment lines with the simulator's ground truth.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use db::Store;
use identity::index::{IdentityKeys, StoreIndex};
use settings::keys::Keys;

/// Checks that few persons consist of payment lines alone, and that no line is linked to somebody else's ID number.
pub async fn assert_linked_to_their_beneficiaries(data: &Path) {
    let store = Store::open(&format!("sqlite://{}", data.join("hub.db").display())).await.unwrap();
    let keys = Keys::load_or_create(&data.join("keys.toml"), settings::Suite::Aes).unwrap();
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(&keys)).unwrap();
    let mut truth = csv::Reader::from_path(data.join("province/truth/persons.csv")).unwrap();
    let lines = truth.records().map(Result::unwrap).filter(|line| &line[4] == "fund-payment");
    let true_numbers: BTreeMap<String, String> = lines.map(|line| (line[6].to_owned(), line[2].to_owned())).collect();

    let sql = "SELECT f.subject, COALESCE(r.new_key, l.value) FROM fact f JOIN fact_link l ON l.object_id = f.object_id \
               LEFT JOIN person_redirect r ON r.old_key = l.value WHERE f.system = 'fund-payment' AND l.kind = 'person' AND l.gone = 0";
    let mut payees: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
    for row in store.read(sql, &[]).await.unwrap() {
        payees.entry(row.text(1)).or_default().extend(true_numbers.get(row.str(0)));
    }
    assert!(payees.values().filter(|numbers| !numbers.is_empty()).count() > 50, "too few lines were compared");
    let mut only_payments = 0;
    for (key, numbers) in &payees {
        let person = index.person(&key.as_str().into()).await.unwrap().unwrap();
        only_payments += i64::from(person.records.iter().all(|record| record.system == "fund-payment"));
        assert!(numbers.len() <= 1, "{key} has the payments of several persons");
        for number in numbers.iter().filter(|_| !person.numbers.is_empty()) {
            assert_eq!(index.by_number(number).await.unwrap(), Some(person.key.clone()), "{key} has another person's payments");
        }
    }
    let persons = store.read("SELECT COUNT(*) FROM person WHERE state = 'active'", &[]).await.unwrap()[0].int(0);
    println!("{only_payments} of {persons} persons consist of payment lines alone");
    assert!(only_payments * 50 < persons, "{only_payments} of {persons} persons consist of payment lines alone");
    store.close().await;
}
