//! The `partner` commands: onboarding, listing partner files, and explaining what an agreement discloses.

use super::*;
use crate::support::program::{PROGRAM, command, expect};

/// Runs the onboarding commands of docs/first-delivery.md verbatim.
#[test]
fn onboarding_guide_works_as_written_needs_cryptography() {
    use std::process::Command;
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(root.join("docs/first-delivery.md")).unwrap();
    let block = page.split("<!-- newcomer -->\n```sh\n").nth(1).unwrap().split("```").next().unwrap();
    let reserved = crate::support::reserved_port();
    let port = reserved.local_addr().unwrap().port();
    let block = block.replace("127.0.0.1:8090", &format!("127.0.0.1:{port}"));
    // Use an empty folder, so that only the binary is available.
    let dir = tempfile::tempdir().unwrap();
    let program = Path::new(PROGRAM);
    let script = format!("set -eu\ntrap 'kill %1' EXIT\n{block}");
    let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("timeout");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB")) {
        command.env_remove(name);
    }
    let output = command.args(["180", "bash", "-c", &script]).current_dir(dir.path()).env("PATH", path).output().unwrap();
    let printed = format!("{}\n{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{printed}");
    let report: Value = serde_json::from_slice(&std::fs::read(dir.path().join("report.json")).unwrap()).unwrap();
    assert_eq!(
        (&report["coverage"]["asked"], &report["coverage"]["answered"], &report["result"]),
        (&json!(17), &json!(17), &json!("WITHIN"))
    );
    let certificate: Value = serde_json::from_slice(&std::fs::read(dir.path().join("certificate.json")).unwrap()).unwrap();
    let public = std::fs::read_to_string(dir.path().join("bank-icbc.pub")).unwrap();
    assert_eq!((&certificate["passed"], certificate["public_key"].as_str()), (&json!(true), Some(public.trim())));
    department(dir.path(), &certificate);
}

/// The department accepts the key only with its conformance certificate.
fn department(dir: &Path, certificate: &Value) {
    let partners = dir.join("partners");
    std::fs::create_dir(&partners).unwrap();
    std::fs::create_dir(dir.join("adapters")).unwrap();
    let text = crate::support::partners::text("bank-icbc.toml");
    let text = format!("conformance = {}\n{text}", certificate["signed_by"]);
    std::fs::write(partners.join("bank-icbc.toml"), text).unwrap();
    let migrated = command(&["migrate", "--data", "department"]).current_dir(dir).output().unwrap();
    assert!(migrated.status.success(), "{migrated:?}");
    let add = |more: &[&str]| {
        let arguments = ["partner", "key", "add", "bank-icbc", "--public", "bank-icbc.pub", "--data", "department"];
        command(&arguments).args(more).env("CIVILHUB__PATHS__PARTNERS", &partners).current_dir(dir).output().unwrap()
    };
    let without = add(&[]);
    assert!(String::from_utf8_lossy(&without.stderr).contains("CH-6820"), "{without:?}");
    let with = add(&["--certificate", "certificate.json"]);
    assert!(with.status.success(), "{with:?}");
    std::fs::write(dir.join("changed.json"), certificate.to_string().replace("\"passed\":true", "\"passed\": true,\"x\":1"))
        .unwrap();
    assert!(!add(&["--certificate", "changed.json"]).status.success());
}

#[test]
fn shipped_partners_exist_and_banks_see_no_benefit_or_family_data() {
    let output = expect(0, &["partner", "list", "-o", "json"]);
    let listed: Vec<Value> = serde_json::from_str(&output.stdout).unwrap();
    let named = |slug: &str| listed.iter().any(|partner| partner["partner"] == slug);
    for slug in [
        "bigdata-platform",
        "internet-plus",
        "hospitals",
        "pharmacies",
        "basic-insurance",
        "public-security",
        "hrss",
        "housing",
        "industry-commerce",
        "tax",
        "provident-fund",
        "securities",
        "disabled-federation",
        "finance",
        "mca",
        "charity-federation",
        "procuratorate",
        "dept-civil-affairs",
        "platform-community",
        "eldercare-enterprise",
    ] {
        assert!(named(slug), "{slug}");
    }
    let mut banks = 0;
    let query = ["as_of", "query_no", "subject.id_number", "subject.id_type", "subject.name"];
    for partner in listed.iter().filter(|partner| partner["partner"].as_str().unwrap().starts_with("bank-")) {
        banks += 1;
        for agreement in partner["agreements"].as_array().unwrap() {
            let fields: Vec<&String> = agreement["fields"].as_object().unwrap().keys().collect();
            match agreement["dataset"].as_str().unwrap() {
                "asset-query" => assert_eq!(
                    (fields, &agreement["when"]),
                    (query.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>().iter().collect(), &json!("requested"))
                ),
                _ => assert!(
                    !fields
                        .iter()
                        .any(|field| ["purpose", "case_no", "payee_id_number", "division_code"].contains(&field.as_str())),
                    "{partner}"
                ),
            }
        }
    }
    assert_eq!(banks, 17);
}

