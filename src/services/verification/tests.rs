//! Test fixtures: a verification store, and fake banks and departments with configurable replies.

mod answers;
mod consent;
mod fake_folder;
mod folder;
mod numbers;
mod queries;
mod reports;
mod verdicts;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, LazyLock, Mutex},
};

use serde_json::json;
use tokio::sync::OnceCell;

use super::{
    authorisation::Authorisation, providers::ProviderRegistry, request::Request, storage::VerificationStore, worker::Providers, *,
};
use db::Store;
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    china::codes::CodeLists,
};
use settings::keys::Keys;

const WIFE: &str = "220171197001010053";

struct Fixture {
    _dir: tempfile::TempDir,
    verifications: VerificationStore,
    agreements: Agreements,
}

async fn store_in(dir: &Path) -> Store {
    Store::scratch(dir).await.unwrap()
}

/// Returns the bytes of an empty, migrated database file.
async fn tables() -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    store_in(dir.path()).await.close().await;
    std::fs::read(dir.path().join("hub.db")).unwrap()
}

/// Loads the agreements of the example partners.
fn shipped_agreements() -> Agreements {
    let dir = tempfile::tempdir().unwrap();
    model::agreements::example::copy_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/partners"), dir.path())
        .unwrap();
    Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap()
}

async fn fixture() -> Fixture {
    // Migrating and loading the agreements is slow, and one test may need fifty fixtures.
    static TABLES: OnceCell<Vec<u8>> = OnceCell::const_new();
    static AGREEMENTS: LazyLock<Agreements> = LazyLock::new(shipped_agreements);
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("hub.db"), TABLES.get_or_init(tables).await).unwrap();
    let store = store_in(dir.path()).await;
    let agreements = Agreements::clone(&AGREEMENTS);
    Fixture {
        verifications: VerificationStore { store, keys: Keys::dry_run(), providers: ProviderRegistry::new(&agreements) },
        agreements,
        _dir: dir,
    }
}

fn sample_authorisation(change: serde_json::Value) -> Authorisation {
    let mut document = json!({
        "no": "SQ1", "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31", "scope": ["DEPOSIT", "WEALTH"],
        "image_sha256": "ab".repeat(32),
        "members": [{ "name": "王建国", "id_number": WIFE, "signed": true }],
    });
    document.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    serde_json::from_value(document).unwrap()
}

fn sample_request(change: serde_json::Value) -> Request {
    let mut document = json!({
        "request_no": "HD1", "authorisation": "SQ1", "purpose": "UD-NEW", "division": "220102000000", "operator": "clerk 1",
        "as_of": "2017-06-30", "household": "H1", "members": [{ "name": "王建国", "id_number": WIFE }],
        "declared": { "DEPOSIT": "1000.00" }, "standard_month": "480.00",
    });
    document.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    serde_json::from_value(document).unwrap()
}

/// How a fake bank replies to a query.
type Behaviour = fn(&Value) -> Reply;

/// A fake bank that records its queries and rejection notices.
struct Bank {
    queries: Mutex<Vec<Event>>,
    rejections: Mutex<Vec<answer::refusal::Refusal>>,
    behaviour: Behaviour,
}

#[async_trait]
impl Provider for Bank {
    async fn ask(&self, query: &Event) -> Reply {
        self.queries.lock().unwrap().push(query.clone());
        (self.behaviour)(&query.data.record)
    }

    async fn refuse(&self, refusal: &answer::refusal::Refusal) -> Reply {
        self.rejections.lock().unwrap().push(refusal.clone());
        Reply::Acknowledged
    }
}

fn none(query: &Value) -> Reply {
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "NONE" }))
}

fn found(query: &Value) -> Reply {
    Reply::Answer(json!({
        "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
        "answers": [{ "account_no": "6228650000001234567", "balance": "1200.5", "wealth_value": "0" }, { "currency": "USD", "balance": "5" }],
    }))
}

fn away(_: &Value) -> Reply {
    Reply::Unavailable(Fault::new(UNAVAILABLE, "away"))
}

struct FakeProviders {
    banks: BTreeMap<String, Arc<Bank>>,
}

impl FakeProviders {
    fn new(special: &[(&str, Behaviour)]) -> Self {
        let behaviour = |code: &str| special.iter().find(|(name, _)| *name == code).map_or(none as Behaviour, |found| found.1);
        let bank = |code: String| {
            let bank = Arc::new(Bank { queries: Mutex::default(), rejections: Mutex::default(), behaviour: behaviour(&code) });
            (code, bank)
        };
        let banks = CodeLists::embedded().get("bank_codes").unwrap().entries.iter().map(|bank| bank.code.clone());
        Self { banks: banks.chain(["public-security".to_owned()]).map(bank).collect() }
    }

    fn providers(&self) -> Providers {
        self.banks.iter().map(|(code, bank)| (code.clone(), Arc::clone(bank) as Arc<dyn Provider>)).collect()
    }

    fn queries_sent(&self) -> usize {
        self.banks.values().map(|bank| bank.queries.lock().unwrap().len()).sum()
    }
}

async fn rows(verifications: &VerificationStore, kind: &str) -> usize {
    let rows =
        verifications.store.read("SELECT event_id FROM ledger WHERE chain = 'exchange' AND kind = $1", &[kind.into()]).await;
    rows.unwrap().len()
}

/// Banks would find nobody under a number with a leading apostrophe.
#[test]
fn a_number_with_a_leading_apostrophe_is_not_the_signed_number() {
    let is_signed = |number: String| Subject::resident("王芳", &number).is("王芳", "01", WIFE);
    assert!(is_signed(format!(" {WIFE}")) && !is_signed(format!("'{WIFE}")));
}
