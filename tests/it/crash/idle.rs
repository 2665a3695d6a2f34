//! The background loops of an idle hub wait for work together. If one of their queries were invalid, all would poll instead.

use std::time::Duration;

use super::{Province, Stub, assert_clean_exit, hub};
use crate::support::{hub::Backends, signal};

#[tokio::test(flavor = "multi_thread")]
async fn both_databases_accept_the_queries_of_all_idle_loops() {
    let (province, stub) = (Province::write(20).await, Stub::start().await);
    for (name, backends) in [("embedded", Backends::Embedded), ("servers", Backends::servers().await)] {
        let mut hub = hub(&province, name, backends, &stub, 0);
        hub.set("CIVILHUB__HUB__SYSTEMS", "funeral");
        hub.set("CIVILHUB__LOG__LEVEL", "info,civilhub::db=debug");
        let bank = model::agreements::example::renewed(include_str!("../../../config/partners/bank-citic.toml"));
        std::fs::write(province.dir().join(name).join("partners/bank-citic.toml"), bank).unwrap();
        hub.set("BANK_CITIC_QUERY_URL", &stub.url);
        let mut child = hub.start(&["serve", "all"]);
        hub.listen().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(hub.log_lines("cannot look for work"), 0, "{}", hub.log_tail());
        signal("-TERM", &child.id().unwrap().to_string()).await;
        assert_clean_exit(&hub, &mut child).await;
    }
}
