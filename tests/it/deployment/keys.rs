//! SM4 and key files that a PKCS#11 device wraps. The device is SoftHSM.

use std::{fs, process::Command};

use serde_json::Value;

use super::Site;
use settings::{Suite, keys::Keys};

const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";

const BANK: &str = r#"slug = "bank"
name = "Bank"
[transport]
kind = "mailbox"
token = "${BANK_TOKEN}"
[[agreement]]
id = "persons"
dataset = "person"
purpose = "payments"
legal_basis = "contract"
valid_from = "2020-01-01"
valid_to = "2099-12-31"
divisions = ["22"]
[agreement.fields]
name = "encrypted"
"#;

fn suite(site: &Site) -> Suite {
    Keys::load(&site.path("data/keys.toml")).unwrap().encryption.suite()
}

/// Returns the output of commands that decrypt dead letters and persons.
fn decrypted(site: &Site) -> Vec<String> {
    let dead: Value = serde_json::from_str(&site.expect(0, "dead list --limit 1000000 -o json")).unwrap();
    let shown = site.expect(0, &format!("dead show {} -o json", dead[0]["id"].as_str().unwrap()));
    vec![shown, site.expect(0, "identity review list -o json")]
}

#[test]
fn hub_rotates_from_aes_to_sm4_and_reads_the_same_data() {
    let site = Site::with_demo_data();
    let before = decrypted(&site);
    site.expect(0, "keys rotate --suite sm4");
    let hub = site.serve("api");
    assert!(decrypted(&site) == before, "during the rotation");
    assert!(site.expect(0, "keys rotate --finish").contains("values were re-encrypted"));
    hub.stop();
    assert!(!fs::read_to_string(site.path("data/keys.toml")).unwrap().contains("aes ="));
    assert!(decrypted(&site) == before, "after the rotation");
    site.expect(0, "ledger verify");
    site.expect(0, "keys rotate");
    assert_eq!(suite(&site), Suite::Sm4, "a later rotation keeps the cipher");
}

#[test]
fn init_chooses_the_cipher_and_a_partner_changes_its_own_only_by_its_file() {
    let site = Site::new();
    site.expect(0, "init --suite sm4");
    site.serve("deliver").stop();
    assert_eq!(suite(&site), Suite::Sm4);
    let data_key = |file: &str| {
        site.expect(0, &format!("partner key data bank --out {file}"));
        fs::read_to_string(site.path(file)).unwrap()
    };
    fs::write(site.path("config/partners/bank.toml"), BANK).unwrap();
    let sm4_key = data_key("first");
    assert_eq!(sm4_key.trim().len(), 24, "16 bytes in base64");
    assert!(site.expect(1, "keys rotate --suite aes").contains("add `cipher = \"sm4\"`"));
    fs::write(site.path("config/partners/bank.toml"), format!("cipher = \"sm4\"\n{BANK}")).unwrap();
    site.expect(0, "keys rotate --suite aes");
    assert_eq!(data_key("second"), sm4_key);
    fs::write(site.path("config/partners/bank.toml"), BANK).unwrap();
    assert_eq!(data_key("third").trim().len(), 44, "32 bytes in base64");
}

#[test]
fn wrapped_key_file_needs_the_device_and_stays_wrapped_after_a_rotation() {
    let mut site = Site::new();
    let config = site.path("softhsm.conf");
    fs::create_dir(site.path("tokens")).unwrap();
    fs::write(&config, format!("directories.tokendir = {}\n", site.path("tokens").display())).unwrap();
    for line in [
        "softhsm2-util --init-token --free --label hub --pin 135790 --so-pin 246801".to_owned(),
        format!("pkcs11-tool --module {SOFTHSM} --token-label hub --login --pin 135790 --keygen --key-type AES:32 --label kek"),
    ] {
        let output = Command::new("sh").args(["-c", &line]).env("SOFTHSM2_CONF", &config).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    site.set("SOFTHSM2_CONF", config.to_str().unwrap());
    site.set("CIVILHUB_PKCS11_PIN", "135790");
    site.serve("deliver").stop();
    let key_file = site.path("data/keys.toml");
    let (plain, hmac) = (fs::read(&key_file).unwrap(), hex::encode(Keys::load(&key_file).unwrap().hmac));
    let is_wrapped = || !fs::read_to_string(&key_file).unwrap().contains(&hmac);

    assert!(site.expect(1, &format!("keys wrap --module {SOFTHSM} --token hub --key other")).contains("CH-1050"));
    assert!(!is_wrapped());
    site.expect(0, &format!("keys wrap --module {SOFTHSM} --token hub --key kek"));
    assert!(is_wrapped());
    site.expect(0, "keys unwrap --out copy.toml");
    assert!(fs::read(site.path("copy.toml")).unwrap() == plain);

    site.expect(0, "keys rotate --suite sm4");
    let hub = site.serve("deliver");
    site.expect(0, "keys rotate --finish");
    hub.stop();
    site.expect(0, "ledger verify");
    let files = fs::read_dir(site.path("data")).unwrap().map(|entry| entry.unwrap().path());
    let key_files: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "toml")).collect();
    assert_eq!(key_files.len(), 2, "the key file and the one for earlier backups");
    assert!(key_files.iter().all(|path| fs::read_to_string(path).unwrap().contains("wrapped = ")));

    site.set("CIVILHUB_PKCS11_PIN", "000000");
    let rejected = site.expect(1, "serve deliver");
    assert!(rejected.contains("rejected the PIN") && !rejected.contains("000000"), "{rejected}");
}
