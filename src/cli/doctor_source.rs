//! `civilhub doctor --source`: reads a sample from one source system, and reports how well its adapter fits.
//!
//! The report is meant to be sent to the adapter's developer. It has counts, column names and error codes, but no values.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{Global, adapter::find};
use adapter::{
    event::EventMaker,
    spec::{AdapterSpec, FileNameCache, ObjectSpec, SourceKind},
};
use adapter_tools::{conformance, shared_keys::SharedKeys};
use db::Store;
use doctor::{Category, Finding, NO_PROBLEM, Status};
use errors::{Code, Fault, Faults};
use mapping::{MapRuntime, Row};
use model::{china::keyed_hash::KeyedHash, clock, schema::SchemaRegistry};
use settings::{Config, keys::Keys};
use sources::{Batch, ObjectOptions, Position, Source, SourceContext};

/// The sample from a source system shows a problem that is not an error in a single row.
const SUSPICIOUS_SAMPLE: Code = Code::new(1053);

/// Timeout for one query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of pages in which a table's sample is read a second time.
const PAGES: usize = 4;

/// Reads up to `rows` rows of each object of `system`. Nothing is written to the source or to the hub's database.
pub(super) async fn examine(global: &Global, system: &str, rows: usize) -> anyhow::Result<Vec<Finding>> {
    let config = global.config()?;
    let (spec, registry) = (find(&config.paths.adapters, system)?, runtime::registry(&config).map_err(Faults)?);
    super::adapter::run::ensure_queryable(&spec)?;
    let dialect = spec.source.get("dialect").and_then(toml::Value::as_str).unwrap_or("not set");
    let mut findings = vec![ok(format!("civilhub {}, adapter `{system}`, dialect {dialect}", env!("CARGO_PKG_VERSION")))];
    for object in &spec.objects {
        let probe = Probe { config: &config, spec: &spec, registry: &registry, object, rows };
        let found = Box::pin(probe.run()).await.unwrap_or_else(|errors| errors.iter().map(source_error).collect());
        let named = |finding: Finding| Finding { message: format!("`{}`: {}", object.name, finding.message), ..finding };
        findings.extend(found.into_iter().map(named));
    }
    Ok(findings)
}

/// The check of one source object: a table or an endpoint.
struct Probe<'a> {
    config: &'a Config,
    spec: &'a AdapterSpec,
    registry: &'a SchemaRegistry,
    object: &'a ObjectSpec,
    rows: usize,
}

