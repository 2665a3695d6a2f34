//! Invalid answers over JSON, SOAP, files and SFTP. None counts as "no assets". The bank learns which field is invalid, and a
//! valid answer completes the query.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, extract::State, routing::post};
use model::clock;
use serde_json::{Value, json};
use verification::{
    authorisation,
    files::{
        BatchFileName, QUERIES,
        line::{self, LineFormat},
        pack,
    },
    report, request,
};

use super::fixture::{BankFixture, Banks, household};
use crate::support::{eventually, sshd::Sshd};

/// Currency and balance.
type Account = (&'static str, &'static str);

/// The outcome, the optional account, and the JSON pointer of the rejected field.
const INVALID_ANSWERS: [(&str, Option<Account>, &str); 5] = [
    ("FOUND", None, "/answers"),
    ("NONE", Some(("CNY", "99000.00")), "/answers"),
    ("FOUND", Some(("01", "99000.00")), "/answers/0/currency"),
    ("FOUND", Some(("CNY", "")), "/answers/0/balance"),
    ("FOUND", Some(("CNY", "99.000")), "/answers/0/balance"),
];

/// The person whose query is answered in the nth wrong way.
fn person(n: usize) -> String {
    household(n).1.members[0].id_number.clone()
}

/// An online bank. After a rejection it sends a valid answer: the person has no account.
struct OnlineBank {
    soap: bool,
    subjects: Mutex<BTreeMap<String, Value>>,
    rejections: Mutex<Vec<String>>,
}

fn element(text: &str, name: &str) -> Option<String> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once(&format!("</{name}>"))?.0.to_owned())
}

impl OnlineBank {
    async fn start(soap: bool) -> (Arc<Self>, String) {
        let bank = Arc::new(Self { soap, subjects: Mutex::default(), rejections: Mutex::default() });
        let app = Router::new().route("/", post(answer)).with_state(Arc::clone(&bank));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, app).await });
        (bank, url)
    }

    fn write(&self, number: &str, subject: &Value, outcome: &str, account: Option<(&str, &str)>) -> String {
        if !self.soap {
            let account =
                account.map(|(currency, balance)| json!({ "account_no": "62280001", "currency": currency, "balance": balance }));
            let answers: Vec<Value> = account.into_iter().collect();
            return json!({ "query_no": number, "subject": subject, "outcome": outcome, "answers": answers }).to_string();
        }
        let text = |name: &str| subject[name].as_str().unwrap().to_owned();
        let account = account.map(|(currency, balance)| {
            format!(
                "<Account><AccountNo>62280001</AccountNo><Currency>{currency}</Currency><Balance>{balance}</Balance></Account>"
            )
        });
        format!(
            "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/'><s:Body><AssetAnswer><QueryNo>{number}</QueryNo><Name>{}</Name>\
             <IdType>{}</IdType><IdNumber>{}</IdNumber><Outcome>{outcome}</Outcome>{}</AssetAnswer></s:Body></s:Envelope>",
            text("name"),
            text("id_type"),
            text("id_number"),
            account.unwrap_or_default()
        )
    }
}

async fn answer(State(bank): State<Arc<OnlineBank>>, body: String) -> String {
    let value: Value = if bank.soap {
        let one = |name: &str| json!(element(&body, name));
        json!({ "query_no": one("QueryNo"), "refused": { "pointer": one("Pointer") },
            "subject": { "name": one("Name"), "id_type": one("IdType"), "id_number": one("IdNumber") } })
    } else {
        serde_json::from_str(&body).unwrap()
    };
    let number = value["query_no"].as_str().unwrap();
    if let Some(pointer) = value["refused"]["pointer"].as_str() {
        bank.rejections.lock().unwrap().push(pointer.to_owned());
        return bank.write(number, &bank.subjects.lock().unwrap()[number], "NONE", None);
    }
    bank.subjects.lock().unwrap().insert(number.to_owned(), value["subject"].clone());
    let (outcome, account, _) =
        INVALID_ANSWERS[(0..INVALID_ANSWERS.len()).find(|n| value["subject"]["id_number"] == person(*n)).unwrap()];
    bank.write(number, &value["subject"], outcome, account)
}

/// The files in a bank's `out` folder with this suffix.
fn files(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder.join("out")).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.filter(|path| path.to_str().unwrap().ends_with(ending)).collect()
}

fn details(form: LineFormat, layout: line::Layout, path: &Path) -> (BatchFileName, Vec<Vec<String>>) {
    let (name, _) = BatchFileName::parse(QUERIES, path.file_name().unwrap().to_str().unwrap()).unwrap();
    let bytes = std::fs::read(path).unwrap();
    let details = pack::unpack(form, &name, &bytes, |_, _| true).unwrap();
    let rows = pack::fields(form, layout, &details).unwrap();
    (name, rows)
}

/// Answers a request file, with the invalid answers or with "no account".
fn respond(folder: &Path, form: LineFormat, wrong: bool) {
    let (name, queries) = details(form, line::QUERY, &files(folder, ".REQ")[0]);
    let answer = |query: &Vec<String>| {
        let (outcome, account, _) = INVALID_ANSWERS[(0..INVALID_ANSWERS.len()).find(|n| query[4] == person(*n)).unwrap()];
        let (outcome, account) = if wrong { (outcome, account) } else { ("NONE", None) };
        let (currency, balance) = account.unwrap_or_default();
        let number = if account.is_some() { "62280001" } else { "" };
        let head = ["D", &query[1], &query[2], &query[3], &query[4], outcome];
        line::write(form, line::ANSWER, &[&head[..], &[number, "", "", currency, balance, "", "", ""]].concat()).unwrap()
    };
    let lines: Vec<Vec<u8>> = queries.iter().map(answer).collect();
    let part = folder.join("in/.part");
    std::fs::write(&part, pack::pack(form, &name, &lines, |_| String::new()).unwrap()).unwrap();
    std::fs::rename(&part, folder.join("in").join(format!("{}.{}", name.stem(), if wrong { "RSP" } else { "rsp" }))).unwrap();
}

