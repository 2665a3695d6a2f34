//! Determines which partners are notified of person merges and splits. A notification contains plain person keys and reveals
//! which records belong to one citizen. It therefore goes only to partners that receive such keys, or person records.
//!
//! A partner keeps what it was given, so an agreement still counts after it has expired, was narrowed or was removed.

use std::sync::Arc;

use serde_json::Value;
use time::Date;

use db::{
    Error, Store,
    process::{self, Process},
};
use model::{
    agreements::{Agreements, agreement::DisclosureMode, masking::Form},
    clock,
    event::SubscriptionId,
    schema::{PersonSlot, SchemaRegistry},
};
use runtime::{Hub, agreement_audit};
use settings::keys::Keys;

/// Returns the partners to notify of person merges and splits: those to which an agreement gives or once gave person records or
/// readable person keys (the hub's pseudonymous person IDs). Fails with a conflict if another router has newer partner files.
///
/// # Errors
/// The database failed, or another router with newer partner files must send the notifications.
pub async fn partners(hub: Arc<Hub>) -> Result<Vec<SubscriptionId>, Error> {
    if is_outdated(&hub.process, &process::routers(process::list(&hub.store).await?, hub.config.bus.kind)) {
        return Err(Error::Conflict("another router has newer partner files".to_owned()));
    }
    among(&hub.agreements, &hub.registry, &hub.store, &hub.keys, clock::today()).await
}

/// Returns whether a live process in `routers` has newer partner files than `this` process. If so, `this` must not announce
/// person merges or splits. Each is announced only once, and during a rollout the newer files may name further partners that
/// need it.
fn is_outdated(this: &Process, routers: &[Process]) -> bool {
    let since = |one: &Process| one.plans.get(process::RENEWED).and_then(|at| at.parse().ok()).unwrap_or(one.started_at);
    let is_newer = |other: &Process| since(other) > since(this) && other.plans.get("partners") != this.plans.get("partners");
    routers.iter().any(|other| other.is_alive() && is_newer(other))
}

async fn among(
    agreements: &Agreements,
    registry: &SchemaRegistry,
    store: &Store,
    keys: &Keys,
    today: Date,
) -> Result<Vec<SubscriptionId>, Error> {
    let mut all_terms = agreement_audit::all_terms_ever(store, keys, agreements).await?;
    let today = clock::iso_date(today);
    all_terms.retain(|(_, terms)| terms["valid_from"].as_str() <= Some(today.as_str()) && entitles(terms, registry));
    let mut partners = agreements.subscriptions();
    partners.retain(|partner| all_terms.iter().any(|(slug, _)| slug == partner.as_str()));
    Ok(partners)
}