impl Probe<'_> {
    async fn run(&self) -> Result<Vec<Finding>, Vec<Fault>> {
        let (mut source, started) = (self.open().await?, Instant::now());
        let sample = query(source.preview(self.rows)).await?;
        let count = sample.rows.len() + sample.bad.len();
        if count == 0 {
            return Ok(vec![warning(
                "no row was returned".to_owned(),
                "check the account's permissions and the object's filter",
            )]);
        }
        let mut findings = vec![ok(format!("{count} rows were read in {} ms", started.elapsed().as_millis()))];
        if self.spec.kind == SourceKind::Sql {
            findings.extend(columns(&sample.rows));
            findings.push(self.check_paging(&sample).await?);
        }
        findings.extend(self.check_mapping(&sample));
        Ok(findings)
    }

    /// Opens the source with a scratch database, so that the hub's own position stays unchanged.
    async fn open(&self) -> Result<Box<dyn Source>, Vec<Fault>> {
        let store = Store::open("sqlite::memory:").await.map_err(|error| vec![error.fault()])?;
        let context = SourceContext { store, inbox: self.config.inbox(), env: self.config.env.clone() };
        let mut opened = sources::open(&self.spec.slug, &self.spec.source, &[ObjectOptions::from(self.object)], &context)?;
        Ok(opened.swap_remove(0).1)
    }

    /// Reads the sample again in small pages. The queries that continue from a position depend most on the SQL dialect.
    async fn check_paging(&self, sample: &Batch) -> Result<Finding, Vec<Fault>> {
        let content = |row: &Row| row.data.clone().into_json().to_string();
        let mut missing: BTreeSet<String> = sample.rows.iter().map(content).collect();
        let (mut source, mut position, mut pages) = (self.open().await?, Position::default(), 0);
        let page_size = (sample.rows.len() + sample.bad.len()).div_ceil(PAGES);
        // A source may repeat rows at the edge of a page, so it gets more queries than there are pages.
        while !missing.is_empty() && pages < 4 * PAGES {
            let page = query(source.read(&position, page_size)).await?;
            for row in &page.rows {
                missing.remove(&content(row));
            }
            (position, pages) = (page.next, pages + 1);
        }
        Ok(if missing.is_empty() {
            ok(format!("the same rows were read again in {pages} pages"))
        } else {
            let hint = "repeat the check while the table is idle. If rows are still missing, check `dialect` and the key columns";
            warning(format!("{} rows were missing when the sample was read again in {pages} pages", missing.len()), hint)
        })
    }

    /// Maps the rows and validates the records. Errors are grouped by code and field.
    fn check_mapping(&self, sample: &Batch) -> Vec<Finding> {
        let keys = Keys::dry_run();
        let maker = EventMaker::from_keys(self.spec.slug.clone(), &keys);
        let mut runtime = MapRuntime::new(&KeyedHash::new(&keys.hmac), clock::now());
        let (mut names, mut shared, today) = (FileNameCache::default(), SharedKeys::default(), clock::iso_date(clock::today()));
        let mut errors: Vec<Fault> = sample.bad.iter().flat_map(|bad| bad.faults.clone()).collect();
        let mut valid = 0;
        for row in &sample.rows {
            let mapped = self.object.mapper.run(&mut runtime, row);
            let outputs = mapped.and_then(|outputs| self.spec.apply_counter(&mut names, row, outputs));
            for output in outputs.map_err(|faults| errors.extend(faults)).unwrap_or_default() {
                let violations = conformance::faults_of(self.registry, &output);
                valid += usize::from(violations.is_empty());
                errors.extend(violations);
                shared.see(&maker.make(output, row, &today), row.number);
            }
        }
        let mut findings = vec![ok(format!("{valid} valid records were mapped"))];
        findings.extend(shared.found().iter().map(|(dataset, collisions)| {
            let message = format!("{} `{dataset}` records have the key of a different record", collisions.records);
            warning(message, "choose another key, unless they are versions of one record")
        }));
        let mut groups = BTreeMap::<(Code, String), usize>::new();
        for error in errors {
            *groups.entry((error.code, error.place.column.or(error.place.pointer).unwrap_or_default())).or_default() += 1;
        }
        // The title replaces the message, because a mapping script can put any text into a message.
        findings.extend(groups.into_iter().map(|((code, field), count)| {
            let location = if field.is_empty() { field } else { format!(" in `{field}`") };
            let status = if valid == 0 { Status::Fail } else { Status::Warn };
            finding(status, code, format!("{count} times{location}: {}", doctor::title(code)), doctor::what_to_do(code))
        }));
        findings
    }
}

async fn query(read: impl Future<Output = Result<Batch, sources::Error>>) -> Result<Batch, Vec<Fault>> {
    let timed_out = |_| {
        let fault = Fault::new(sources::UNREACHABLE, format!("no row was returned within {} s", QUERY_TIMEOUT.as_secs()));
        vec![fault.hint("add an index on the watermark column")]
    };
    tokio::time::timeout(QUERY_TIMEOUT, read).await.map_err(timed_out)?.map_err(|error| vec![error.fault()])
}

/// Reports how many rows have a value in each column, and columns whose text was decoded with the wrong character set.
fn columns(rows: &[Row]) -> Vec<Finding> {
    let (mut filled, mut garbled) = (BTreeMap::<String, usize>::new(), BTreeSet::new());
    for row in rows {
        let Value::Object(cells) = row.data.clone().into_json() else { continue };
        for (column, value) in cells {
            // A driver replaces each character that it cannot convert with one of these.
            if value.as_str().is_some_and(|text| text.contains('\u{fffd}') || text.contains("??")) {
                garbled.insert(column.clone());
            }
            *filled.entry(column).or_default() += usize::from(!value.is_null() && value != "");
        }
    }
    let counts: Vec<String> = filled.iter().map(|(column, count)| format!("{column} {count}")).collect();
    let hint = "set the driver's client character set to UTF-8, for example NLS_LANG=.AL32UTF8 for Oracle";
    let warnings = garbled.iter().map(|column| warning(format!("column `{column}` contains replacement characters"), hint));
    std::iter::once(ok(format!("rows with a value: {}", counts.join(", ")))).chain(warnings).collect()
}

fn source_error(error: &Fault) -> Finding {
    Finding::fault(Category::Sources, error)
}

fn ok(message: String) -> Finding {
    finding(Status::Ok, NO_PROBLEM, message, String::new())
}

fn warning(message: String, hint: &str) -> Finding {
    finding(Status::Warn, SUSPICIOUS_SAMPLE, message, hint.to_owned())
}

fn finding(status: Status, code: Code, message: String, hint: String) -> Finding {
    Finding { code, category: Category::Sources, status, message, hint }
}