#[test]
fn explain_shows_what_is_disclosed_and_why_the_rest_is_not() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas/asset-query/examples/valid");
    let mut files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let mut record: Value = serde_json::from_slice(&std::fs::read(&files[0]).unwrap()).unwrap();
    record["provider"] = json!("ICBC");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("record.json");
    std::fs::write(&file, record.to_string()).unwrap();
    let explain = |slug: &str, more: &[&str]| {
        let output =
            expect(0, &[&["partner", "explain", slug, "--record", file.to_str().unwrap(), "-o", "json"][..], more].concat());
        serde_json::from_str::<Value>(&output.stdout).unwrap()
    };
    let within = ["--on", "2027-12-31"];
    let covered = explain("bank-icbc", &within);
    assert_eq!(
        (&covered["dataset"], &covered["leaves"], covered["fields"].as_array().unwrap().len()),
        (&json!("asset-query"), &json!(true), 5),
        "{covered}"
    );
    let purpose = covered["withheld"].as_array().unwrap().iter().find(|field| field["field"] == "purpose").unwrap();
    assert_eq!(purpose["reason"], "agreement `bank-icbc-query` does not list it");
    let other = explain("bank-abc", &within);
    assert!(
        other["leaves"] == false && other["reason"].as_str().unwrap().contains("`where`") && other["record"].is_null(),
        "{other}"
    );
    let over = explain("bank-icbc", &["--on", "2028-01-01"]);
    assert!(over["leaves"] == false && over["reason"].as_str().unwrap().contains("it has expired"), "{over}");
    let none = explain("tax", &["--dataset", "person"]);
    assert_eq!(none["reason"], "the partner has no agreement on `person`");
    let output = expect(1, &["partner", "explain", "bank-icb", "--record", file.to_str().unwrap()]);
    assert!(output.stderr.contains("did you mean `bank-icbc`?"));
    let text = expect(0, &["partner", "explain", "bank-icbc", "--record", file.to_str().unwrap(), within[0], within[1]]);
    assert!(text.stdout.contains("on request only"));
}

/// An unfinished file must not prevent listing partners or revoking a stolen key.
#[test]
fn invalid_partner_file_blocks_no_other_partner_or_key_revocation() {
    let dir = tempfile::tempdir().unwrap();
    let partners = dir.path().join("partners");
    std::fs::create_dir(&partners).unwrap();
    std::fs::write(partners.join("bank-icbc.toml"), crate::support::partners::text("bank-icbc.toml")).unwrap();
    std::fs::write(partners.join("draft.toml"), "unfinished").unwrap();
    let run = |code: i32, arguments: &str| {
        let arguments: Vec<&str> = arguments.split(' ').chain(["--data", "data"]).collect();
        let done = command(&arguments).env("CIVILHUB__PATHS__PARTNERS", &partners).current_dir(dir.path()).output().unwrap();
        assert_eq!(done.status.code(), Some(code), "{arguments:?}: {done:?}");
        (String::from_utf8(done.stdout).unwrap(), String::from_utf8(done.stderr).unwrap())
    };
    let (listed, stderr) = run(1, "partner list -o json");
    assert_eq!(serde_json::from_str::<Value>(&listed).unwrap()[0]["partner"], "bank-icbc");
    assert!(stderr.contains("draft.toml"), "{stderr}");
    run(0, "migrate");
    std::fs::write(dir.path().join("key.pub"), run(0, "partner keygen --out key").0).unwrap();
    run(0, "partner key add bank-icbc --public key.pub");
    assert!(run(1, "partner key add draft --public key.pub").1.contains("draft.toml"));
    std::fs::write(partners.join("bank-icbc.toml"), "unfinished").unwrap();
    run(0, "partner key retire bank-icbc 1");
}
