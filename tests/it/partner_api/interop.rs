//! Checks standards conformance by running official third-party libraries against a hub.

use std::{
    io::{BufRead, BufReader, Read},
    process::{Command, Stdio},
};

use api::v1::openapi;
use dispatcher::signing::Signer as Webhooks;
use model::agreements::partner::Signing;
use secrecy::{ExposeSecret, SecretString};

use super::*;
use crate::{
    settlement_api::harness::{FIRST, seed_records},
    support::script,
};

const SEED: &str = "whsk_AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
const SHARED: &str = "whsec_AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";

/// The command line of a client in another language.
struct Foreign(Vec<String>);

impl Foreign {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]).args(arguments);
        command
    }

    fn run(&self, arguments: &[&str]) {
        let output = tokio::task::block_in_place(|| self.command(arguments).output().unwrap());
        let printed = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{}: {}", arguments[0], String::from_utf8_lossy(&printed));
    }
}

/// Starts a hub, and checks that the foreign receiver verifies an event from it. The same event stays in the mailbox of a
/// settlement partner. `called` holds extra lines for the receiver's partner file: top-level and transport.
async fn deliver_to_foreign(foreign: &Foreign, arguments: &[&str], secret: &str, called: (&str, &str)) -> Side {
    let mut receiver = foreign.command(arguments).stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = BufReader::new(receiver.stdout.take().unwrap());
    let mut port = String::new();
    printed.read_line(&mut port).unwrap();
    let url = format!("http://127.0.0.1:{}/", port.trim());
    let webhook = format!("kind = \"webhook\"\nurl = \"{url}\"\nallow = [\"127.0.0.0/8\"]\nsecret = \"${{SEED}}\"\n{}", called.1);
    let receiving = PARTNER.replace("slug = \"finance\"\n", &format!("slug = \"called\"\n{}", called.0));
    let receiving = receiving.replace("kind = \"mailbox\"\n", &webhook);
    let asking = PARTNER.replace("[\"verification\"]", &format!("[\"settlement\"]\ncodes = [\"med-aid:{FIRST}\"]"));
    let dir = tempfile::tempdir().unwrap();
    let with_secret = |config: &mut Config| {
        config.env.insert("SEED".to_owned(), secret.to_owned());
        // The clients settle a stay of 2017 under the example policy.
        config.settlement.is_trial = true;
        config.settlement.bill_days = 0;
    };
    // Gets every record, so that none is without an agreement.
    let lake = crate::support::partners::text("bigdata-platform.toml");
    let partners = [("called", receiving.as_str()), ("finance", &asking), ("bigdata-platform", &lake)];
    let (hub, running) = start_with(dir.path(), &partners, with_secret).await;
    let (secret, public) = algorithm::generate(Algorithm::Ed25519).unwrap();
    let keyid =
        keys::add(&hub.store, "finance", public.as_ref(), ledger::actor::Actor::unrecorded("test")).await.unwrap().unwrap().id();
    std::fs::write(dir.path().join("key"), algorithm::as_pem(&secret).unwrap().expose_secret()).unwrap();
    let base = format!("http://{}", running.listen.unwrap()).parse().unwrap();
    let side = Side { dir, running, base, key: algorithm::secret(&secret).unwrap(), keyid };
    side.publish("220171UD2017070100000001").await;
    let taken = tokio::task::spawn_blocking(move || {
        let mut taken = String::new();
        printed.read_to_string(&mut taken).unwrap();
        (taken, receiver.wait().unwrap().success())
    });
    assert_eq!(taken.await.unwrap(), ("assistance-payment.upsert\n".to_owned(), true), "standardwebhooks, cloudevents");
    seed_records(&side.running, 1).await;
    side
}

impl Side {
    /// What a client needs to call the hub: the base URL, the key ID and the key file.
    fn credentials(&self) -> [String; 3] {
        let base = self.base.as_str().trim_end_matches('/').to_owned();
        [base, self.keyid.clone(), self.dir.path().join("key").display().to_string()]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn official_libraries_of_python_agree_with_the_hub() {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/interop/foreign.py");
    let foreign = Foreign(vec![script("interop/foreign.sh", &[]).await, program.to_owned()]);
    let public = Webhooks::new(Signing::Ed25519, &[SecretString::from(SEED)]).unwrap().public_keys().remove(0);
    let side = deliver_to_foreign(&foreign, &["receive", "called", &public], SEED, ("", "")).await;
    let [base, keyid, file] = side.credentials();
    foreign.run(&["call", &base, &keyid, &file]);
    foreign.run(&["soap", &base]);
    foreign.run(&["client", &base, &keyid, &file]);
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn official_libraries_of_node_agree_with_the_hub() {
    let dir = tempfile::tempdir().unwrap();
    let description = dir.path().join("openapi.json");
    std::fs::write(&description, openapi::document().to_string()).unwrap();
    let program = script("interop/foreign.sh", &["node", description.to_str().unwrap()]).await;
    let foreign = Foreign(vec![program]);
    let form = ("envelope = \"standard\"\n", "signing = \"hmac-sha256\"\n");
    let side = deliver_to_foreign(&foreign, &["receive", SHARED], SHARED, form).await;
    let [base, keyid, file] = side.credentials();
    foreign.run(&["client", &base, &keyid, &file]);
    side.running.stop().await;
}
