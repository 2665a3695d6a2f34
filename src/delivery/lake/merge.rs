//! Streams the rows of small files into one file.
//!
//! A large output uses a multipart upload, whose parts stay invisibly in the object store until it is completed or aborted.
//! The library's own writer is not used, because it cannot abort once it has started to finish.

use std::{sync::Arc, time::Duration};

use deltalake_core::{
    arrow::datatypes::SchemaRef,
    parquet::{arrow::ArrowWriter, errors::ParquetError},
};
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt as _, path::Path};

use super::{
    error::Error,
    file::{self, Stats},
    parquet_compat,
    table::limited,
};

/// Rows read at a time.
const ROWS_AT_ONCE: usize = 1_024;
/// The size of an upload part in bytes: the minimum that S3 accepts. Parts are sent sequentially.
const PART: usize = 5 << 20;

/// The multipart upload of the output, once its first part is sent.
type Upload = Option<Box<dyn MultipartUpload>>;

pub(super) struct Merge {
    pub dataset: String,
    pub store: Arc<dyn ObjectStore>,
    pub schema: SchemaRef,
    pub inputs: Vec<Path>,
    pub output: Path,
    pub limit: Duration,
}

impl Merge {
    /// Merges the input Parquet files into the output file, and returns its statistics and its size in bytes. On failure, it
    /// aborts any multipart upload.
    pub(super) async fn run(self) -> Result<(Stats, u64), Error> {
        self.stream_or_abort(None).await
    }

    async fn stream_or_abort(&self, mut upload: Upload) -> Result<(Stats, u64), Error> {
        let merged = self.stream(&mut upload).await;
        if merged.is_err()
            && let Some(mut upload) = upload
            && self.request(upload.abort()).await.is_err()
        {
            tracing::warn!(dataset = %self.dataset, "cannot abort the upload of a failed merge, so its parts may remain in the storage");
        }
        merged
    }

    /// Copies the rows of all input files to the output file, and returns its statistics and its size in bytes. Holds one small
    /// input file, one read batch and one row group in memory.
    async fn stream(&self, upload: &mut Upload) -> Result<(Stats, u64), Error> {
        let failed = |error: ParquetError| Error::reason(&self.dataset, error);
        let mut writer =
            ArrowWriter::try_new(Vec::<u8>::new(), Arc::clone(&self.schema), Some(file::properties())).map_err(failed)?;
        let mut stats = Stats::default();
        for path in &self.inputs {
            let bytes = self.request(async { self.store.get(path).await?.bytes().await }).await?;
            let opened = parquet_compat::open(bytes).map_err(failed)?;
            for batch in opened.with_batch_size(ROWS_AT_ONCE).build().map_err(failed)? {
                let batch =
                    parquet_compat::align(&batch.map_err(ParquetError::from).map_err(failed)?, &self.schema).map_err(failed)?;
                stats.add(&batch);
                writer.write(&batch).map_err(failed)?;
                self.send_parts(upload, writer.inner_mut()).await?;
            }
        }
        writer.finish().map_err(failed)?;
        self.finish(upload, std::mem::take(writer.inner_mut())).await?;
        Ok((stats, writer.bytes_written() as u64))
    }

    /// Removes full parts of `PART` bytes from the front of `bytes` and sends them, starting the multipart `upload` if needed.
    /// Leaves at least one byte for the final part.
    async fn send_parts(&self, upload: &mut Upload, bytes: &mut Vec<u8>) -> Result<(), Error> {
        while bytes.len() > PART {
            let started = match upload.take() {
                Some(started) => started,
                None => self.request(self.store.put_multipart(&self.output)).await?,
            };
            let part: Vec<u8> = bytes.drain(..PART).collect();
            self.request(upload.insert(started).put_part(part.into())).await?;
        }
        Ok(())
    }

    async fn finish(&self, upload: &mut Upload, mut rest: Vec<u8>) -> Result<(), Error> {
        self.send_parts(upload, &mut rest).await?;
        let Some(upload) = upload else { return self.request(self.store.put(&self.output, rest.into())).await.map(drop) };
        self.request(upload.put_part(rest.into())).await?;
        self.request(upload.complete()).await.map(drop)
    }

    /// Awaits one storage request, and fails with `Error::TimedOut` if it takes longer than `self.limit`.
    async fn request<T>(&self, work: impl Future<Output = object_store::Result<T>>) -> Result<T, Error> {
        limited(&self.dataset, self.limit, work).await?.map_err(|error| Error::reason(&self.dataset, error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use deltalake_core::arrow::datatypes::{DataType, Field, Schema};
    use object_store::{PutPayload, PutResult, UploadPart, memory::InMemory};

    use super::*;

    fn merge(limit: Duration) -> Merge {
        let schema = Arc::new(Schema::new(vec![Field::new("sequence", DataType::Int64, true)]));
        Merge {
            dataset: "person".into(),
            store: Arc::new(InMemory::new()),
            schema,
            inputs: Vec::new(),
            output: "a".into(),
            limit,
        }
    }

    /// An upload that accepts parts, never completes, and records whether it was aborted.
    #[derive(Debug)]
    struct HangingUpload(Arc<AtomicBool>);

    #[async_trait::async_trait]
    impl MultipartUpload for HangingUpload {
        fn put_part(&mut self, _: PutPayload) -> UploadPart {
            Box::pin(std::future::ready(Ok(())))
        }

        async fn complete(&mut self) -> object_store::Result<PutResult> {
            std::future::pending().await
        }

        async fn abort(&mut self) -> object_store::Result<()> {
            self.0.store(true, Ordering::SeqCst);
            Ok(())
        }
    }

    /// Otherwise its parts would stay in the bucket forever.
    #[tokio::test]
    async fn a_timed_out_upload_is_aborted() {
        let aborted = Arc::new(AtomicBool::new(false));
        let merged = merge(Duration::from_millis(10)).stream_or_abort(Some(Box::new(HangingUpload(Arc::clone(&aborted))))).await;
        assert!(matches!(merged, Err(Error::TimedOut { .. })) && aborted.load(Ordering::SeqCst));
    }

    #[tokio::test]
    async fn a_file_is_uploaded_intact_with_any_number_of_parts() {
        for length in [PART, PART + 1, 2 * PART + 1] {
            let (merge, bytes) = (merge(Duration::from_secs(60)), b"1234567".repeat(length / 7 + 1)[..length].to_vec());
            merge.finish(&mut None, bytes.clone()).await.unwrap();
            let arrived = merge.store.get(&merge.output).await.unwrap().bytes().await.unwrap();
            assert!(arrived == bytes, "{length}");
        }
    }
}
