//! The benchmarked formats, each with its adapter, sample and readers.

use std::{
    fs,
    io::Cursor,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use serde_json::Value;
use tokio::runtime::Handle;

use super::{
    BaselineReader, Decode, FormatBenchOptions, Subject, baseline, first_or,
    fixtures::{self, File},
    not_measured, tables,
};
use adapter::{
    sample,
    spec::{AdapterSpec, ObjectSpec},
};
use errors::Fault;
use formats::{BadRow, DecodedRow, Format, Input};
use mapping::{Row, data::empty_metadata};
use sources::{ObjectOptions, file::parse_file_options, http_pull, http_push, load, soap};

/// The definition of one format's benchmark.
pub struct Plan {
    pub format: &'static str,
    library: &'static str,
    slug: &'static str,
    object: &'static str,
    sample: &'static str,
    make: fn(&FixtureContext<'_>) -> Result<Parts, Fault>,
}

/// The inputs for generating one format's benchmark data.
struct FixtureContext<'a> {
    spec: &'a AdapterSpec,
    object: &'a ObjectSpec,
    path: PathBuf,
    sample: Vec<u8>,
    folder: &'a Path,
    rows: u64,
}

/// The row count, byte count, baseline reader and decoder of a prepared format.
type Parts = (u64, u64, BaselineReader, Decode);

const fn plan(
    [format, library]: [&'static str; 2],
    [slug, object, sample]: [&'static str; 3],
    make: fn(&FixtureContext<'_>) -> Result<Parts, Fault>,
) -> Plan {
    Plan { format, library, slug, object, sample, make }
}

/// All benchmarked formats.
pub const ALL: &[Plan] = &[
    plan(["csv", "csv"], ["senior-allowance", "GL_FULL", "gl_full.20170701.csv"], csv),
    plan(["fixed", "slices of bytes"], ["fund-payment", "PAY", "pay.batch.txt"], fixed),
    plan(["dbf", "dbase"], ["funeral", "HH", "hh.170703.dbf"], dbf),
    plan(["zip", "zip, dbase"], ["tekun", "TK", "tk.201707.zip"], zip),
    plan(["xlsx", "calamine"], ["grassroots-registry", "CUN", "cun.220171-201706.xlsx"], xlsx),
    plan(["xml", "quick-xml"], ["smart-community", "chuanying", "chuanying.event.xml"], xml),
    plan(["soap", "quick-xml"], ["med-aid", "SETTLE", "settle.typical.xml"], soap),
    plan(["json", "serde_json"], ["assist-hall", "ACCEPT", "accept.page.json"], json),
    plan(["ndjson", "serde_json"], ["urban-dibao", "DB_MEMBER", "db_member.typical.ndjson"], ndjson),
    plan(["sql", "sqlx"], ["disability-subsidy", "subsidy", "subsidy.typical.ndjson"], sql),
];

/// Generates the benchmark input and the readers to time for each format in `options.formats`, or for all formats if that list
/// is empty.
///
/// # Errors
/// An adapter or sample is missing or has unexpected content.
pub fn make(adapters: &Path, folder: &Path, options: &FormatBenchOptions) -> Result<Vec<Subject>, Fault> {
    let wanted = |plan: &&Plan| options.formats.is_empty() || options.formats.iter().any(|format| format == plan.format);
    ALL.iter().filter(wanted).map(|plan| plan.subject(adapters, folder, options.rows.max(1))).collect()
}

impl Plan {
    fn subject(&self, adapters: &Path, folder: &Path, rows: u64) -> Result<Subject, Fault> {
        let spec = AdapterSpec::load(&adapters.join(self.slug)).map_err(first_or("an adapter is invalid"))?;
        let missing = || not_measured(&format!("the adapter `{}` has no object `{}`", self.slug, self.object));
        let object =
            spec.objects.iter().find(|object| object.name.eq_ignore_ascii_case(self.object)).cloned().ok_or_else(missing)?;
        let path = spec.dir.join("samples").join(self.sample);
        let unreadable = |_| not_measured("a sample cannot be read").in_file(path.display().to_string());
        let sample = fs::read(&path).map_err(unreadable)?;
        let context = FixtureContext { spec: &spec, object: &object, path: path.clone(), sample, folder, rows };
        let (rows, bytes, bare, decode) = (self.make)(&context)?;
        Ok(Subject { format: self.format, library: self.library, rows, bytes, bare, decode, spec, object })
    }
}

fn csv(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let file = fixtures::csv(&context.sample, context.rows)?;
    file_of(context, file, format(context)?, |bytes| Box::new(move || baseline::csv(&bytes)))
}

fn fixed(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let range = |record: usize, field: &str| {
        field_range(&context.object.options, record, field).ok_or_else(|| not_measured("no such field"))
    };
    let file = fixtures::fixed(&context.sample, context.rows, [range(0, "ZBS")?, range(0, "ZJE")?, range(1, "JE")?])?;
    let fields = field_ranges(&context.object.options, 1);
    file_of(context, file, format(context)?, |bytes| Box::new(move || baseline::fixed(&bytes, &fields)))
}

fn field_ranges(options: &toml::Table, record: usize) -> Vec<fixtures::ByteRange> {
    let fields = options.get("record").and_then(|records| records.get(record)?.get("fields")?.as_array()).into_iter().flatten();
    let number = |field: &toml::Value, name: &str| usize::try_from(field.get(name)?.as_integer()?).ok();
    fields
        .filter_map(|field| Some((number(field, "offset")? - 1, number(field, "offset")? - 1 + number(field, "length")?)))
        .collect()
}

fn field_range(options: &toml::Table, record: usize, name: &str) -> Option<fixtures::ByteRange> {
    let fields = options.get("record")?.get(record)?.get("fields")?.as_array()?;
    let at = fields.iter().position(|field| field.get("name").and_then(toml::Value::as_str) == Some(name))?;
    field_ranges(options, record).get(at).copied()
}

fn dbf(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let file = fixtures::dbf(&context.sample, context.rows)?;
    file_of(context, file, format(context)?, |bytes| Box::new(move || baseline::dbf(&bytes)))
}

fn zip(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let failed = |_| not_measured("the sample is not a ZIP archive");
    let mut archive = ::zip::ZipArchive::new(Cursor::new(&context.sample)).map_err(failed)?;
    let mut member = |name: &str| -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::new();
        let mut member = archive.by_name(name).map_err(failed)?;
        std::io::Read::read_to_end(&mut member, &mut bytes).map_err(|_| not_measured("the sample is not a ZIP archive"))?;
        Ok(bytes)
    };
    let file = fixtures::zip(&member("TK220171.DBF")?, &member("TK220171.FPT")?, context.rows)?;
    file_of(context, file, format(context)?, |bytes| Box::new(move || baseline::zip(&bytes)))
}

fn xlsx(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let (rows, _) = sample::rows_of(context.spec, context.object, &context.path).map_err(first_or("the sample was rejected"))?;
    let data: Vec<Value> = rows.into_iter().map(|row| row.data.into_json()).collect();
    let sheet = context.object.options.get("sheet").and_then(toml::Value::as_str).unwrap_or("Sheet1").to_owned();
    let file = fixtures::xlsx(&data, &sheet, context.rows)?;
    // Skip the title and header rows.
    file_of(context, file, format(context)?, move |bytes| Box::new(move || baseline::xlsx(&bytes, &sheet, 2)))
}

fn xml(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let file = fixtures::xml(&context.sample, "EVENT", context.rows)?;
    let format =
        formats::open("xml", &http_push::xml_options(&context.object.options)).map_err(first_or("the options are invalid"))?;
    file_of(context, file, Arc::from(format), |bytes| {
        // The library reads UTF-8 only.
        Box::new(move || baseline::xml(&encoding_rs::GB18030.decode_without_bom_handling(&bytes).0, "EVENT"))
    })
}

fn soap(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let operation = context.object.options.get("operation").and_then(toml::Value::as_str).unwrap_or_default();
    let pages = fixtures::soap(&context.sample, operation, context.rows)?;
    let object = ObjectOptions::from(context.object);
    let read =
        move |bytes: &[u8]| soap::rows_of(&object, bytes).map(|rows| rows.into_iter().map(|row| row.map_err(|bad| bad.faults)));
    let read = move |bytes: &[u8]| Ok(read(bytes)?.map(|row| row.map(|row| row.data.into_json())).collect());
    Ok(pages_of(context, pages, |page| baseline::soap(page, "row"), read))
}

fn json(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let items = context.object.options.get("items").and_then(toml::Value::as_str).unwrap_or_default().to_owned();
    let pages = fixtures::pages(&context.sample, &items, context.rows)?;
    let object = ObjectOptions::from(context.object);
    Ok(pages_of(context, pages, move |page| baseline::json(page, &items), move |page| http_pull::rows_of(&object, page)))
}

fn ndjson(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let file = fixtures::ndjson(&context.sample, context.rows)?;
    let format = formats::open("ndjson", &toml::Table::new()).map_err(first_or("the options are invalid"))?;
    file_of(context, file, Arc::from(format), |bytes| Box::new(move || baseline::ndjson(&bytes)))
}

fn sql(context: &FixtureContext<'_>) -> Result<Parts, Fault> {
    let (rows, _) = sample::rows_of(context.spec, context.object, &context.path).map_err(first_or("the sample was rejected"))?;
    let data: Vec<Value> = rows.into_iter().map(|row| row.data.into_json()).collect();
    let (path, runtime) = (context.folder.join("table.sqlite"), Handle::current());
    let names = ["id", "updated_at"];
    let rows = runtime.block_on(tables::create(&path, "subsidy", &data, names, context.rows))?;
    let bytes = fs::metadata(&path).map_or(0, |file| file.len());
    let bare: BaselineReader = {
        let (path, runtime) = (path.clone(), runtime.clone());
        Box::new(move || runtime.block_on(tables::bare(&path, "subsidy", names)))
    };
    let (spec, object) = (context.spec.clone(), ObjectOptions::from(context.object));
    let decode: Decode = Box::new(move |each| runtime.block_on(tables::read(&spec, &object, &path, each)));
    Ok((rows, bytes, bare, decode))
}

/// Returns the decoder configured for the benchmarked source object (one file pattern of an adapter).
fn format(context: &FixtureContext<'_>) -> Result<Arc<dyn Format>, Fault> {
    let mut options = context.object.options.clone();
    load::strip(&mut options);
    Ok(parse_file_options(&options).map_err(first_or("the options are invalid"))?.format)
}

/// Builds the two readers that the benchmark times on a generated file: a library-only baseline, made by `bare`, and the hub's
/// decoder `format`. The decoder verifies the whole file before it reads rows, as it does for a drop folder.
fn file_of(
    context: &FixtureContext<'_>,
    (bytes, rows): File,
    format: Arc<dyn Format>,
    bare: impl FnOnce(Bytes) -> BaselineReader,
) -> Result<Parts, Fault> {
    let (bytes, object) = (Bytes::from(bytes), context.object.name.clone());
    let name = context.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let (size, bare) = (bytes.len() as u64, bare(bytes.clone()));
    let decode: Decode = Box::new(move |each| {
        let first = first_or("the file was rejected");
        let open = || -> Box<dyn Input> { Box::new(Cursor::new(bytes.clone())) };
        format.verify(&mut *open()).map_err(first)?;
        let mut rows = format.rows(open()).map_err(first)?;
        while let Some(row) = rows.next() {
            let file = rows.member().map_or_else(|| name.clone(), |(_, member)| format!("{name}/{member}"));
            each(row_of(&object, file, row.map_err(|bad: BadRow| first(bad.faults))?))?;
        }
        Ok(())
    });
    Ok((rows, size, bare, decode))
}

fn row_of(object: &str, file: String, row: DecodedRow) -> Row {
    let origin = format!("bench#{}", row.number);
    Row { object: object.to_owned(), origin, file, number: row.number, data: row.data, meta: row.meta }
}

/// The rows of one page, each a value or its errors.
type PageRows = Vec<Result<Value, Vec<Fault>>>;

/// Builds the two readers that the benchmark times on generated API response pages. The baseline calls `bare`, which counts one
/// page's rows with the parsing library alone. The other calls `read`, which decodes one page as the hub does.
fn pages_of(
    context: &FixtureContext<'_>,
    pages: Vec<File>,
    bare: impl Fn(&[u8]) -> super::RowCount + Send + 'static,
    read: impl Fn(&[u8]) -> Result<PageRows, Vec<Fault>> + Send + 'static,
) -> Parts {
    let rows = pages.iter().map(|(_, rows)| rows).sum();
    let size = pages.iter().map(|(bytes, _)| bytes.len() as u64).sum();
    let (pages, object) = (Arc::new(pages), context.object.name.clone());
    let all = Arc::clone(&pages);
    let bare: BaselineReader = Box::new(move || all.iter().map(|(page, _)| bare(page)).sum());
    let decode: Decode = Box::new(move |each| {
        let first = first_or("a page was rejected");
        for (page, _) in pages.iter() {
            for (number, row) in (1..).zip(read(page).map_err(first)?) {
                let data = row.map_err(first)?;
                each(row_of(&object, String::new(), DecodedRow { number, data: data.into(), meta: empty_metadata() }))?;
            }
        }
        Ok(())
    });
    (rows, size, bare, decode)
}
