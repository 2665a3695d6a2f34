//! The clocks of the hub and of a polled table go ahead and back together.

use db::Store;
use model::clock;

use crate::support::polling::{PollingHub, person};

#[tokio::test(flavor = "multi_thread")]
async fn rows_are_counted_once_after_the_clocks_go_back() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", folder.path().join("legacy.db").display());
    let table = Store::open(&url).await.unwrap();
    table.write("CREATE TABLE people (id BIGINT, number TEXT, at TEXT, changed BIGINT)", &[]).await.unwrap();
    let insert = async |id: usize, minutes: i64| {
        let (row, changed) = (person(id), clock::millis() / 1000 + minutes * 60);
        let values = format!("{id}, '{}', '2017-07-03 09:00:00', {changed}", row["number"].as_str().unwrap());
        table.write(&format!("INSERT INTO people VALUES ({values})"), &[]).await.unwrap();
    };
    let object = "table = 'people'\nkey = ['id']\nwatermark = 'changed'\nwatermark_format = 'unix'\nload = 'delta'";
    let hub = PollingHub::with_object(&format!("kind = 'sql'\nurl = '{url}'"), object);
    for (id, minutes) in [(1, -1), (2, 40), (3, 59)] {
        insert(id, minutes).await;
    }
    assert_eq!(hub.poll_at("+1h").await, (3, 0));
    insert(4, 0).await;
    // The first poll moves its cursor back, and the second finds the row.
    hub.poll_at("+0").await;
    assert_eq!(hub.poll_at("+0").await, (4, 0));
}
