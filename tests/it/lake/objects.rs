//! The same lake on real object stores: MinIO, and SeaweedFS by `make interop NAME=lake`.

use super::*;
use crate::support::{certificates, script, script_with, signal, unique};

/// An object store server for one test. It is installed with micromamba.
struct Objects {
    dir: tempfile::TempDir,
    address: String,
    /// The CA of its certificate.
    authority: Option<PathBuf>,
}

impl Objects {
    async fn start(tls: bool) -> Self {
        // `make interop NAME=lake` may select another server, which the script starts without TLS.
        let tls = tls && std::env::var("CIVILHUB_OBJECTS").map_or(true, |server| server == "minio-server");
        let dir = tempfile::tempdir().unwrap();
        let mut variables = Vec::new();
        let pairs = dir.path().join("certificates");
        if tls {
            std::fs::create_dir(&pairs).unwrap();
            certificates::issue(&pairs, "store", 10);
            std::fs::rename(pairs.join("store.pem"), pairs.join("public.crt")).unwrap();
            std::fs::rename(pairs.join("store.key"), pairs.join("private.key")).unwrap();
            variables.push(("CIVILHUB_OBJECTS_TLS", pairs.to_str().unwrap()));
        }
        let home = dir.path().join("server").display().to_string();
        let address = script_with("servers/objects.sh", &["up", &home, &std::process::id().to_string()], &variables).await;
        Self { authority: tls.then(|| pairs.join("store-ca.pem")), dir, address }
    }

    fn home(&self) -> String {
        self.dir.path().join("server").display().to_string()
    }

    /// The credentials and endpoint, as an operator would set them.
    fn access(&self) -> HashMap<String, String> {
        lake::access(|name| match name {
            "AWS_ACCESS_KEY_ID" => Some("hub".to_owned()),
            "AWS_SECRET_ACCESS_KEY" => Some("of-the-tests".to_owned()),
            "AWS_ENDPOINT_URL" => Some(self.address.clone()),
            "AWS_CA_BUNDLE" => Some(self.authority.as_ref()?.display().to_string()),
            _ => None,
        })
    }

    fn bench(&self) -> LakeFixture {
        LakeFixture { object_store: Some((format!("s3://lake/{}", unique("civil")), self.access())), ..LakeFixture::new() }
    }
}

