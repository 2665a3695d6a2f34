//! Writes Parquet files and builds their Delta `add` actions.
//!
//! The statistics in the log cover only `occurred_at` and `sequence`. The minimum and maximum of names or numbers would put
//! personal data into a widely readable log.

use std::collections::HashMap;

use deltalake_core::{
    arrow::{
        array::{AsArray, RecordBatch},
        compute::{max, min},
        datatypes::{Int64Type, TimestampMicrosecondType},
    },
    kernel::Add,
    logstore::object_store::path::Path,
    parquet::{
        arrow::ArrowWriter,
        basic::{Compression, ZstdLevel},
        errors::ParquetError,
        file::properties::WriterProperties,
    },
};
use rand::RngExt as _;
use serde_json::json;
use time::OffsetDateTime;

use super::columns::INGEST_DATE;
use model::{clock, event::unlike_numbers};

/// The maximum rows per row group, and below its maximum bytes. A reader holds one row group in memory, and a merge holds
/// two.
const ROW_GROUP: usize = 65_536;
const ROW_GROUP_BYTES: usize = 4 << 20;
/// The size limit of a page and of a dictionary, in bytes. Writers and readers hold several per column, and the default of 1
/// MB made a merge use 100 MB.
const PAGE: usize = 128 << 10;
/// The `created_by` string, in the format that Parquet prescribes. Java's reader logs a warning and a stack trace for any
/// other.
const WRITER: &str = concat!("civilhub version ", env!("CARGO_PKG_VERSION"), " (build parquet-rs)");

/// The columns with statistics in the log, as the table property `delta.dataSkippingStatsColumns` names them.
pub(super) const STATS_COLUMNS: &str = "occurred_at,sequence";

pub(super) fn properties() -> WriterProperties {
    WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .set_max_row_group_row_count(Some(ROW_GROUP))
        .set_max_row_group_bytes(Some(ROW_GROUP_BYTES))
        .set_data_page_size_limit(PAGE)
        .set_dictionary_page_size_limit(PAGE)
        .set_created_by(WRITER.to_owned())
        .build()
}

/// Encodes an Arrow record batch as the bytes of a Parquet file.
pub(super) fn encode(batch: &RecordBatch) -> Result<Vec<u8>, ParquetError> {
    let mut bytes = Vec::with_capacity(batch.get_array_memory_size() / 4);
    let mut writer = ArrowWriter::try_new(&mut bytes, batch.schema(), Some(properties()))?;
    writer.write(batch)?;
    writer.close()?;
    Ok(bytes)
}

/// Returns a path for a new Parquet file in the partition `ingest_date`, with `kind` as the file name's prefix. The rest of the
/// name is random, because an earlier attempt may have left a file.
pub(super) fn new_path(ingest_date: &str, kind: &str) -> Path {
    let token = unlike_numbers(&rand::rng().random::<[u8; 16]>());
    Path::from(format!("{INGEST_DATE}={ingest_date}/{kind}-{token}.zstd.parquet"))
}

/// The statistics of a data file, for the Delta log.
#[derive(Debug, Default, Clone)]
pub(super) struct Stats {
    pub rows: u64,
    occurred_at: Option<(i64, i64)>,
    sequence: Option<(i64, i64)>,
    nulls: [usize; 2],
}

impl Stats {
    pub(super) fn add(&mut self, batch: &RecordBatch) {
        self.rows += batch.num_rows() as u64;
        if let Some(column) = batch.column_by_name("occurred_at") {
            self.nulls[0] += column.null_count();
            if let Some(times) = column.as_primitive_opt::<TimestampMicrosecondType>() {
                widen(&mut self.occurred_at, min(times).zip(max(times)));
            }
        }
        if let Some(column) = batch.column_by_name("sequence") {
            self.nulls[1] += column.null_count();
            if let Some(numbers) = column.as_primitive_opt::<Int64Type>() {
                widen(&mut self.sequence, min(numbers).zip(max(numbers)));
            }
        }
    }

    fn json(&self) -> String {
        let mut stats = json!({
            "numRecords": self.rows, "minValues": {}, "maxValues": {},
            "nullCount": { "occurred_at": self.nulls[0], "sequence": self.nulls[1] },
        });
        // Times in statistics have milliseconds: round the upper bound up, or it would exclude its own row.
        if let Some((least, greatest)) = self.occurred_at
            && let Some(least) = millis_text(least.div_euclid(1_000))
            && let Some(greatest) = millis_text((greatest + 999).div_euclid(1_000))
        {
            stats["minValues"]["occurred_at"] = json!(least);
            stats["maxValues"]["occurred_at"] = json!(greatest);
        }
        if let Some((least, greatest)) = self.sequence {
            stats["minValues"]["sequence"] = json!(least);
            stats["maxValues"]["sequence"] = json!(greatest);
        }
        stats.to_string()
    }

    /// Builds the Delta `add` action for a finished data file of `bytes` bytes, with these statistics. `data_change` is false
    /// if the file's rows were in the table before, as after compaction.
    pub(super) fn action(&self, path: &Path, bytes: u64, ingest_date: &str, data_change: bool) -> Add {
        Add {
            path: path.to_string(),
            partition_values: HashMap::from([(INGEST_DATE.to_owned(), Some(ingest_date.to_owned()))]),
            size: i64::try_from(bytes).unwrap_or(i64::MAX),
            modification_time: clock::millis(),
            data_change,
            stats: Some(self.json()),
            ..Add::default()
        }
    }
}

fn widen(range: &mut Option<(i64, i64)>, found: Option<(i64, i64)>) {
    if let Some((least, greatest)) = found {
        let (low, high) = range.unwrap_or((least, greatest));
        *range = Some((low.min(least), high.max(greatest)));
    }
}

/// Formats Unix milliseconds as a UTC timestamp for the Delta log's file statistics. Returns `None` outside the years 0 to
/// 9999, because readers open a file without time bounds but skip a file with wrong bounds.
fn millis_text(millis: i64) -> Option<String> {
    let moment = OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).ok();
    let moment = moment.filter(|moment| (0..=9999).contains(&moment.year()))?;
    Some(format!(
        "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z",
        moment.year(),
        u8::from(moment.month()),
        moment.day(),
        moment.hour(),
        moment.minute(),
        moment.second(),
        moment.millisecond()
    ))
}

#[cfg(test)]
mod tests {
    /// With a wrong upper bound, as for .NET's maximum time, a query by time would skip the whole file.
    #[test]
    fn an_out_of_range_time_omits_the_bounds() {
        let micros = |text: &str| crate::cell::micros(text).unwrap();
        for (last, bound) in
            [("2017-07-03T09:00:00.0001+08:00", Some("2017-07-03T01:00:00.001Z")), ("9999-12-31T23:59:59.9999999Z", None)]
        {
            let stats =
                super::Stats { occurred_at: Some((micros("2017-07-01T00:00:00Z"), micros(last))), ..super::Stats::default() };
            let written: serde_json::Value = serde_json::from_str(&stats.json()).unwrap();
            assert_eq!(written["maxValues"]["occurred_at"].as_str(), bound);
        }
    }

    /// Java's `VersionParser` rejects any other format.
    #[test]
    fn created_by_follows_the_parquet_format() {
        let properties = super::properties();
        let words: Vec<&str> = properties.created_by().split(' ').collect();
        std::assert_matches!(words[..], [_, "version", _, "(build", build] if build.ends_with(')'), "{words:?}");
    }
}
