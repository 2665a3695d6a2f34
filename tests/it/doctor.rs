//! Runs `civilhub doctor` on deliberately broken set-ups with real servers. Each fault must be reported with the right code and
//! hint, and nothing else may fail.

mod mock_servers;
mod permissions;
mod rules;
mod sftp;
mod site;

use std::{fs, os::unix::fs::PermissionsExt};

use futures_util::{StreamExt, stream};
use serde_json::Value;

use self::{
    mock_servers::{http, tls},
    site::{Site, fails},
};
use crate::support::{broker::Broker, postgres::Postgres};

/// A fault to inject and the finding that it must produce.
struct Case {
    name: &'static str,
    code: &'static str,
    category: &'static str,
    /// Part of the hint.
    hint: &'static str,
    inject: fn(&mut Site),
}

/// Faults of folders, files and the configuration.
const LOCAL: &[Case] = &[
    Case {
        name: "unknown key",
        code: "CH-1001",
        category: "configuration",
        hint: "bus.partitions",
        inject: |site| site.add("[bus]\npartition = 3\n"),
    },
    Case {
        name: "missing key",
        code: "CH-8241",
        category: "keys",
        hint: "restore it from a backup",
        inject: |site| fs::remove_file(site.data().join("keys.toml")).unwrap(),
    },
    Case {
        name: "key for everyone",
        code: "CH-8242",
        category: "keys",
        hint: "chmod 600",
        inject: |site| site.chmod("data/keys.toml", 0o644),
    },
    Case {
        name: "damaged key",
        code: "CH-1002",
        category: "keys",
        hint: "restore",
        inject: |site| fs::write(site.data().join("keys.toml"), "x").unwrap(),
    },
    Case {
        name: "data folder not writable",
        code: "CH-8252",
        category: "disk",
        hint: "write permission",
        inject: |site| site.chmod("data", 0o555),
    },
    Case {
        name: "two hubs on one folder",
        code: "CH-8253",
        category: "disk",
        hint: "another `hub.data`",
        inject: Site::hold_lock,
    },
    Case { name: "few files", code: "CH-8291", category: "process", hint: "ulimit -n", inject: |site| site.files = 256 },
    Case { name: "address taken", code: "CH-1009", category: "http", hint: "http.listen", inject: Site::take_address },
    Case {
        name: "schema folder empty",
        code: "CH-8281",
        category: "schemas",
        hint: "paths.schemas",
        inject: |site| site.schemas = site.empty("schemas"),
    },
    Case {
        name: "broken adapter",
        code: "CH-3021",
        category: "adapters",
        hint: "",
        inject: |site| fs::write(site.path("adapters/funeral/adapter.toml"), "[system\n").unwrap(),
    },
    Case {
        name: "broken program",
        code: "CH-3001",
        category: "adapters",
        hint: "unexpected end",
        inject: |site| fs::write(site.path("adapters/funeral/hh.vrl"), ". = [\n").unwrap(),
    },
    Case {
        name: "adapter without its file",
        code: "CH-8283",
        category: "adapters",
        hint: "restore the file",
        inject: |site| drop(site.empty("adapters/gone")),
    },
    Case {
        name: "agreement run out",
        code: "CH-8284",
        category: "agreements",
        hint: "valid_to",
        inject: |site| site.replace_in_partner("2027-12-31", "2017-12-31"),
    },
    Case {
        name: "unreachable partner",
        code: "CH-8261",
        category: "partners",
        hint: "deliveries stay queued",
        inject: |site| site.partner_url("http://127.0.0.1:9/events"),
    },
    Case {
        name: "secret of another kind",
        code: "CH-6022",
        category: "partners",
        hint: "",
        inject: |site| site.replace_in_partner("\"ed25519\"", "\"hmac-sha256\""),
    },
    Case {
        name: "keys of another hub",
        code: "CH-5002",
        category: "keys",
        hint: "key file",
        inject: |site| {
            fs::remove_file(site.data().join("keys.toml")).unwrap();
            settings::keys::Keys::load_or_create(&site.data().join("keys.toml"), settings::Suite::Aes).unwrap();
        },
    },
    Case {
        name: "no level",
        code: "CH-1006",
        category: "configuration",
        hint: "",
        inject: |site| site.add("[log]\nlevel = \"warning\"\n"),
    },
    Case {
        name: "source that is left out",
        code: "CH-2004",
        category: "sources",
        hint: "",
        inject: |site| {
            let file = site.path("adapters/funeral/adapter.toml");
            fs::write(&file, fs::read_to_string(&file).unwrap().replace("\"GBK\"", "\"GBKK\"")).unwrap();
        },
    },
    Case {
        name: "unreachable source",
        code: "CH-8271",
        category: "sources",
        hint: "network policy",
        inject: |site| site.source("postgres://hub:geheim@127.0.0.1:9/dibao"),
    },
    Case {
        name: "source without its address",
        code: "CH-2007",
        category: "sources",
        hint: "environment",
        inject: Site::forget_source,
    },
    Case {
        name: "database unreachable",
        code: "CH-8201",
        category: "database",
        hint: "host and port",
        inject: |site| site.store("postgres://hub:geheim@127.0.0.1:9/hub"),
    },
    Case {
        name: "old tables",
        code: "CH-8204",
        category: "database",
        hint: "civilhub migrate",
        inject: |site| site.sql("DELETE FROM _sqlx_migrations WHERE version = (SELECT MAX(version) FROM _sqlx_migrations)"),
    },
    Case {
        name: "newer tables",
        code: "CH-8205",
        category: "database",
        hint: "newer binary",
        inject: |site| {
            site.sql("INSERT INTO _sqlx_migrations (version, description, success, checksum, execution_time) VALUES (9999, 'x', 1, x'00', 1)")
        },
    },
    Case {
        name: "altered tables",
        code: "CH-8206",
        category: "database",
        hint: "restore the database backup",
        inject: |site| site.sql("UPDATE _sqlx_migrations SET checksum = x'00' WHERE version = 1"),
    },
    Case {
        name: "broker unreachable",
        code: "CH-8211",
        category: "broker",
        hint: "bus.url",
        inject: |site| site.broker("amqp://hub:geheim@127.0.0.1:9/%2f"),
    },
];

