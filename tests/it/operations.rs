//! Operator commands: `config print`, `migrate plan`, `man`, `tap`, `top` and `bundle`.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader, Read},
    path::{Path, PathBuf},
    process::Stdio,
};

use bus::{
    Bus, Message, Queue, Route, Topology,
    embedded::EmbeddedBus,
    packing::PackingBus,
    rabbit::{RabbitBus, RabbitOptions},
};
use serde_json::Value;
use time::macros::date;

use crate::support::{
    broker::Broker,
    folders::copy,
    program::{self, CommandOutput, command, expect},
    unique,
};

fn parse(done: &CommandOutput) -> Value {
    serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{error}: {}{}", done.stdout, done.stderr))
}

#[test]
fn config_print_shows_the_origin_of_each_value() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("hub.toml");
    fs::write(&file, "[store]\nurl = \"postgres://hub:geheim@db/hub\"\n[env]\nBANK_SECRET = \"geheim\"\n").unwrap();
    let run = |arguments: &[&str]| -> CommandOutput {
        let mut command = command(&["config", "print", "--config", file.to_str().unwrap()]);
        command.args(arguments).env("CIVILHUB__BUS__URL", "amqp://u:geheim@h/v").output().unwrap().into()
    };
    let entries = parse(&run(&["--origin", "-o", "json", "--data", "elsewhere"]));
    let of = |key: &str| entries.as_array().unwrap().iter().find(|entry| entry["key"] == key).unwrap().clone();
    for (key, value, origin) in [
        ("bus.partitions", "2", "default"),
        ("store.url", "\"postgres://hub:(hidden)@db/hub\"", "file"),
        ("bus.url", "\"amqp://u:(hidden)@h/v\"", "environment"),
        ("hub.data", "\"elsewhere\"", "flag"),
        ("env.BANK_SECRET", "\"(hidden)\"", "file"),
    ] {
        assert_eq!((of(key)["value"].to_string().as_str(), of(key)["origin"].as_str()), (value, Some(origin)), "{key}");
    }
    assert_eq!(of("bus.url")["from"], "CIVILHUB__BUS__URL");
    let table = run(&["--origin"]).stdout;
    assert!(table.contains("environment") && table.contains("hub.toml") && !table.contains("geheim"), "{table}");
    let plain = run(&[]).stdout;
    assert!(plain.contains("postgres://hub:(hidden)@db/hub") && !plain.contains("geheim"), "{plain}");
}

#[test]
fn migrate_plan_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let plan = || parse(&expect(0, &["migrate", "plan", "-o", "json", "--data", data]));
    let states = |plan: &Value| {
        plan.as_array().unwrap().iter().map(|step| step["state"].as_str().unwrap().to_owned()).collect::<BTreeSet<_>>()
    };
    let before = plan();
    assert_eq!(states(&before), BTreeSet::from(["pending".to_owned()]));
    assert!(before[0]["sql"].as_str().unwrap().contains("CREATE TABLE"));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "nothing was made");
    expect(0, &["migrate", "--data", data]);
    assert_eq!(states(&plan()), BTreeSet::from(["applied".to_owned()]));
    let text = expect(0, &["migrate", "plan", "--data", data]).stdout;
    assert!(text.contains("would apply 0 of "), "{text}");
}

#[test]
fn each_public_command_has_a_man_page() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("man1");
    expect(0, &["man", folder.to_str().unwrap()]);
    let page = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap();
    assert!(page("civilhub.1").contains("civilhub\\-serve(1)") && page("civilhub-dead-replay.1").contains("\\-\\-code"));
    assert!(!folder.join("civilhub-probe.1").exists(), "internal commands have no man page");
}

const NUMBER: &str = "220171197001010053";