/// A hub with four banks, one per transport.
async fn fixture(sshd: &Sshd, soap: &str, json: &str) -> BankFixture {
    let dir = tempfile::tempdir().unwrap();
    let (partners, disk) = (dir.path().join("partners"), dir.path().join("CITIC"));
    for folder in [
        dir.path().join("adapters"),
        partners.clone(),
        disk.join("in"),
        sshd.files().join("PSBC/in"),
        sshd.files().join("PSBC/out"),
    ] {
        std::fs::create_dir_all(folder).unwrap();
    }
    let urls = [
        ("BANK_ICBC_QUERY_URL", json.to_owned()),
        ("BANK_ABC_QUERY_URL", soap.to_owned()),
        ("BANK_CITIC_QUERY_URL", format!("file://{}", disk.display())),
    ];
    let sims = Banks { dir, behaviours: BTreeMap::new(), urls: urls.map(|(name, url)| (name.to_owned(), url)).into() };
    let mut config = sims.config();
    let server: toml::Table = sshd.source().parse().unwrap();
    let text = |name: &str| server[name].as_str().unwrap().to_owned();
    let sftp = format!(
        "key_file = '{}'\nhost_key = '{}'\nevery = '50ms'\nurl = '{}/PSBC'",
        text("sftp_key"),
        text("sftp_host_key"),
        text("sftp")
    );
    for (code, from, to) in [
        ("icbc", "", ""),
        ("citic", "", ""),
        ("abc", "format = \"xml\"", "format = \"soap\""),
        ("psbc", "url = \"${BANK_PSBC_QUERY_URL}\"", sftp.as_str()),
    ] {
        let file = format!("bank-{code}.toml");
        let old = std::fs::read_to_string(config.paths.partners.join(&file)).unwrap();
        assert!(old.contains(from));
        std::fs::write(partners.join(file), if from.is_empty() { old } else { old.replace(from, to) }).unwrap();
    }
    config.paths.partners = partners;
    BankFixture::over(sims, config).await
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_answers_are_rejected_on_every_transport() {
    let sshd = Sshd::start().await;
    let ((json, json_url), (soap, soap_url)) = (OnlineBank::start(false).await, OnlineBank::start(true).await);
    let setup = fixture(&sshd, &soap_url, &json_url).await;
    let books = setup.hub.books();
    for n in 0..INVALID_ANSWERS.len() {
        let (consent, mut ask) = household(n);
        ask.members.truncate(1);
        ask.providers = ["ICBC", "ABC", "CITIC", "PSBC"].map(str::to_owned).to_vec();
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        request::begin(&books, &ask, "operator").await.unwrap();
    }
    let start = clock::millis();
    setup.pass(start).await;
    let open = "SELECT COUNT(*) FROM verification_query WHERE state = 'ACKED' AND fault = 'CH-6711'";
    assert_eq!(setup.number(open, &[]).await, 2 * INVALID_ANSWERS.len() as i64, "both online banks may still answer");
    let folders = [(setup.sims.dir.path().join("CITIC"), LineFormat::Csv), (sshd.files().join("PSBC"), LineFormat::Fixed)];
    for (folder, form) in &folders {
        eventually(Duration::from_secs(10), "the queries are there", async || {
            setup.pass(start).await;
            !files(folder, ".REQ").is_empty()
        })
        .await;
        respond(folder, *form, true);
        eventually(Duration::from_secs(10), "the bank gets an error file", async || {
            setup.pass(start).await;
            !files(folder, ".ERR").is_empty()
        })
        .await;
        let (_, errors) = details(*form, line::ERROR, &files(folder, ".ERR")[0]);
        let mut fields: Vec<&str> = errors.iter().map(|error| error[2].split([' ', ':']).nth(2).unwrap()).collect();
        fields.sort_unstable();
        assert_eq!(fields, ["answers", "answers", "balance", "balance", "currency"], "{errors:?}");
        assert!(errors.iter().all(|error| error[1] == "CH-6711"));
    }
    assert_eq!(
        setup.number("SELECT COUNT(*) FROM verification_report", &[]).await,
        0,
        "an invalid answer must not produce a report"
    );
    for bank in [&json, &soap] {
        let mut rejections = bank.rejections.lock().unwrap().clone();
        rejections.sort_unstable();
        let mut expected = INVALID_ANSWERS.map(|(.., pointer)| pointer);
        expected.sort_unstable();
        assert_eq!(rejections, expected, "each once");
    }
    for (folder, form) in &folders {
        respond(folder, *form, false);
    }
    eventually(Duration::from_secs(10), "all have answered", async || {
        setup.pass(start).await;
        setup.number("SELECT COUNT(*) FROM verification_report", &[]).await == INVALID_ANSWERS.len() as i64
    })
    .await;
    for n in 0..INVALID_ANSWERS.len() {
        let report = report::newest(&books, &format!("HD-{n}")).await.unwrap().unwrap();
        assert_eq!((&report["result"], &report["coverage"]["answered"]), (&json!("WITHIN"), &json!(4)), "{report}");
    }
}
