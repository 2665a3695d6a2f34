//! The file delivery target, for partners without an HTTP interface. It writes to a local folder or an SFTP server, in the
//! format of verification queries (`exchange::files`): header, details, trailer, count, digest and signature.
//!
//! A delivery belongs to exactly one file, and every retry sends that same file. The file's bytes are stored in the database
//! before the upload, so after a crash the same file is uploaded again. As with a mailbox, a delivery counts as done once the
//! file is in the folder. A file that could not be uploaded is rebuilt without the records that may no longer be sent.
//!
//! The partner acknowledges with an `.ACK` file. An `.ERR` file that reports truncation or a wrong digest causes the same
//! file to be uploaded again.

mod answers;
mod void;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use serde_json::{Value, json};

use db::{Arg, Error, Row, process, restored, sealed};
use errors::{Code, Fault};
use exchange::{file_transport, seed};
use model::{
    agreements::{AGREEMENT_ENDED, partner::QueryEndpoint},
    clock,
    event::{Delivery, Outcome, Target},
};
use runtime::Hub;
use verification::files::{BatchFileName, DELIVERIES, DropBox, line::LineFormat, pack};

/// Error code: a partner rejects a delivery file, or keeps requesting it again.
pub const REFUSED: Code = Code::new(6906);

/// Maximum number of deliveries per file.
const MAX_DELIVERIES_PER_FILE: usize = 1000;

/// SQL that marks a file as refused when its partner requests it again but it cannot be resent.
const MARK_REFUSED: &str = "UPDATE partner_file SET state = 'REFUSED', body = '' WHERE name = $1 AND state = 'MADE'";

/// The file delivery target of one partner.
pub struct FileTarget {
    pub hub: Arc<Hub>,
    pub partner: String,
    pub(crate) files: file_transport::FileTransport,
    /// The time this target was opened with the current agreements, in Unix milliseconds.
    opened: i64,
}

impl FileTarget {
    pub fn open(hub: &Arc<Hub>, partner: &str, endpoint: &QueryEndpoint) -> Result<Self, Vec<Fault>> {
        let files = file_transport::open(partner, endpoint, LineFormat::Csv, seed(&hub.keys, partner))?;
        Ok(Self { hub: Arc::clone(hub), partner: partner.to_owned(), files, opened: clock::millis() })
    }

    /// Makes sure that every delivery of the batch is in an uploaded file. Returns the file name for each delivery ID.
    async fn deliver_batch(&self, batch: &[Delivery]) -> Result<BTreeMap<String, String>, Fault> {
        let mut names = self.assigned_files(batch).await.map_err(|error| error.fault())?;
        if !names.is_empty() {
            self.drop_outdated().await.map_err(|error| error.fault())?;
            names = self.assigned_files(batch).await.map_err(|error| error.fault())?;
        }
        let unassigned: Vec<&Delivery> = batch.iter().filter(|delivery| !names.contains_key(delivery.id.as_str())).collect();
        if !unassigned.is_empty() {
            let name = self.create_file(&unassigned).await?;
            names.extend(unassigned.iter().map(|delivery| (delivery.id.to_string(), name.clone())));
        }
        let sql = "SELECT name, body, at, tries FROM partner_file WHERE name IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'MADE' AND tries = 0 \
                   ORDER BY day, seq";
        self.put(sql, Arg::rows(names.values().collect::<BTreeSet<_>>())).await?;
        // A file may have been voided meanwhile, because it was damaged or by another task at midnight.
        if self.assigned_files(batch).await.map_err(|error| error.fault())? != names {
            return Err(Fault::new(AGREEMENT_ENDED, "a file was voided before it was uploaded").hint("it will be rebuilt"));
        }
        Ok(names)
    }

    /// Decrypts a stored file from its row (name, body, time, tries). A damaged file is abandoned and gives `None`, so that
    /// it does not block others.
    async fn bytes(&self, file: &Row) -> Result<Option<Vec<u8>>, Error> {
        let (store, keys, name) = (&self.hub.store, &self.hub.keys, file.str(0));
        if let Some(bytes) = keys.open(file.str(1)) {
            return Ok(Some(bytes));
        }
        if !process::is_damaged(&process::list(store).await?, &process::digest_of(keys), file.int(2)) {
            return Err(sealed::decryption_error());
        }
        if file.int(3) == 0 {
            tracing::warn!(subscription = %self.partner, code = %sealed::UNDECRYPTABLE, file = name, "rebuilding a damaged delivery file");
            self.void(name, &[]).await?;
        } else {
            tracing::error!(subscription = %self.partner, code = %REFUSED, file = name, "cannot resend a file that a partner requested: the stored copy is damaged");
            store.write(MARK_REFUSED, &[name.into()]).await?;
        }
        Ok(None)
    }

    async fn assigned_files(&self, batch: &[Delivery]) -> Result<BTreeMap<String, String>, Error> {
        let ids: Vec<Value> = batch.iter().map(|delivery| json!([delivery.id.as_str()])).collect();
        let sql = "SELECT delivery_id, name FROM partner_file_item WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
        let rows = self.hub.store.read(sql, &[Value::Array(ids).to_string().into()]).await?;
        Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
    }