fn message(id: &str) -> Message {
    let body = format!("{{\"specversion\":\"1.0\",\"id\":\"{id}\",\"data\":{{\"record\":{{\"id_no\":\"{NUMBER}\"}}}}}}");
    let route = Route::Records { topic: "person.220171.upsert".to_owned(), key: "one".into() };
    Message { route, id: id.to_owned(), body: body.into_bytes().into() }
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_on_the_embedded_bus_consumes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let bus = EmbeddedBus::open(&dir.path().join("bus")).unwrap();
    bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
    bus.publish(vec![message("m1"), message("m2")]).await;
    let tap = |more: &[&str]| -> Vec<Value> {
        let done = expect(0, &[&["tap", "records.0", "--data", dir.path().to_str().unwrap()], more].concat());
        done.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    // Tap while another process has the folder open, and again after it has closed it.
    let beside = tap(&[]);
    assert_eq!(beside.iter().map(|line| line["id"].as_str().unwrap()).collect::<Vec<_>>(), ["m1", "m2"]);
    assert_eq!(beside[0]["message"]["data"]["record"]["id_no"], NUMBER);
    assert_eq!(bus.depth(&Queue::Records(0)).await.unwrap().ready, 2);
    bus.close().await;
    drop(bus);
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    let masked = tap(&["--masked", "--count", "1"]);
    assert_eq!((masked.len(), masked[0]["message"]["data"]["record"]["id_no"].as_str()), (1, Some("*** (18 characters)")));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no copy is left");
    // A mistyped queue name is an error, not an empty queue.
    for (queue, code) in [("nowhere", 1), ("records.7", 1), ("records.priority", 0)] {
        expect(code, &["tap", queue, "--data", dir.path().to_str().unwrap()]);
    }
    // Once a database exists, an unmasked tap is written to the audit log.
    settings::keys::Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap();
    let store = db::Store::open(&settings::sqlite::url(&dir.path().join("hub.db"))).await.unwrap();
    store.migrate().await.unwrap();
    assert_eq!((tap(&["--masked"]).len(), tap(&[]).len()), (2, 2));
    let seen = store.read("SELECT event_id FROM ledger WHERE chain = 'console' AND kind = 'seen'", &[]).await.unwrap();
    assert_eq!(seen.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["records.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_on_the_broker_copies_without_consuming() {
    let (url, prefix) = (Broker::shared().await, format!("{}.", unique("tap")));
    let mut options = RabbitOptions::new(&url);
    options.prefix.clone_from(&prefix);
    let bus = PackingBus::new(RabbitBus::connect(options).await.unwrap());
    bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
    let mut tap = command(&["tap", "records.0", "--masked", "--count", "2", "--for", "20s"]);
    tap.env("CIVILHUB__BUS__KIND", "rabbitmq").env("CIVILHUB__BUS__URL", &url).env("CIVILHUB__BUS__PREFIX", &prefix);
    let mut tap = tap.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The tap must be active by the time it says so.
    let mut stderr = BufReader::new(tap.stderr.take().unwrap()).lines();
    assert!(stderr.any(|line| line.unwrap().contains("from now on")));
    let tapping = tokio::task::spawn_blocking(move || tap.wait_with_output().unwrap());
    bus.publish(vec![message("m1"), message("m2")]).await;
    let output = tapping.await.unwrap();
    let lines: Vec<Value> =
        String::from_utf8_lossy(&output.stdout).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.iter().map(|line| line["id"].as_str().unwrap()).collect::<Vec<_>>(), ["m1", "m2"], "{output:?}");
    assert!(!String::from_utf8_lossy(&output.stdout).contains(NUMBER));
    let mut consumer = bus.consume(&Queue::Records(0), 10).await.unwrap();
    // A single call may return only the first message.
    let mut queued = Vec::new();
    for _ in 0..5 {
        if queued.len() < 2 {
            queued.extend(consumer.next(10, std::time::Duration::from_secs(2)).await.unwrap());
        }
    }
    assert_eq!(queued.iter().map(|message| message.id.as_str()).collect::<Vec<_>>(), ["m1", "m2"], "the queue has both");
    assert!(queued.iter().all(|message| !message.redelivered), "and nobody has touched them");
    drop(consumer);
    bus.close().await;
}

/// Writes a simulated province and runs a hub over it.
async fn province(dir: &Path) {
    let out = dir.join("province");
    let options = simulate::Options { persons: 200, seed: 7, out: out.clone(), today: date!(2017 - 07 - 15) };
    simulate::write(&options, &|_| ()).await.unwrap();
    let data = dir.join("data");
    for system in ["funeral", "senior-allowance", "fund-payment"] {
        // `bundle` runs the doctor, which compiles every installed adapter.
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters").join(system), &dir.join("adapters").join(system));
        let inbox = data.join("inbox").join(system);
        fs::create_dir_all(&inbox).unwrap();
        for entry in fs::read_dir(out.join(system)).unwrap() {
            let path = entry.unwrap().path();
            fs::copy(&path, inbox.join(path.file_name().unwrap())).unwrap();
        }
    }
    let done = hub(dir, &["serve", "--once"]);
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    fs::write(dir.join("hub.log"), done.stderr).unwrap();
}

fn hub(dir: &Path, arguments: &[&str]) -> CommandOutput {
    let mut command = program::command(arguments);
    command.arg("--data").arg(dir.join("data")).env("CIVILHUB__HTTP__LISTEN", "127.0.0.1:0");
    command
        .env("CIVILHUB__HUB__SYSTEMS", "funeral,senior-allowance,fund-payment")
        .env("CIVILHUB__PATHS__ADAPTERS", dir.join("adapters"))
        .env("BANK_JLBANK_SECRET", "whsec_c3RhbmQtaW4tZm9yLWEtbWlzc2luZy1zZWNyZXQ=");
    command.env("CIVILHUB__PATHS__PARTNERS", partners(dir)).output().unwrap().into()
}

/// Installs only the lake partner. With an unreachable partner, `serve --once` would never finish.
fn partners(dir: &Path) -> PathBuf {
    let folder = dir.join("partners");
    fs::create_dir_all(&folder).unwrap();
    crate::support::partners::put("bigdata-platform.toml", &folder);
    folder
}

/// The names and ID numbers of the province's persons.
fn secrets(province: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(province.join("truth/persons.csv")).unwrap();
    let mut reader = csv::Reader::from_reader(text.as_bytes());
    let mut found = BTreeSet::new();
    for row in reader.records() {
        let row = row.unwrap();
        found.extend([row[1].to_owned(), row[2].to_owned()].into_iter().filter(|text| text.chars().count() >= 2));
    }
    assert!(found.len() > 200, "{}", found.len());
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn support_bundle_contains_no_personal_data() {
    let dir = tempfile::tempdir().unwrap();
    province(dir.path()).await;
    let screen = parse(&hub(dir.path(), &["top", "--once", "-o", "json"]));
    assert!(
        screen["systems"]
            .as_array()
            .unwrap()
            .iter()
            .any(|line| line["system"] == "fund-payment" && line["received"].as_i64() > Some(0)),
        "{screen}"
    );
    assert!(screen["queues"].as_array().unwrap().iter().any(|line| line["queue"] == "deliver.bigdata-platform"), "{screen}");

    // Add personal data to the log, as an operator's own lines might.
    let secrets = secrets(&dir.path().join("province"));
    let log = dir.path().join("hub.log");
    let spoiled: String = secrets.iter().map(|text| format!("2026-11-24T00:00:00+08:00 INFO civilhub: {text}\n")).collect();
    fs::write(&log, fs::read_to_string(&log).unwrap() + &spoiled + "civilhub: 13812345678\n").unwrap();
    let person_name = secrets.iter().find(|text| !text.is_ascii()).unwrap();
    assert_eq!(hub(dir.path(), &["adapter", "pause", "funeral", "--by", person_name, "--reason", person_name]).code, Some(0));
    let out = dir.path().join("bundle.zip");
    let done = hub(dir.path(), &["bundle", "--out", out.to_str().unwrap(), "--log", log.to_str().unwrap()]);
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    assert_eq!(hub(dir.path(), &["bundle", "--out", out.to_str().unwrap()]).code, Some(1), "it overwrites nothing");

    let mut archive = zip::ZipArchive::new(fs::File::open(&out).unwrap()).unwrap();
    let mut names = BTreeSet::new();
    for index in 0..archive.len() {
        let mut file = archive.by_index(index).unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        let name = file.name().unwrap().into_owned();
        for secret in secrets.iter().map(String::as_str).chain(["13812345678", "c3RhbmQtaW4"]) {
            assert!(!text.contains(secret), "{} in {}", secret.chars().take(1).collect::<String>(), name);
        }
        assert_eq!(telemetry::log::redact_numbers(&text), text, "{}", name);
        if name == "hub.log" {
            assert!(text.contains("the hub is stopping"), "the hub's own lines are there: {text}");
        }
        names.insert(name);
    }
    for name in [
        "program.json",
        "doctor.json",
        "config.json",
        "plans.json",
        "migrations.json",
        "books.json",
        "dead.json",
        "queues.json",
        "metrics.txt",
        "hub.log",
    ] {
        assert!(names.contains(name), "{name} in {names:?}");
    }
}
