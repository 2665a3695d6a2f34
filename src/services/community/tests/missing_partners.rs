//! Departments without an agreement or a file.

use super::{state_changes::report, test_services};
use crate::{CommunityServices, list, publish};
use ::outbox::Outbox;
use model::agreements::{Agreements, keys::AgreementKeys};

/// Otherwise the department would miss the changes between the expiry and the renewal of its agreement.
#[tokio::test]
async fn notifications_are_held_until_the_agreement_is_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let renewed = test_services(dir.path()).await;
    let outbox = Outbox::new(renewed.store.clone(), renewed.keys.clone(), 1);
    report(&renewed, &[("ACCEPTED", 3)]).await;
    let file = dir.path().join("partners/dept-hrss.toml");
    let ended = std::fs::read_to_string(&file).unwrap().replace("valid_to = ", "valid_to = \"2017-12-31\" # ");
    std::fs::write(&file, ended).unwrap();
    let agreements = Agreements::load(&dir.path().join("partners"), &AgreementKeys::new([7; 32])).unwrap().into();
    for (services, state) in [(CommunityServices { agreements, ..renewed.clone() }, "held"), (renewed, "sent")] {
        publish::release_held(&services).await.unwrap();
        publish::publish_due(&outbox, &services).await.unwrap();
        let states = services.store.read("SELECT state FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(states.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [state]);
    }
}

#[tokio::test]
async fn a_matter_in_progress_is_stranded_without_a_partner_file() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let stranded = async |partners: Option<&str>| {
        let partners = partners.map(|slug| vec![slug.to_owned()]);
        let filter = list::Filter { stranded: true, partners, limit: 9, ..list::Filter::default() };
        list::list(&services.store, &filter).await.unwrap().len()
    };
    report(&services, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    assert_eq!([stranded(None).await, stranded(Some("dept-hrss")).await, stranded(Some("dept-hrss-2")).await], [0, 0, 1]);
    services.store.write("UPDATE service_request SET division = '230102001001', news = 1", &[]).await.unwrap();
    report(&services, &[]).await;
    assert_eq!(stranded(None).await, 1, "no office covers this division");
    report(&services, &[("COMPLETED", 5)]).await;
    assert_eq!(stranded(Some("dept-hrss")).await, 0);
}