fn entitles(terms: &Value, registry: &SchemaRegistry) -> bool {
    let shows_key = |slot: &PersonSlot| {
        let path = slot.object.split('/').filter(|name| !matches!(*name, "" | "*"));
        let field = path.chain([slot.fields.key.as_str()]).collect::<Vec<_>>().join(".");
        terms["fields"][field.as_str()].as_str().and_then(Form::parse).is_some_and(Form::is_readable)
    };
    let versions = registry.iter().filter(|schema| terms["dataset"] == schema.dataset.as_str());
    // An on-request agreement delivers nothing automatically.
    let gets_persons = terms["dataset"] == "person" && terms["when"] == DisclosureMode::Recorded.as_str();
    gets_persons || versions.flat_map(|schema| &schema.persons).any(shows_key)
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use time::macros::date;

    use super::*;
    use model::agreements::keys::AgreementKeys;

    fn shipped(folder: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(folder)
    }

    fn registry() -> SchemaRegistry {
        SchemaRegistry::load(&shipped("schemas"), Arc::new(|_: &str, _: &str| Some(true))).unwrap()
    }

    fn load(folder: &Path) -> Agreements {
        Agreements::load(folder, &AgreementKeys::new([1; 32])).unwrap()
    }

    /// Writes a partner file with one agreement that is valid for one year.
    fn put(folder: &Path, slug: &str, (dataset, when, year): (&str, &str, u32), field: &str, form: &str) {
        let text = format!(
            "slug = \"{slug}\"\nname = \"Partner\"\n[transport]\nkind = \"mailbox\"\n[[agreement]]\nid = \"{dataset}\"\n\
             dataset = \"{dataset}\"\nwhen = \"{when}\"\npurpose = \"p\"\nlegal_basis = \"law\"\nvalid_from = \"{year}-01-01\"\n\
             valid_to = \"{year}-12-31\"\ndivisions = [\"22\"]\n[agreement.fields]\n\"{field}\" = \"{form}\"\n"
        );
        std::fs::write(folder.join(format!("{slug}.toml")), text).unwrap();
    }

    /// Otherwise an old router would mark a split as published without notifying a newly added partner.
    #[test]
    fn an_outdated_router_leaves_notifications_to_a_newer_one() {
        let of = |started_at, files: &str| Process {
            started_at,
            plans: [("partners".to_owned(), files.to_owned())].into(),
            ..Process::default()
        };
        let ended = Process { ended: true, ..of(3, "new") };
        let others = [of(3, "new"), of(3, "old"), of(1, "older"), ended];
        assert_eq!(others.map(|other| is_outdated(&of(2, "old"), &[other])), [true, false, false, false]);
        let mut renewed = of(1, "new");
        renewed.plans.insert(process::RENEWED.to_owned(), "3".to_owned());
        assert!(!is_outdated(&renewed, &[of(2, "old")]) && is_outdated(&of(2, "old"), &[renewed]));
    }

    #[tokio::test]
    async fn only_the_shipped_lake_partner_is_notified_of_key_changes() {
        let data = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(data.path()).await.unwrap(), Keys::dry_run());
        let (agreements, registry) = (load(&shipped("config/partners")), registry());
        let found = among(&agreements, &registry, &store, &keys, date!(2020 - 07 - 01)).await.unwrap();
        assert_eq!(found, [SubscriptionId::new("bigdata-platform")]);
    }

    #[tokio::test]
    async fn only_partners_that_ever_had_person_keys_are_notified() {
        let (data, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (store, keys, registry) = (Store::scratch(data.path()).await.unwrap(), Keys::dry_run(), registry());
        let (payments, households) = (("assistance-payment", "recorded", 2020), ("household", "recorded", 2020));
        for slug in ["narrowed", "removed", "gone"] {
            put(folder.path(), slug, payments, "payee_key", "plain");
        }
        Box::pin(agreement_audit::write(&store, &keys, &load(folder.path()), "hub-1")).await.unwrap();
        std::fs::remove_file(folder.path().join("gone.toml")).unwrap();
        put(folder.path(), "narrowed", payments, "payee_key", "hashed");
        put(folder.path(), "removed", households, "household_key", "plain");
        Box::pin(agreement_audit::write(&store, &keys, &load(folder.path()), "hub-1")).await.unwrap();
        // The ledger does not have these yet.
        for (slug, agreement, field, form) in [
            ("encrypted", households, "members.person_key", "encrypted"),
            ("ended", ("assistance-payment", "recorded", 2019), "payee_key", "plain"),
            ("persons", ("person", "recorded", 2020), "name", "plain"),
            ("no-hashed", payments, "payee_key", "hashed"),
            ("no-other-key", households, "household_key", "plain"),
            ("no-not-yet", ("assistance-payment", "recorded", 2021), "payee_key", "plain"),
            ("no-asks", ("person", "requested", 2020), "name", "plain"),
        ] {
            put(folder.path(), slug, agreement, field, form);
        }
        let found = among(&load(folder.path()), &registry, &store, &keys, date!(2020 - 07 - 01)).await.unwrap();
        let found: Vec<&str> = found.iter().map(SubscriptionId::as_str).collect();
        assert_eq!(found, ["encrypted", "ended", "narrowed", "persons", "removed"]);
    }

    /// Otherwise a corrected draft would entitle a partner to plain keys permanently from its start date.
    #[tokio::test]
    async fn terms_that_were_replaced_before_their_first_day_do_not_count() {
        let (data, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (store, keys, registry) = (Store::scratch(data.path()).await.unwrap(), Keys::dry_run(), registry());
        let (payments, households) = (("assistance-payment", "recorded", 2098), ("household", "recorded", 2098));
        for slug in ["kept", "narrowed", "put-off", "removed"] {
            put(folder.path(), slug, payments, "payee_key", "plain");
        }
        Box::pin(agreement_audit::write(&store, &keys, &load(folder.path()), "hub-1")).await.unwrap();
        put(folder.path(), "narrowed", payments, "payee_key", "hashed");
        put(folder.path(), "put-off", ("assistance-payment", "recorded", 2099), "payee_key", "plain");
        put(folder.path(), "removed", households, "household_key", "plain");
        Box::pin(agreement_audit::write(&store, &keys, &load(folder.path()), "hub-1")).await.unwrap();
        let found = among(&load(folder.path()), &registry, &store, &keys, date!(2098 - 07 - 01)).await.unwrap();
        assert_eq!(found, [SubscriptionId::new("kept")]);
    }
}
