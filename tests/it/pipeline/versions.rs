//! An adapter switches to version 2 of its dataset.

use std::{fs, path::Path, sync::Arc};

use adapter::spec::AdapterSpec;
use model::schema::SchemaRegistry;
use serde_json::{Value, json};

use super::{TestPipeline, mocks::toy_row};
use crate::store::{Db, on_both};

on_both! {
    objects_and_agreements_survive_a_new_schema_version
}

impl TestPipeline {
    /// Adds version 2, in which payment numbers may begin with `Q`. The adapter gives such records a phone number.
    fn write_version_2(&mut self) {
        let (from, to) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/schemas"), self.dir.path().join("schemas"));
        for file in ["allowance/v1.json", "common/types.json"] {
            fs::create_dir_all(to.join(file).parent().unwrap()).unwrap();
            fs::copy(from.join(file), to.join(file)).unwrap();
        }
        let mut schema: Value = serde_json::from_slice(&fs::read(to.join("allowance/v1.json")).unwrap()).unwrap();
        schema["properties"]["payment_no"]["pattern"] = json!("^P[0-9]{6}$|^Q[0-9]{6}$");
        schema["properties"]["phone"] = json!({ "type": "string", "x-sensitivity": 3 });
        fs::write(to.join("allowance/v2.json"), schema.to_string()).unwrap();
        self.registry = Arc::new(SchemaRegistry::load(&to, Arc::new(|_: &str, _: &str| Some(true))).unwrap());

        let folder = self.spec.dir.clone();
        let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap();
        fs::write(folder.join("adapter.toml"), read("adapter.toml").replace("\"allowance\"", "\"allowance/v2\"")).unwrap();
        fs::write(folder.join("pay.vrl"), read("pay.vrl") + "if starts_with(number, \"Q\") { .[0].record.phone = \"1\" }\n")
            .unwrap();
        self.spec = Arc::new(AdapterSpec::load(&folder).unwrap());
    }
}

async fn objects_and_agreements_survive_a_new_schema_version(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [
        toy_row("P000001", 2, "1.00"),
        toy_row("P000001", 3, "1.00"),
        toy_row("P000001", 1, "3.00"),
        toy_row("Q000001", 1, "2.00"),
    ];
    // The record of version 1 is still on the bus.
    pipeline.read(&all[..1]).await;
    pipeline.write_version_2();
    pipeline.run(&all).await;
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 1 superseded, 1 duplicate");
    let newest = pipeline.receiver("bank").newest.lock().unwrap().clone();
    assert_eq!(newest["P000001"]["amount"], "1.00");
    assert_eq!(newest["Q000001"], json!({ "payment_no": "Q000001", "amount": "2.00" }));
}
