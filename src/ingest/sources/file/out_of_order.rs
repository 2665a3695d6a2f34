//! Warns when a file is read after a later file of the same day. If their rows have the same timestamp, the older values win.
//!
//! This is only a warning. Names do not show whether `_1` is late, corrected, or from another township than `_2`, so holding
//! it back or rereading the later file would often be wrong. The adapter's author can declare the order with `[counter]`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    name,
    state::{FileHistory, FilePosition},
};
use db::Error;
use errors::Code;

/// A file was read after a later file of the same day. It is still accepted.
const OUT_OF_ORDER: Code = Code::new(2067);

/// Number of recent files to compare with. It is small because the query runs for every batch.
const RECENT: i64 = 64;

impl FileHistory {
    /// Logs a warning for each day whose files were read out of order, as when `d_20170701_1` in `read` follows `d_20170701_2`
    /// and may have overwritten its newer values. File names are not logged, because they may contain a person's name.
    pub(super) async fn warn_out_of_order(&self, read: &[FilePosition]) -> Result<(), Error> {
        for day in self.out_of_order_days(read).await? {
            tracing::warn!(code = %OUT_OF_ORDER, system = %self.system, object = %self.object, %day, "a file was read after a later file of the same day, and may have overwritten its values");
        }
        Ok(())
    }

    /// Returns the dates of the files in `read` that were read out of order, as when `d_20170701_1` follows `d_20170701_2`.
    /// Dates on or after `counted_from` are left out, because from that day the numbers in file names order the records.
    async fn out_of_order_days(&self, read: &[FilePosition]) -> Result<BTreeSet<String>, Error> {
        let recent = self.recent(&self.object, RECENT).await?;
        let series = |file: &str| Some((name::date_in_name(file)?, name::series_key(file)));
        let mut last = BTreeMap::<(String, [String; 2]), &str>::new();
        // After a crash, the batch's own files may already be recorded.
        for record in recent.iter().filter(|record| read.iter().all(|state| state.digest != record.digest)) {
            let Some(series) = series(&record.file) else { continue };
            if last.get(&series).is_none_or(|known| name::compare_counters(known, &record.file).is_lt()) {
                last.insert(series, &record.file);
            }
        }
        let day = |state: &FilePosition| {
            let series = series(&state.file)?;
            name::compare_counters(&state.file, last.get(&series)?).is_lt().then_some(series.0)
        };
        let is_at_risk = |day: &String| self.counted_from.as_ref().is_none_or(|from| day < from);
        Ok(read.iter().filter_map(day).filter(is_at_risk).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use db::Store;

    fn read(names: &str) -> Vec<FilePosition> {
        let state = |name: &str| json!({ "file": format!("{name}.csv"), "digest": name, "stamp": "", "row": 1, "records": 1, "stage": "read" });
        names.split(',').map(|name| serde_json::from_value(state(name)).unwrap()).collect()
    }

    /// Such a file may revert an amount to its older value, which must be reported.
    #[tokio::test]
    async fn file_read_after_a_later_one_of_its_day_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let counted_from = Some("20170704".to_owned());
        let history = FileHistory {
            store,
            system: "sample".into(),
            object: "D".into(),
            name_counts: false,
            counted_from,
            loads: Vec::new(),
        };
        for (names, is_overtaken) in [
            ("d_20170703_2,d_20170703_9", false),
            ("d_20170703_10", false),
            ("d_20170703_1", true),
            ("d_20170703_9 (1)", true),
            ("d_20170703_11,d_20170703_12", false),
            ("d_20170702_1", false),
            ("c_20170703_1", false),
            ("d_220103_20170703_2", false),
            ("d_220102_20170703_1", false),
            ("d_2", false),
            ("d_1", false),
            // From this day on, `[counter]` orders the files.
            ("d_20170704_2", false),
            ("d_20170704_1", false),
        ] {
            let (states, days) = (read(names), BTreeSet::from_iter(is_overtaken.then(|| "20170703".to_owned())));
            assert_eq!(history.out_of_order_days(&states).await.unwrap(), days, "{names}");
            history.add(&states).await.unwrap();
            assert_eq!(history.out_of_order_days(&states).await.unwrap(), days, "{names}, after recording them");
        }
    }
}