    /// Builds a new file from the deliveries, stores it in the database, and returns its name.
    async fn create_file(&self, deliveries: &[&Delivery]) -> Result<String, Fault> {
        let failed = |error: Error| error.fault();
        let attributes = self.hub.attributes(&self.partner).await.map_err(failed)?;
        let mut tx = self.hub.store.begin().await.map_err(failed)?;
        let day = clock::today_in_digits();
        let sql = "SELECT COALESCE(MAX(seq), 0) + 1 FROM partner_file WHERE partner = $1 AND day = $2";
        let next = tx.read(sql, &[self.partner.as_str().into(), day.as_str().into()]).await.map_err(failed)?;
        let seq = restored::number(&mut tx, &day, next.first().map_or(1, |row| row.int(0))).await.map_err(failed)?;
        let name = BatchFileName { bank: self.partner.clone(), day, seq };
        let line = |delivery: &&Delivery| [attributes.bytes(&delivery.event).as_slice(), b"\r\n"].concat();
        let details: Vec<Vec<u8>> = deliveries.iter().map(line).collect();
        let bytes = pack::pack(LineFormat::Csv, &name, &details, |content| self.files.sign(content))?;
        let stem = name.stem_in(DELIVERIES);
        let sql = "INSERT INTO partner_file (name, partner, day, seq, state, deliveries, tries, body, at) VALUES ($1, $2, $3, $4, 'MADE', $5, 0, $6, $7)";
        let args: [Arg; 7] = [
            stem.as_str().into(),
            self.partner.as_str().into(),
            name.day.as_str().into(),
            name.seq.into(),
            i64::try_from(deliveries.len()).unwrap_or_default().into(),
            self.hub.keys.seal(&bytes).into(),
            clock::millis().into(),
        ];
        tx.execute(sql, &args).await.map_err(failed)?;
        let ids: Vec<Value> = deliveries.iter().map(|delivery| json!([delivery.id.as_str()])).collect();
        let sql = "INSERT INTO partner_file_item (delivery_id, name, at) SELECT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} WHERE true";
        let args: [Arg; 3] = [Value::Array(ids).to_string().into(), stem.as_str().into(), clock::millis().into()];
        tx.execute(sql, &args).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
        Ok(stem)
    }

    /// Fails if the `out` directory has disappeared since an earlier upload. Its share is then probably not mounted, and a file
    /// written under the mount point would count as delivered although the partner never sees it.
    async fn check_mounted(&self) -> Result<(), Fault> {
        if !self.files.lacks_out_directory().await? {
            return Ok(());
        }
        let sql = "SELECT name FROM partner_file WHERE partner = $1 AND state IN ('PUT', 'ACKED', 'REFUSED') LIMIT 1";
        if self.hub.store.read(sql, &[self.partner.as_str().into()]).await.map_err(|error| error.fault())?.is_empty() {
            return Ok(());
        }
        Err(Fault::new(verification::files::FOLDER_UNAVAILABLE, "the partner's folder has no `out` directory any more")
            .hint("mount its share, or create `out` if the folder has changed"))
    }

    /// Uploads the files selected by `sql`, which must return name, body, time and tries.
    async fn put(&self, sql: &str, arg: Arg) -> Result<(), Fault> {
        for row in self.hub.store.read(sql, &[arg]).await.map_err(|error| error.fault())? {
            let Some(bytes) = self.bytes(&row).await.map_err(|error| error.fault())? else { continue };
            if row.int(3) > 0 && self.is_outdated(&bytes) {
                tracing::error!(subscription = %self.partner, code = %REFUSED, file = row.str(0), "cannot resend a file that a partner requested: the agreements no longer permit its records");
                self.hub.store.write(MARK_REFUSED, &[row.text(0).into()]).await.map_err(|error| error.fault())?;
                continue;
            }
            self.check_mounted().await?;
            self.files.put(&format!("{}.REQ", row.text(0)), &bytes).await?;
            // Start the period for resend requests at the first successful upload, not when the folder became unavailable.
            let sql = "UPDATE partner_file SET state = 'PUT', tries = tries + 1, \
                       at = CASE WHEN tries = 0 THEN CAST($2 AS BIGINT) ELSE at END WHERE name = $1 AND state = 'MADE'";
            self.hub.store.write(sql, &[row.text(0).into(), clock::millis().into()]).await.map_err(|error| error.fault())?;
        }
        Ok(())
    }
}

#[async_trait]
impl Target for FileTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        match self.deliver_batch(batch).await {
            Ok(names) => {
                let receipt = |delivery: &Delivery| names.get(delivery.id.as_str()).cloned().unwrap_or_default();
                batch.iter().map(|delivery| Outcome::Delivered { receipt: receipt(delivery) }).collect()
            }
            Err(fault) => vec![Outcome::Unavailable { fault, retry_after: None }; batch.len()],
        }
    }

    fn batch_size(&self) -> usize {
        MAX_DELIVERIES_PER_FILE
    }
}
