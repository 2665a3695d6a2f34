//! The two ends of the pipeline: a toy source with scripted rows, and scripted receivers.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use dispatcher::webhook::KEY_HELD;
use errors::{Code, Fault};
use futures_util::future::BoxFuture;
use mapping::Row;
use model::event::{Delivery, Outcome, Target};
use serde_json::{Value, json};
use sources::{Batch, Position, Source};

/// One row of the toy system.
#[derive(Debug, Clone)]
pub(super) struct ToyRow {
    pub(super) key: &'static str,
    pub(super) sequence: i64,
    pub(super) amount: &'static str,
    pub(super) op: &'static str,
    pub(super) division: &'static str,
}

pub(super) fn toy_row(key: &'static str, sequence: i64, amount: &'static str) -> ToyRow {
    ToyRow { key, sequence, amount, op: "upsert", division: "220105000000" }
}

/// A source that returns its rows a few at a time. The position is the index of the next row.
pub(super) struct Rows(pub(super) Vec<Row>);

#[async_trait]
impl Source for Rows {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, sources::Error> {
        let start = usize::try_from(position.0.as_u64().unwrap_or(0)).unwrap();
        let end = (start + max.min(7)).min(self.0.len());
        Ok(Batch {
            rows: self.0[start..end].to_vec(),
            next: Position(Value::from(end)),
            more: end < self.0.len(),
            ..Batch::default()
        })
    }
}

pub(super) fn rows(line: &[ToyRow]) -> Vec<Row> {
    let row = |(n, line): (usize, &ToyRow)| Row {
        object: "PAY".into(),
        origin: format!("file#{n}"),
        file: "file".into(),
        number: n as u64 + 1,
        data: json!({ "NO": line.key, "SEQ": line.sequence.to_string(), "JE": line.amount, "OP": line.op, "QH": line.division })
            .into(),
        meta: json!({}).into(),
    };
    line.iter().enumerate().map(row).collect()
}

/// The toy system: one object, one dataset.
pub(super) fn adapter(dir: &Path) -> PathBuf {
    let folder = dir.join("adapters/toy");
    std::fs::create_dir_all(&folder).unwrap();
    let spec = "[system]\nslug = \"toy\"\nname = \"toy\"\nowner = \"nobody\"\n[source]\nkind = \"file\"\n[schedule]\nevery = \"1h\"\n\
                [[object]]\nname = \"PAY\"\nfiles = \"*.csv\"\nformat = \"csv\"\nkey = [\"NO\"]\ndatasets = [\"allowance\"]\n";
    let program = "number = string!(.NO)\nif .JE == \"null\" { .JE = null }\n\
                   . = [{ \"dataset\": \"allowance\", \"op\": .OP, \"key\": number, \"division\": .QH, \
                   \"occurred_at\": \"2017-07-03T09:00:00+08:00\", \"sequence\": to_int!(.SEQ), \
                   \"record\": { \"payment_no\": number, \"amount\": .JE, \"payee_name\": \"张伟\" } }]\n";
    std::fs::write(folder.join("adapter.toml"), spec).unwrap();
    std::fs::write(folder.join("pay.vrl"), program).unwrap();
    folder
}

/// A scripted receiver that records what it accepts.
#[derive(Default)]
pub struct Script {
    /// The number of calls for which it is unavailable.
    pub(super) outage_calls: AtomicUsize,
    refuse: Mutex<BTreeSet<String>>,
    /// `<payment>/<sequence>` of each accepted delivery, in order. Deletions start with `-`.
    pub log: Mutex<Vec<String>>,
    /// The last record of each payment.
    pub newest: Mutex<BTreeMap<String, Value>>,
    /// A future to run during the next call.
    pub(super) meanwhile: Mutex<Option<BoxFuture<'static, ()>>>,
}

/// The receiver as a lane's target.
pub(super) struct ScriptTarget(pub(super) Arc<Script>);

#[async_trait]
impl Target for ScriptTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let meanwhile = self.0.meanwhile.lock().unwrap().take();
        if let Some(meanwhile) = meanwhile {
            meanwhile.await;
        }
        let outage = Fault::new(Code::new(9901), "away");
        if self.0.outage_calls.try_update(Ordering::SeqCst, Ordering::SeqCst, |calls| calls.checked_sub(1)).is_ok() {
            return vec![Outcome::Unavailable { fault: outage, retry_after: Some(Duration::from_millis(50)) }; batch.len()];
        }
        let mut held = BTreeSet::new();
        let outcome = |delivery: &Delivery| {
            let event = &delivery.event;
            let deleted = if event.kind.ends_with(".delete") { "-" } else { "" };
            let name = format!("{deleted}{}/{}", event.subject, event.sequence);
            if held.contains(&event.partitionkey) {
                return Outcome::Refused(Fault::new(KEY_HELD, "behind"));
            }
            if self.0.refuse.lock().unwrap().contains(&name) {
                held.insert(event.partitionkey.clone());
                return Outcome::Refused(Fault::new(Code::new(9902), "not this one"));
            }
            self.0.log.lock().unwrap().push(name);
            self.0.newest.lock().unwrap().insert(event.subject.clone(), serde_json::from_str(event.data.record.get()).unwrap());
            Outcome::Delivered { receipt: "taken".to_owned() }
        };
        batch.iter().map(outcome).collect()
    }

    fn batch_size(&self) -> usize {
        16
    }
}

impl Script {
    pub(super) fn log(&self) -> String {
        self.log.lock().unwrap().join(" ")
    }

    pub(super) fn refuse(&self, names: &[&str]) {
        *self.refuse.lock().unwrap() = names.iter().map(|name| (*name).to_owned()).collect();
    }
}
