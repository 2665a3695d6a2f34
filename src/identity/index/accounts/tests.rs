use super::*;
use crate::index::{IdentityKeys, PersonIndex, PersonQuery, manual::DecisionContext};
use db::Store;

const HERS: &str = "220171201001010108";
const HIS: &str = "220171197001010053";

struct Register {
    index: StoreIndex,
    _folder: tempfile::TempDir,
}

impl Register {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        Self { index: StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap(), _folder: folder }
    }

    /// Resolves a benefit, or a bank's line if there is no `number`, and returns the person's key as the router would.
    async fn record(&self, account: &str, name: &str, number: Option<&str>) -> PersonKey {
        let query = PersonQuery {
            system: if number.is_some() { "allowance" } else { "bank" }.into(),
            reference: number.map_or_else(|| format!("account:{account}"), |number| format!("card:{}", &number[12..])),
            name: Some(name.to_owned()),
            number: number.map(str::to_owned),
            birth_date: None,
            sex: None,
            address: None,
            phone: None,
            event: name.into(),
        };
        let person = self.index.resolve(&[query]).await.unwrap().remove(0).key;
        let role = if number.is_some() { AccountRole::Beneficiary } else { AccountRole::Payee };
        let mention = AccountMention { account: account.to_owned(), person: person.clone(), role };
        self.index.accounts(&[mention]).await.unwrap().remove(&person).unwrap_or(person)
    }

    async fn reviews(&self) -> usize {
        self.index.reviews(Some("open"), Some(ACCOUNT_OF_SIMILAR_NAME), 9).await.unwrap().len()
    }
}

#[tokio::test]
async fn payee_joins_the_beneficiary_whichever_comes_first() {
    for spelling in ["邝雨婷", "邝雨亭", "邝?婷"] {
        let register = Register::new().await;
        let she = register.record("a", "邝雨婷", Some(HERS)).await;
        assert_eq!(register.record("a", spelling, None).await, she, "{spelling}");

        let payee = register.record("b", "郭建军", None).await;
        let he = register.record("b", "郭建军", Some(HIS)).await;
        assert_eq!(register.index.current(&payee).await.unwrap(), he);
        assert_eq!(register.record("b", "郭建军", None).await, he, "later payments");
        assert_ne!(register.record("c", "郭建军", None).await, he, "a namesake with another account");
        assert_eq!(register.index.person(&she).await.unwrap().unwrap().golden.0["name"].value, "邝雨婷");
    }
}

#[tokio::test]
async fn guardian_is_related_and_not_merged() {
    let register = Register::new().await;
    let child = register.record("a", "邝雨婷", Some(HERS)).await;
    let guardian = register.record("a", "郭建军", None).await;
    let relations = register.index.account_relations(&[&child]).await.unwrap();
    assert_eq!(relations, [AccountRelation { person_key: guardian, role: AccountRole::Payee }]);
    assert_eq!(register.reviews().await, 0);
}

#[tokio::test]
async fn shared_account_links_each_payee_to_their_own_benefit() {
    let register = Register::new().await;
    let (she, he) = (register.record("a", "邝雨婷", Some(HERS)).await, register.record("a", "郭建军", Some(HIS)).await);
    assert_eq!([register.record("a", "郭建军", None).await, register.record("a", "邝雨婷", None).await], [he, she]);
}

#[tokio::test]
async fn similar_name_and_two_namesakes_go_to_review() {
    let register = Register::new().await;
    let she = register.record("a", "邝雨婷", Some(HERS)).await;
    assert_ne!(register.record("a", "邝雨兰", None).await, she);
    assert_eq!(register.reviews().await, 1);

    let register = Register::new().await;
    let namesakes = [register.record("a", "邝雨", Some(HERS)).await, register.record("a", "邝雨", Some(HIS)).await];
    assert!(!namesakes.contains(&register.record("a", "邝雨", None).await));
    assert_eq!(register.reviews().await, 2);
}

#[tokio::test]
async fn undone_link_is_not_made_again() {
    let register = Register::new().await;
    let she = register.record("a", "邝雨婷", Some(HERS)).await;
    register.record("a", "邝雨婷", None).await;
    let change = register.index.changes(&she).await.unwrap().remove(0);
    let mut tx = register.index.store.begin().await.unwrap();
    register.index.undo(&mut tx, &change.id, &DecisionContext::default()).await.unwrap();
    tx.commit().await.unwrap();
    register.record("a", "郭建军", Some(HIS)).await;
    assert_ne!(register.record("a", "邝雨婷", None).await, she);
}
