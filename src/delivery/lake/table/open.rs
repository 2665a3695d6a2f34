//! Opens a table: creates it if needed, adds missing columns and sets its retention.

use std::{collections::HashMap, sync::Arc};

use deltalake_core::{
    DeltaTableBuilder, DeltaTableError, kernel::StructField, logstore::commit_uri_from_version, protocol::SaveMode,
    table::config::TableProperty,
};
use futures_util::TryStreamExt as _;
use url::Url;

use super::{Table, properties, retention::interval};
use crate::{
    LakeOptions,
    columns::{Columns, INGEST_DATE},
    disk::DiskStorage,
    durable::FileSyncer,
    error::{Error, INCOMPATIBLE, UNREACHABLE},
    file::STATS_COLUMNS,
};
use errors::{Fault, Faults};

/// The number of attempts to add columns when other commits conflict.
const ATTEMPTS: usize = 5;

impl Table {
    /// Opens a dataset's table, creating it and adding columns as needed.
    ///
    /// # Errors
    /// [`INCOMPATIBLE`] for every column with another type, [`UNREACHABLE`] for data files without a log, or a storage error.
    pub(crate) async fn open(dataset: &str, url: Url, columns: &Columns, options: &LakeOptions) -> Result<Self, Error> {
        let durable = FileSyncer::of(&url);
        let mut builder = DeltaTableBuilder::from_url(url.clone()).map_err(|error| Error::table(dataset, error))?;
        if url.scheme() == "file" {
            builder = builder.with_storage_backend(Arc::new(DiskStorage::new(options.time_limit)), url);
        }
        let delta =
            builder.with_storage_options(options.storage.clone()).build().map_err(|error| Error::table(dataset, error))?;
        let mut table = Self { dataset: dataset.to_owned(), delta, durable, last_commit: None, timeout: options.time_limit };
        if !table.exists().await? {
            table.check_no_files_without_log().await?;
            table.create(columns, options).await?;
        }
        table.refresh().await?;
        table.add_missing_columns(columns).await?;
        table.apply_retention(options).await?;
        Ok(table)
    }

    /// Opens the table again after its Delta log was replaced, as by mounting a share. Fails instead of creating a table if
    /// there is no log, because an empty directory may be an unmounted share.
    pub(crate) async fn reopen(&self, columns: &Columns, options: &LakeOptions) -> Result<Self, Error> {
        if !self.exists().await? {
            let reason = "its log is missing: mount its share or restore the log. If its folder was removed, a restart creates a \
                 new table";
            return Err(Error::reason(&self.dataset, reason));
        }
        Self::open(&self.dataset, self.delta.table_url().clone(), columns, options).await
    }

    async fn exists(&self) -> Result<bool, Error> {
        self.limited(self.delta.verify_deltatable_existence()).await?.map_err(|error| self.error(error))
    }

    /// Fails if the table's folder has Parquet files but no Delta log. A new log would not list those files, so the next vacuum
    /// would delete the only copy of earlier record versions and deletes.
    async fn check_no_files_without_log(&self) -> Result<(), Error> {
        // Check the log last, because another process may have created and written to the table meanwhile.
        if !self.has_files().await? || self.exists().await? {
            return Ok(());
        }
        let fault = Fault::new(UNREACHABLE, format!("the table of `{}` has data files but no log", self.dataset));
        let hint = "restore its `_delta_log` from a backup. Without one, move the table's folder out of the lake and keep it";
        Err(Faults(vec![fault.in_file(self.delta.table_url().path()).hint(hint)]).into())
    }

    async fn has_files(&self) -> Result<bool, Error> {
        let mut files = self.delta.object_store().list(None);
        while let Some(file) = self.limited(files.try_next()).await?.map_err(|error| Error::reason(&self.dataset, error))? {
            if file.location.extension() == Some("parquet") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn create(&mut self, columns: &Columns, options: &LakeOptions) -> Result<(), Error> {
        let create = self
            .delta
            .create()
            .with_table_name(self.dataset.clone())
            .with_columns(columns.delta())
            .with_partition_columns([INGEST_DATE])
            .with_save_mode(SaveMode::ErrorIfExists)
            .with_configuration_property(TableProperty::CheckpointInterval, Some(options.checkpoint_every.max(1).to_string()))
            .with_configuration_property(TableProperty::LogRetentionDuration, Some(interval(options.log_retention)))
            .with_configuration_property(TableProperty::DeletedFileRetentionDuration, Some(interval(options.file_retention)))
            .with_configuration_property(TableProperty::DataSkippingStatsColumns, Some(STATS_COLUMNS));
        match self.limited(create.into_future()).await? {
            Ok(_) => {
                tracing::info!(dataset = %self.dataset, "table created in the lake");
                let _ = self.durable.flush(&commit_uri_from_version(Some(0))).await;
                Ok(())
            }
            // Another process may have created it first.
            Err(error) => {
                if self.exists().await? {
                    Ok(())
                } else {
                    Err(self.error(error))
                }
            }
        }
    }

    /// Adds the columns that the table lacks.
    async fn add_missing_columns(&mut self, columns: &Columns) -> Result<(), Error> {
        for _ in 0..ATTEMPTS {
            let missing = self.missing(columns)?;
            if missing.is_empty() {
                return Ok(());
            }
            self.reject_unsupported_features()?;
            let names: Vec<_> = missing.iter().map(|field| field.name().clone()).collect();
            let add = self.delta.clone().add_columns().with_fields(missing).with_commit_properties(properties());
            match self.limited(add.into_future()).await? {
                Ok(_) => tracing::info!(dataset = %self.dataset, columns = ?names, "columns added to the table in the lake"),
                Err(DeltaTableError::Transaction { .. } | DeltaTableError::VersionAlreadyExists(_)) => {}
                Err(error) => return Err(self.error(error)),
            }
            self.refresh().await?;
        }
        Err(Error::Conflict { dataset: self.dataset.clone() })
    }

    fn missing(&self, columns: &Columns) -> Result<Vec<StructField>, Error> {
        let schema = self.delta.state().map_err(|error| self.error(error))?.schema();
        let present: HashMap<String, &StructField> = schema.fields().map(|field| (field.name().to_lowercase(), field)).collect();
        let (mut missing, mut faults) = (Vec::new(), Vec::new());
        for field in columns.delta() {
            match present.get(&field.name().to_lowercase()) {
                None => missing.push(field),
                Some(found) if found.data_type() == field.data_type() && found.name() == field.name() => {}
                Some(found) => {
                    let message =
                        format!("column `{}` of the table of `{}` is `{}`", field.name(), self.dataset, found.data_type());
                    let fault = Fault::new(INCOMPATIBLE, message).in_file(self.delta.table_url().path()).at_column(field.name());
                    let hint = "changing a type needs a dataset with another name, or a manual rewrite of the table";
                    faults.push(fault.expected(field.data_type().to_string()).hint(hint));
                }
            }
        }
        if faults.is_empty() { Ok(missing) } else { Err(Faults(faults).into()) }
    }
}