#[tokio::test(flavor = "multi_thread")]
async fn healthy_setup_has_no_findings() {
    let mut site = Site::new().await;
    let (code, findings, text) = site.doctor(&[]).await;
    assert_eq!(code, Some(0), "{text}");
    assert!(findings.iter().all(|finding| finding["status"] == "ok"), "{text}");
    for finding in &findings {
        let mut keys: Vec<&str> = finding.as_object().unwrap().keys().map(String::as_str).collect();
        keys.sort_unstable();
        assert_eq!(keys, ["category", "code", "hint", "message", "status"]);
    }
    rules::removed_rule_is_reported_until_retired(&mut site).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_bad_partner_files_and_failing_sources_together() {
    let mut site = Site::new().await;
    site.partner_url("http://127.0.0.1:9/events");
    fs::write(site.path("partners/x.toml"), "slug = \"x").unwrap();
    site.sql("INSERT INTO source_turn VALUES ('urban-dibao', 1, 1, 'CH-2071 no table'), ('gone', 1, 1, 'long ago')");
    site.sql("INSERT INTO audit VALUES ('urban-dibao', 'ORDERS', 1, 15, 0, 'CH-2086'), ('gone', '', 1, 0, 0, 'long ago')");
    let (_, findings, text) = site.doctor(&[]).await;
    assert_eq!(fails(&findings), ["CH-5101", "CH-8261"], "{text}");
    assert!(text.contains("`urban-dibao` failed: CH-2071") && !text.contains("long ago"), "{text}");
    assert!(findings.iter().any(|finding| finding["code"] == "CH-2086" && finding["status"] == "warn"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn warns_of_a_linger_that_creates_too_many_lake_files() {
    let mut site = Site::new().await;
    site.add("[lake]\nlinger = \"1s\"\n");
    site.sql(
        "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 10000) \
         INSERT INTO lake_batch SELECT (unixepoch() * 1000 - n) << 20, 'person', 'a', n, 'done', n, 1, 0 FROM n",
    );
    let (_, findings, text) = site.doctor(&[]).await;
    let problems: Vec<&Value> = findings.iter().filter(|finding| finding["status"] != "ok").collect();
    assert!(
        problems.len() == 1 && problems[0]["code"] == "CH-8219" && text.contains("`person` of the lake had 10000 commits"),
        "{text}"
    );
}

/// A broker policy can silently discard records, which shows only as a reconciliation gap.
#[tokio::test(flavor = "multi_thread")]
async fn warns_of_a_recent_reconciliation_gap() {
    let mut site = Site::new().await;
    site.sql("INSERT INTO handed_over VALUES ('funeral', date('now', '-2 days'), 6, 0), ('funeral', '2017-07-01', 5, 0)");
    let (_, findings, text) = site.doctor(&[]).await;
    let problems: Vec<&Value> = findings.iter().filter(|finding| finding["status"] != "ok").collect();
    assert!(problems.len() == 1 && problems[0]["code"] == "CH-8277" && text.contains("6 records of `funeral`"), "{text}");
    assert!(text.contains("books write-off"), "{text}");
    // The hint must also cover systems without an adapter, such as `settlement`.
    assert!(text.contains("records without a source"), "{text}");
    assert!(text.contains("`message-ttl` or `expires`"), "{text}");
    // Records still on the bus of a killed hub are not reported as lost.
    site.sql("DELETE FROM process; INSERT INTO process VALUES ('a', 'all', 'host', 1, '0', '[]', '{}', '{}', 0, 1, 1, 0, '')");
    let (_, _, text) = site.doctor(&[]).await;
    assert!(!text.contains("CH-8277"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn local_faults_are_found() {
    // Run concurrently, because the doctor waits a long time for unreachable servers.
    let found = stream::iter(LOCAL).for_each_concurrent(3, |case| async move {
        let mut site = Site::new().await;
        (case.inject)(&mut site);
        check(&site, case.name, case.code, case.category, case.hint).await;
    });
    found.await;
}

async fn check(site: &Site, name: &str, code: &str, category: &str, hint: &str) {
    let (exit, findings, text) = site.doctor(&[]).await;
    assert_eq!(exit, Some(1), "{name}: {text}");
    assert_eq!(fails(&findings), [code], "{name}: {text}");
    let found = findings.iter().find(|finding| finding["code"] == code).unwrap();
    assert_eq!(found["category"], category, "{name}");
    assert!(found["hint"].as_str().is_some_and(|text| text.contains(hint) && !text.is_empty()), "{name}: {found}");
    assert!(!text.contains("geheim"), "{name} shows a password: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_the_broker_are_found() {
    let good = Broker::shared().await;
    let host = good.split_once('@').unwrap().1.split('/').next().unwrap().to_owned();
    let mut site = Site::new().await;
    site.broker(&good);
    let (code, findings, text) = site.doctor(&[]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "{text}");
    assert!(text.contains("CH-8215"), "the queues are not declared yet: {text}");
    site.broker(&format!("amqp://guest:guest@127.0.0.1:9,{host}/%2f"));
    let (code, findings, text) = site.doctor(&[]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "one node is enough: {text}");
    assert!(text.contains("CH-8211"), "the other is named: {text}");
    site.broker(&format!("amqp://guest:geheim@{host}/%2f"));
    check(&site, "wrong password", "CH-8212", "broker", "CIVILHUB__BUS__URL").await;
    site.broker(&format!("amqp://guest:guest@{host}/nowhere"));
    check(&site, "missing vhost", "CH-8213", "broker", "add_vhost").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_the_database_are_found() {
    let server = Postgres::private().await;
    let host = server.url().split_once('@').unwrap().1.split('/').next().unwrap().to_owned();
    require_password(server.url()).await;
    let mut site = Site::new().await;
    site.store(&format!("postgres://locked:right@{host}/hub"));
    let (code, findings, text) = site.doctor(&["--pre"]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "{text}");
    assert!(text.contains("0 s ahead of that of the database") || text.contains("0 s behind that of the database"), "{text}");
    site.store(&format!("postgres://locked:right@127.0.0.1:9,{host}/hub"));
    let (code, findings, text) = site.doctor(&["--pre"]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "one server is enough: {text}");
    site.store(&format!("postgres://locked:geheim@{host}/hub"));
    check(&site, "wrong password", "CH-8202", "database", "pg_hba.conf").await;
    site.store(&format!("postgres://locked:right@{host}/nowhere"));
    check(&site, "no such database", "CH-8203", "database", "createdb").await;
    let narrow = Postgres::made_with(server.url(), "ENCODING 'EUC_CN' TEMPLATE template0").await;
    site.store(&narrow);
    let (code, findings, text) = site.doctor(&["--pre"]).await;
    assert_eq!((code, fails(&findings)), (Some(1), vec!["CH-8210"]), "{text}");
}

/// A role that must give its password, unlike the others of the test server.
async fn require_password(url: &str) {
    let pool = sqlx::PgPool::connect(url).await.unwrap();
    sqlx::raw_sql("CREATE ROLE locked LOGIN SUPERUSER PASSWORD 'right'").execute(&pool).await.unwrap();
    let file: String = sqlx::query_scalar("SHOW hba_file").fetch_one(&pool).await.unwrap();
    let rules = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("host all locked 127.0.0.1/32 scram-sha-256\n{rules}")).unwrap();
    sqlx::raw_sql("SELECT pg_reload_conf()").execute(&pool).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_ten_minutes_off_is_found() {
    for minutes in [-10, 10] {
        let mut site = Site::new().await;
        site.partner_url(&format!("http://{}/events", http(minutes * 60).await));
        check(&site, "clock", "CH-8221", "clock", "NTP").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_expired_untrusted_and_expiring_certificates() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/doctor");
    let read = |name: &str| fs::read(format!("{folder}/{name}")).unwrap();
    let address = tls(&read("expired.pem"), &read("expired.key.pem")).await;
    let mut site = Site::new().await;
    site.partner_url(&format!("https://{address}/events"));
    check(&site, "expired", "CH-8231", "certificate", "renew it").await;
    site.partner_url(&format!("http://{}/events", http(0).await));
    site.replace_in_partner("${BANK_JLBANK_QUERY_URL}", &format!("https://{address}/queries"));
    check(&site, "expired where queries go", "CH-8231", "certificate", "renew it").await;

    let (pem, key) = (site.path("partners/soon.pem"), site.path("soon.key.pem"));
    let made = std::process::Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-days",
            "5",
            "-subj",
            "/CN=localhost",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-addext",
            "basicConstraints=critical,CA:FALSE",
            "-keyout",
        ])
        .arg(&key)
        .arg("-out")
        .arg(&pem)
        .output()
        .unwrap();
    assert!(made.status.success());
    let address = tls(&fs::read(&pem).unwrap(), &fs::read(&key).unwrap()).await;
    site.partner_url(&format!("https://{address}/events"));
    check(&site, "of nobody's authority", "CH-6002", "partners", "ca_file").await;
    site.replace_in_partner("[transport]\n", "[transport]\nca_file = \"soon.pem\"\n");
    let (code, findings, text) = site.doctor(&[]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "{text}");
    let soon = findings.iter().find(|finding| finding["code"] == "CH-8232").unwrap();
    assert_eq!((soon["status"].as_str(), soon["category"].as_str()), (Some("warn"), Some("certificate")));
    // Five whole days remain during the second in which the certificate was issued, and four after that.
    let message = soon["message"].as_str().unwrap();
    assert!(message.contains("in 4 days") || message.contains("in 5 days"), "{soon}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_found_needs_mount() {
    let mut site = Site::new().await;
    let small = site.empty("small");
    let mounted = std::process::Command::new("mount").args(["-t", "tmpfs", "-o", "size=4m", "tmpfs"]).arg(&small).status();
    assert!(mounted.unwrap().success());
    fs::copy(site.data().join("keys.toml"), small.join("keys.toml")).unwrap();
    fs::set_permissions(small.join("keys.toml"), fs::Permissions::from_mode(0o600)).unwrap();
    fs::copy(site.data().join("hub.db"), small.join("hub.db")).unwrap();
    let filled = fs::write(small.join("fill"), vec![0; 8 << 20]);
    site.data = Some(small.clone());
    let result = site.doctor(&[]).await;
    let _ = std::process::Command::new("umount").arg(&small).status();
    assert!(filled.is_err());
    let (code, findings, text) = result;
    // The database on that disk cannot be opened either, which is reported too.
    assert_eq!((code, fails(&findings)), (Some(1), vec!["CH-8207", "CH-8251"]), "{text}");
    assert!(text.contains("free up space"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pre_install_check_needs_no_files_and_creates_none() {
    let mut site = Site::new().await;
    let data = site.path("fresh/data");
    site.data = Some(data.clone());
    let (code, findings, text) = site.doctor(&["--pre"]).await;
    assert_eq!((code, fails(&findings)), (Some(0), vec![]), "{text}");
    assert!(!site.path("fresh").exists(), "`load` must not create the file");
    let (code, findings, text) = site.doctor(&[]).await;
    assert_eq!((code, fails(&findings)), (Some(1), vec!["CH-8203", "CH-8241"]), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_all_faults_at_once() {
    let mut site = Site::new().await;
    site.add("[bus]\npartition = 3\n");
    site.source("postgres://hub:geheim@127.0.0.1:9/dibao");
    site.partner_url("http://127.0.0.1:9/events");
    site.chmod("data/keys.toml", 0o644);
    let (_, findings, text) = site.doctor(&[]).await;
    let mut found = fails(&findings);
    found.sort_unstable();
    assert_eq!(found, ["CH-1001", "CH-8242", "CH-8261", "CH-8271"], "{text}");
    let table = site.doctor_text(&[]).await;
    assert!(table.contains("4 errors") && !table.contains("geheim"), "{table}");
}
