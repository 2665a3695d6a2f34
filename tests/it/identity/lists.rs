//! Household members whose reference is their position in a list.

use identity::index::{PersonIndex, PersonQuery, StoreIndex};
use model::event::PersonKey;

use super::{
    Database, count,
    linking::{NUMBERS, person_query},
};

const FATHER: [&str; 3] = ["蒋大年", NUMBERS[0], ""];
const ELDER: [&str; 3] = ["蒋文兰", NUMBERS[1], ""];
const YOUNGER: [&str; 3] = ["蒋文竹", NUMBERS[2], ""];
const AUNT: [&str; 3] = ["韩淑芬", "", "1941-03-05"];

/// A version of the household: name, number and birth date of each member.
fn version(event: &str, members: &[[&str; 3]]) -> Vec<PersonQuery> {
    let mut batch = Vec::new();
    for (index, [name, number, birth]) in members.iter().copied().enumerate() {
        let member = person_query("a", &format!("household:F1#/members/{index}/person_key"), [name, number, birth, "", "", ""]);
        batch.push(PersonQuery { event: event.into(), ..member });
    }
    batch
}

async fn keys(index: &StoreIndex, batch: &[PersonQuery]) -> Vec<PersonKey> {
    index.resolve(batch).await.unwrap().into_iter().map(|answer| answer.key).collect()
}

async fn listed(index: &StoreIndex, event: &str, members: &[[&str; 3]]) -> Vec<PersonKey> {
    keys(index, &version(event, members)).await
}

const fn named(name: &str) -> [&str; 3] {
    [name, "", ""]
}

#[tokio::test]
async fn reordered_list_opens_no_review() {
    let database = Database::sqlite();
    let (index, store) = (database.index().await, database.open().await);
    let first = listed(&index, "1", &[FATHER, ELDER, YOUNGER, AUNT]).await;
    let reviews_before = count(&store, "review_item").await;
    let second = listed(&index, "2", &[AUNT, YOUNGER, ELDER, FATHER]).await;
    assert_eq!([&second[3], &second[2], &second[1]], [&first[0], &first[1], &first[2]]);
    assert_eq!(listed(&index, "3", &[YOUNGER]).await[0], first[2]);
    assert_eq!(count(&store, "review_item").await, reviews_before);
    // A member without a number disappears as a new name appears, which may be a name change.
    listed(&index, "4", &[FATHER, ELDER, YOUNGER, ["赵桂花", "", ""]]).await;
    assert_eq!(count(&store, "review_item WHERE reason = 'reference-held-by-other-name'").await, 1);
}

/// Includes twins and members with similar names.
#[tokio::test]
async fn members_without_a_number_keep_their_keys_when_reordered() {
    let database = Database::sqlite();
    let (index, store) = (database.index().await, database.open().await);
    let twins = [["鲁文兰", "", "2010-02-03"], ["鲁文竹", "", "2010-02-03"]];
    let mut members = vec![named("韩淑芬"), twins[0], twins[1], named("姜丽"), named("姜丽华")];
    let original = version("1", &members);
    members.reverse();
    let both = keys(&index, &[original, version("2", &members)].concat()).await;
    assert!(both.iter().eq(both.iter().rev()));
    let (first, reviews_before) = (&both[..5], count(&store, "review_item").await);
    assert_eq!(listed(&index, "3", &members).await, both[5..]);
    // A new member takes the first position and later moves too.
    let grown = listed(&index, "4", &[named("韩淑"), named("韩淑芬")]).await;
    assert!(!first.contains(&grown[0]) && grown[1] == first[0]);
    let last = listed(&index, "5", &[["姜丽", NUMBERS[0], ""], named("韩淑芬"), named("韩淑")]).await;
    assert_eq!([&last[0], &last[1], &last[2]], [&first[3], &first[0], &grown[0]]);
    assert_eq!((count(&store, "person").await, count(&store, "review_item").await), (6, reviews_before));
}

#[tokio::test]
async fn ambiguous_name_matches_no_member() {
    let database = Database::sqlite();
    let index = database.index().await;
    let first = listed(&index, "1", &[named("沈丽"), AUNT, named("新生儿"), named("沈丽之子")]).await;
    let others = [named("沈丽"), named("沈丽之子"), named("沈丽"), ["韩淑芬", "", "1999-08-17"], named("新生儿")];
    let second = listed(&index, "2", &others).await;
    assert_eq!(second[0], first[0]);
    assert!([1, 2, 3, 4].iter().all(|place| !first.contains(&second[*place])));
}

/// She must be compared only with her corrected version, or she would become a second person.
#[tokio::test]
async fn member_corrected_and_moved_in_one_batch_keeps_her_key() {
    let database = Database::sqlite();
    let (index, store) = (database.index().await, database.open().await);
    let with = |event: &str, members: &[[&str; 3]], sex: &str| -> Vec<PersonQuery> {
        let sexed = |one: PersonQuery| PersonQuery { sex: one.number.is_none().then(|| sex.to_owned()), ..one };
        version(event, members).into_iter().map(sexed).collect()
    };
    let she = named("孙丽娟");
    let first = keys(&index, &with("1", &[FATHER, she], "1")).await;
    let both = keys(&index, &[with("2", &[FATHER, she], "2"), with("3", &[she, FATHER], "2")].concat()).await;
    assert_eq!((&both[1], &both[2], count(&store, "person").await), (&first[1], &first[1], 2));
}
