//! Departments without an agreement or a file.

use super::{courses::look, desk};
use crate::{CommunityServices, list, publish};
use bus::{Bus, Topology, embedded::EmbeddedBus};
use model::agreements::{Agreements, keys::AgreementKeys};

/// It was wiped: the department never heard of what was withdrawn in the first days of January.
#[tokio::test]
async fn what_is_to_be_told_waits_for_a_late_renewal() {
    let dir = tempfile::tempdir().unwrap();
    let (renewed, bus) = (desk(dir.path()).await, EmbeddedBus::open(&dir.path().join("bus")).unwrap());
    let subscriptions = renewed.agreements.partners().iter().map(|partner| partner.slug.as_str().into()).collect();
    bus.declare(&Topology { partitions: 1, subscriptions }).await.unwrap();
    look(&renewed, &[("ACCEPTED", 3)]).await;
    let file = dir.path().join("partners/dept-hrss.toml");
    let ended = std::fs::read_to_string(&file).unwrap().replace("valid_to = ", "valid_to = \"2017-12-31\" # ");
    std::fs::write(&file, ended).unwrap();
    let agreements = Agreements::load(&dir.path().join("partners"), &AgreementKeys::new([7; 32])).unwrap().into();
    for (desk, state) in [(CommunityServices { agreements, ..renewed.clone() }, "held"), (renewed, "sent")] {
        publish::release_held(&desk).await.unwrap();
        publish::publish_due(bus.as_ref(), &desk).await.unwrap();
        let told = desk.store.read("SELECT state FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(told.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [state]);
    }
}

/// Only what waited for its dispatch was listed.
#[tokio::test]
async fn a_matter_under_way_is_stranded_without_a_partner_file() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let stranded = async |partners: Option<&str>| {
        let partners = partners.map(|slug| vec![slug.to_owned()]);
        let filter = list::Filter { stranded: true, partners, limit: 9, ..list::Filter::default() };
        list::list(&desk.store, &filter).await.unwrap().len()
    };
    look(&desk, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    assert_eq!([stranded(None).await, stranded(Some("dept-hrss")).await, stranded(Some("dept-hrss-2")).await], [0, 0, 1]);
    desk.store.write("UPDATE service_request SET division = '230102001001', news = 1", &[]).await.unwrap();
    look(&desk, &[]).await;
    assert_eq!(stranded(None).await, 1, "no office is there");
    look(&desk, &[("COMPLETED", 5)]).await;
    assert_eq!(stranded(Some("dept-hrss")).await, 0);
}
