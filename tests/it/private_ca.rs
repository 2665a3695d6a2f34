//! TLS with the department's own CA, for the hub's database and for the databases and APIs of legacy systems. See `bus.rs` for
//! the broker, `deliver.rs` for webhooks and `lake/objects.rs` for the object store.

use std::{path::Path, process::Command, sync::Arc};

use db::{Error, Store};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    },
};

use crate::support::{certificates, mariadb::MariaDb, postgres::Postgres, program};

/// Issues the certificate `server` from `server-ca`, and creates the unrelated `other-ca`. The key is readable only by `owner`,
/// the user that the server runs as.
fn certificates(owner: &str) -> tempfile::TempDir {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    let dir = tempfile::tempdir().unwrap();
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    certificates::issue(dir.path(), "server", 10);
    certificates::issue(dir.path(), "other", 10);
    std::fs::set_permissions(dir.path().join("server.key"), std::fs::Permissions::from_mode(0o600)).unwrap();
    if std::fs::metadata("/proc/self").unwrap().uid() == 0 {
        assert!(Command::new("chown").arg(owner).arg(dir.path().join("server.key")).status().unwrap().success());
    }
    dir
}

fn path(dir: &tempfile::TempDir, file: &str) -> String {
    dir.path().join(file).display().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_database_is_verified_with_the_ca_in_its_url() {
    let dir = certificates("postgres");
    let settings =
        format!("ssl = on\nssl_cert_file = '{}'\nssl_key_file = '{}'", path(&dir, "server.pem"), path(&dir, "server.key"));
    let server = Postgres::with(&settings).await;
    let address = |authority: &str| format!("{}?sslmode=verify-full&sslrootcert={}", server.url(), path(&dir, authority));
    let store = Store::open(&address("server-ca.pem")).await.unwrap();
    store.migrate().await.unwrap();
    let secured = "SELECT CAST(version AS TEXT) FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl";
    assert!(store.read(secured, &[]).await.unwrap()[0].text(0).starts_with("TLS"));
    assert!(matches!(Store::open(&address("other-ca.pem")).await, Err(Error::Unreachable(_))));
    // A multi-host URL must report the certificate error too.
    let port = url::Url::parse(&address("other-ca.pem")).unwrap().port().unwrap();
    let several = address("other-ca.pem").replace("@127.0.0.1:", &format!("@127.0.0.1:{port},127.0.0.1:"));
    assert!(Store::open(&several).await.err().unwrap().to_string().contains("UnknownIssuer"));

    let doctor = |authority: &str| {
        let program = program::command(&["doctor", "-o", "json"])
            .current_dir(dir.path())
            .env("CIVILHUB__PATHS__ADAPTERS", dir.path())
            .env("CIVILHUB__STORE__URL", address(authority))
            .output();
        String::from_utf8_lossy(&program.unwrap().stdout).into_owned()
    };
    assert!(doctor("other-ca.pem").contains("CH-8208"));
    assert!(!doctor("server-ca.pem").contains("CH-8208"));

    // `verify-ca` accepts a certificate that lacks the host name.
    for (authority, is_trusted) in [("server-ca.pem", true), ("other-ca.pem", false)] {
        let url = address(authority).replace("verify-full", "verify-ca").replace("@127.0.0.1:", "@localhost:");
        let done = program::command(&["migrate"]).current_dir(dir.path()).env("CIVILHUB__STORE__URL", url).output().unwrap();
        let stderr = String::from_utf8_lossy(&done.stderr);
        assert_eq!((done.status.success(), stderr.contains("UnknownIssuer")), (is_trusted, !is_trusted), "{stderr}");
    }
}

/// `civilhub migrate` against a server, with `SSL_CERT_FILE` as the system's CAs. Returns its error output if it fails.
fn migrate(dir: &tempfile::TempDir, url: &str, system_cas: &str) -> Result<(), String> {
    let mut migrate = program::command(&["migrate"]);
    migrate.current_dir(dir.path()).env("CIVILHUB__STORE__URL", url).env("SSL_CERT_FILE", path(dir, system_cas));
    let done: program::CommandOutput = migrate.output().unwrap().into();
    if done.code == Some(0) { Ok(()) } else { Err(done.stderr) }
}

async fn postgres_with_tls(dir: &tempfile::TempDir) -> Postgres {
    Postgres::with(&format!(
        "ssl = on\nssl_cert_file = '{}'\nssl_key_file = '{}'",
        path(dir, "server.pem"),
        path(dir, "server.key")
    ))
    .await
}

/// No test can get a certificate from a public CA, so the server's certificate only names one as its issuer. A client that trusts
/// this CA goes on to check the signature and reports `BadSignature`. A client that does not trust it reports `UnknownIssuer`.
#[tokio::test(flavor = "multi_thread")]
async fn verify_ca_does_not_trust_public_cas() {
    let dir = certificates("postgres");
    // The names must match byte for byte, and the real root encodes its name as PrintableString.
    let name = "C = US\nO = Internet Security Research Group\nCN = ISRG Root X2";
    let settings = format!("[req]\nprompt = no\nstring_mask = default\ndistinguished_name = name\n[name]\n{name}\n");
    std::fs::write(dir.path().join("public.cnf"), settings).unwrap();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes";
    certificates::openssl(dir.path(), &format!("req -x509 -config public.cnf {key} -keyout public.key -out public.pem"));
    let issuer = "-CA public.pem -CAkey public.key -CAcreateserial -extfile san -sha384";
    certificates::openssl(dir.path(), &format!("x509 -req -in server.csr {issuer} -days 10 -out server.pem"));
    let server = postgres_with_tls(&dir).await;

    let url = format!("{}?sslmode=verify-ca&sslrootcert={}", server.url(), path(&dir, "other-ca.pem"));
    let error = migrate(&dir, &url, "public.pem").unwrap_err();
    assert!(error.contains("UnknownIssuer"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ca_file_is_always_used_and_the_systems_cas_only_with_a_host_name_check() {
    let dir = certificates("postgres");
    let server = postgres_with_tls(&dir).await;
    let (own, other) = (path(&dir, "server-ca.pem"), path(&dir, "other-ca.pem"));
    for (parameters, expected_error) in [
        (format!("sslmode=require&sslrootcert={own}"), None),
        (format!("sslmode=require&sslrootcert={other}"), Some("UnknownIssuer")),
        (format!("sslrootcert={other}"), Some("UnknownIssuer")),
        (format!("sslmode=verify-full&sslrootcert={other}"), Some("UnknownIssuer")),
        ("sslmode=verify-full".to_owned(), None),
        ("sslmode=verify-ca".to_owned(), Some("`sslrootcert`")),
    ] {
        let result = migrate(&dir, &format!("{}?{parameters}", server.url()), "server-ca.pem");
        match expected_error {
            None => assert_eq!(result, Ok(()), "{parameters}"),
            Some(cause) => assert!(result.as_ref().is_err_and(|error| error.contains(cause)), "{parameters}: {result:?}"),
        }
    }
}

#[test]
fn a_tls_option_that_would_be_ignored_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    for command in ["check", "serve"] {
        let mut program = program::command(&[command]);
        program.current_dir(dir.path()).env("CIVILHUB__STORE__URL", "postgres://hub:hush@127.0.0.1:9/hub?ssl=true");
        let done: program::CommandOutput = program.output().unwrap().into();
        assert!(done.code == Some(1) && done.stderr.contains("CH-8243") && !done.stderr.contains("hush"), "{}", done.stderr);
    }
}

/// Runs `adapter new`, which connects to the source system.
fn draft(dir: &Path, address: &str, more: &[&str], ca_file: Option<&str>) -> Result<(), String> {
    let arguments = [&["adapter", "new", "night-shelter", "--dataset", "person", "--from", address], more].concat();
    let mut program = program::command(&arguments);
    program.current_dir(dir);
    if let Some(file) = ca_file {
        program.env("SSL_CERT_FILE", file).env_remove("SSL_CERT_DIR");
    }
    let done = program.output().unwrap();
    if done.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&done.stderr).into_owned()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn source_database_is_verified_with_the_ca_in_its_url() {
    let dir = certificates("mysql");
    let settings =
        format!("ssl_cert = {}\nssl_key = {}\nrequire_secure_transport = ON", path(&dir, "server.pem"), path(&dir, "server.key"));
    let server = MariaDb::with(&settings).await;
    let address = |authority: &str| format!("{}?ssl-mode=VERIFY_IDENTITY&ssl-ca={}", server.url(), path(&dir, authority));
    sqlx::any::install_default_drivers();
    let pool = sqlx::AnyPool::connect(&address("server-ca.pem")).await.unwrap();
    let table = "CREATE TABLE T_RZ (BH VARCHAR(20) PRIMARY KEY, XM VARCHAR(20)); INSERT INTO T_RZ VALUES ('RZ0001', 'Li Ming')";
    sqlx::raw_sql(table).execute(&pool).await.unwrap();
    let table = ["--table", "T_RZ"];
    let refused = draft(dir.path(), &address("other-ca.pem"), &table, None).unwrap_err();
    assert!(refused.contains("was rejected: UnknownIssuer"), "{refused}");
    draft(dir.path(), &address("server-ca.pem"), &table, None).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn source_api_is_verified_with_ssl_cert_file() {
    let dir = certificates("root");
    let read = |file: &str| std::fs::read(dir.path().join(file)).unwrap();
    let chain = CertificateDer::pem_slice_iter(&read("server.pem")).map(|one| one.unwrap()).collect();
    let key = PrivateKeyDer::from_pem_slice(&read("server.key")).unwrap();
    let provider = Arc::new(tokio_rustls::rustls::crypto::aws_lc_rs::default_provider());
    let settings = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(settings.with_no_client_auth().with_single_cert(chain, key).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("https://{}/people", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let Ok(mut socket) = acceptor.accept(socket).await else { continue };
            let _ = socket.read(&mut [0; 4_096]).await;
            let body = r#"[{"no":"RZ0001","name":"Li Ming"},{"no":"RZ0002","name":"Wang Wu"}]"#;
            let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length:";
            let _ = socket.write_all(format!("{head} {}\r\n\r\n{body}", body.len()).as_bytes()).await;
            let _ = socket.shutdown().await;
        }
    });
    let draft = async |authority: &str| {
        let (dir, address, file) = (dir.path().to_owned(), address.clone(), path(&dir, authority));
        tokio::task::spawn_blocking(move || self::draft(&dir, &address, &[], Some(&file))).await.unwrap()
    };
    assert!(draft("other-ca.pem").await.is_err());
    // The error must point to the missing CA file.
    assert!(draft("none.pem").await.unwrap_err().contains("no CA certificates"));
    // The doctor must verify the certificate too.
    for (authority, is_trusted) in [("other-ca.pem", false), ("server-ca.pem", true)] {
        let mut doctor = program::command(&["doctor", "--pre", "-o", "json"]);
        doctor.current_dir(dir.path()).env("CIVILHUB__PATHS__PARTNERS", dir.path());
        doctor.env("CIVILHUB__PATHS__ADAPTERS", Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters"));
        doctor.env("ELDERCARE_URL", &address).env("ELDERCARE_TOKEN", "t").env("NO_PROXY", "127.0.0.1");
        doctor.env("SSL_CERT_FILE", path(&dir, authority));
        let done = tokio::task::spawn_blocking(move || doctor.output()).await.unwrap().unwrap();
        let report = String::from_utf8_lossy(&done.stdout);
        assert_eq!(
            (report.contains(" accepts connections\""), report.contains("server is not trusted")),
            (is_trusted, !is_trusted),
            "{report}"
        );
    }
    draft("server-ca.pem").await.unwrap();
}