impl Drop for Objects {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/objects.sh");
        let _ = Command::new(script).args(["remove", &self.home()]).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn crashes_concurrency_and_compaction_work_on_an_object_store_needs_micromamba() {
    let objects = Objects::start(false).await;
    crash_after_each_step(|| objects.bench()).await;
    concurrent_writers(objects.bench()).await;
    files_are_merged(objects.bench()).await;
}

/// A commit may be stored even though its response never arrives.
#[tokio::test(flavor = "multi_thread")]
async fn server_crash_during_a_commit_keeps_every_row_once_needs_micromamba() {
    let objects = Objects::start(false).await;
    let bench = objects.bench();
    let options = LakeOptions { time_limit: Duration::from_secs(3), ..LakeOptions::default() };
    let target = Arc::new(bench.open(options).await);
    let writing = tokio::spawn({
        let target = Arc::clone(&target);
        async move {
            let mut refused = 0;
            for round in 0..60 {
                let (batch, began) = (people(round * 10..round * 10 + 15), std::time::Instant::now());
                while delivered(&target.deliver(&batch).await) < batch.len() {
                    refused += 1;
                    assert!(began.elapsed() < Duration::from_secs(120), "the lake does not come back");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
            refused
        }
    });
    for pause in [150, 370, 610] {
        tokio::time::sleep(Duration::from_millis(pause)).await;
        signal("-KILL", &script("servers/objects.sh", &["pid", &objects.home()]).await).await;
        // Stay down longer than the step timeout, so that the hub abandons the step.
        tokio::time::sleep(Duration::from_secs(7)).await;
        script("servers/objects.sh", &["start", &objects.home()]).await;
    }
    assert!(writing.await.unwrap() > 0, "no delivery met a dead server");
    assert_eq!(bench.counts().await["person"], 605);
}

#[tokio::test(flavor = "multi_thread")]
async fn archive_files_can_be_stored_in_an_object_store_needs_micromamba() {
    let objects = Objects::start(true).await;
    let files = lake::files("s3://lake/archive/civil", &objects.access()).unwrap();
    for text in ["one", "another"] {
        files.put("router.0/1-2.ndjson.zst", text.into()).await.unwrap();
        assert_eq!(files.get("router.0/1-2.ndjson.zst").await.unwrap(), text.as_bytes());
    }
    assert_eq!(files.get("router.0/3-4.ndjson.zst").await.unwrap_err().kind(), std::io::ErrorKind::NotFound);
    assert!(lake::files("s3://lake/archive", &HashMap::new()).is_err(), "no key");
}

#[tokio::test(flavor = "multi_thread")]
async fn python_reads_a_lake_behind_a_private_ca_needs_micromamba() {
    let objects = Objects::start(true).await;
    let bench = objects.bench();
    let target = bench.open(LakeOptions::default()).await;
    assert_eq!(delivered(&target.deliver(&people(0..7)).await), 7);
    let python = script("interop/foreign.sh", &[]).await;
    let (address, access) = bench.location();
    let program = "import sys; from deltalake import DeltaTable; rows = DeltaTable(sys.argv[1]).to_pyarrow_dataset().to_table(); \
                   print(rows.num_rows, len(set(rows.column('delivery_id').to_pylist())), flush=True); import os; os._exit(0)";
    let mut reading = Command::new(python);
    reading.args(["-c", program, &format!("{address}/person")]).envs(&access).env("AWS_ALLOW_HTTP", "true");
    if let Some(authority) = access.get("AWS_CA_BUNDLE") {
        reading.env("SSL_CERT_FILE", authority);
    }
    let output = reading.env("AWS_REGION", "us-east-1").output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "7 7", "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_object_store_is_reported_with_its_cause_needs_micromamba() {
    let objects = Objects::start(false).await;
    let limit = Duration::from_secs(5);
    let code = async |address: &str, change: &dyn Fn(&mut HashMap<String, String>)| {
        let mut access = objects.access();
        change(&mut access);
        lake::probe_storage(address, &access, limit).await.err().map(|error| error.fault().code)
    };
    assert_eq!(code("s3://lake/x", &|_| {}).await, None);
    assert_eq!(code("s3://lake/x", &|_| {}).await, None, "the second start too");
    // SeaweedFS makes a bucket that is not there.
    if std::env::var("CIVILHUB_OBJECTS").as_deref() != Ok("seaweedfs") {
        assert_eq!(code("s3://nowhere/x", &|_| {}).await, Some(lake::NO_ACCESS));
    }
    let wrong =
        |access: &mut HashMap<String, String>| drop(access.insert("AWS_SECRET_ACCESS_KEY".to_owned(), "wrong".to_owned()));
    assert_eq!(code("s3://lake/x", &wrong).await, Some(lake::NO_ACCESS));
    let keyless = |access: &mut HashMap<String, String>| drop(access.remove("AWS_ACCESS_KEY_ID"));
    assert_eq!(code("s3://lake/x", &keyless).await, Some(lake::NO_ACCESS));
}

/// The mock accepts every request, like servers that ignore conditional writes.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_server_without_conditional_writes() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 8_192];
            let _ = stream.read(&mut request).await;
            let response = "HTTP/1.1 200 OK\r\nETag: \"1\"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    let access = lake::access(|name| match name {
        "AWS_ENDPOINT_URL_S3" => Some(address.clone()),
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("x".to_owned()),
        _ => None,
    });
    let error = lake::probe_storage("s3://lake/x", &access, Duration::from_secs(5)).await.unwrap_err();
    assert_eq!(error.fault().code, lake::OVERWRITES);
}
