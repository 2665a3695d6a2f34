//! What a partner says of its files of deliveries: `.ACK` and `.ERR`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio_util::sync::CancellationToken;

use super::{Folder, REFUSED};
use affairs::exchange::files::{DELIVERIES, DropBox, Name, line::Form, pack};
use base::{clock, error::Fault};
use store::Error;

/// How often a file is put again that the partner got only half of.
const TRIES: i64 = 5;
const EVERY: Duration = Duration::from_secs(1);

/// What a partner says of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Said {
    Safe,
    Damaged,
    Refused,
}

/// Answers that stay in `in`: their digests by their names.
#[derive(Default)]
struct Left {
    /// Each is told once.
    unusable: BTreeMap<String, String>,
    /// Their removal failed; each counts once.
    taken: BTreeMap<String, String>,
    /// Files to put again, whose answers have gone: nothing else would tell of them if the store fails.
    owed: BTreeSet<String>,
}

impl Folder {
    /// Looks at what the partner has put into `in`, until cancelled.
    pub async fn listen(self: Arc<Self>, cancel: CancellationToken) {
        let (mut left, mut judged) = (Left::default(), None);
        while !cancel.is_cancelled() {
            // Agreements end with a day. What is set aside then comes to no `hand_over`, and its file would be kept for ever.
            let day = Some(clock::today());
            if judged != day && self.drop_outdated().await.is_ok() {
                judged = day;
            }
            if let Err(fault) = self.look(&mut left, &cancel).await {
                tracing::warn!(subscription = %self.partner, code = %fault.code, "the folder of a partner is looked at again later");
            }
            clock::pause(EVERY, &cancel).await;
        }
    }

    /// Takes all answers, and puts again what they ask for. One that fails stops no other.
    async fn look(&self, left: &mut Left, cancel: &CancellationToken) -> Result<(), Fault> {
        let mut failed = None;
        for file in self.files.list().await? {
            if cancel.is_cancelled() {
                return Ok(());
            }
            // An `.ACK` that was taken has no more to say. Where nothing can be removed, each would cost two logins at every look.
            if failed.is_some() && left.taken.contains_key(&file) && file.to_ascii_uppercase().ends_with("ACK") {
                continue;
            }
            failed = self.take(&file, left).await.err().or(failed);
        }
        while let Some(stem) = left.owed.first() {
            self.again(stem).await.map_err(|error| error.fault())?;
            left.owed.pop_first();
        }
        // What is to be put again does not wait for the next delivery. One that was never put is the lane's, which asks the agreement.
        let sql = "SELECT name, body, at, tries FROM partner_file WHERE partner = $1 AND state = 'MADE' AND tries > 0 \
                   AND NOT EXISTS (SELECT 1 FROM control WHERE kind = 'partner' AND name = $1 AND paused = 1) ORDER BY day, seq LIMIT 16";
        self.put(sql, self.partner.as_str().into()).await?;
        failed.map_or(Ok(()), Err)
    }

    /// Takes one file of `in`, if it is an answer to one of ours.
    async fn take(&self, file: &str, left: &mut Left) -> Result<(), Fault> {
        let Some((name, ending)) = Name::of(DELIVERIES, &self.partner, file).filter(|(_, ending)| ending != "RSP") else {
            return Ok(());
        };
        let (stem, failed) = (name.stem_in(DELIVERIES), |error: Error| error.fault());
        let sql = "SELECT name FROM partner_file WHERE name = $1 AND partner = $2";
        if self.hub.store.read(sql, &[stem.as_str().into(), self.partner.as_str().into()]).await.map_err(failed)?.is_empty() {
            return Ok(());
        }
        // It acknowledges nothing, and with one for each file they would hide the answers that do. An empty `.ERR` stays: were it
        // gone, its partner would wait for the file to come again.
        if ending == "ACK" && self.files.remove_if_left_empty(file).await? {
            left.unusable.remove(file);
            return Ok(());
        }
        let Some(bytes) = self.files.read(file).await? else { return Ok(()) };
        let digest = base::signature::digest::sha256_hex(&bytes);
        if left.unusable.get(file) == Some(&digest) {
            self.files.pass_over(file);
            return Ok(());
        }
        let said = match self.said(&name, &ending, &bytes) {
            Ok(said) => said,
            Err(_) if !self.files.is_at_rest(file) => return Ok(()),
            Err(fault) => {
                tracing::error!(subscription = %self.partner, code = %fault.code, file = stem.as_str(), reason = %fault, "a file of a partner cannot be used");
                left.unusable.insert(file.to_owned(), digest);
                return Ok(());
            }
        };
        let is_known = left.taken.get(file) == Some(&digest);
        if !is_known {
            self.settle(&stem, said).await.map_err(failed)?;
            self.prove_if_void(&stem).await.map_err(failed)?;
            left.taken.insert(file.to_owned(), digest);
        }
        self.files.remove(file, &bytes).await?;
        left.taken.remove(file);
        // The complaint about the next copy has the same bytes, and this may have been it: rather a copy too many.
        if is_known && said == Said::Damaged {
            left.owed.insert(stem);
        }
        Ok(())
    }

    /// What an `.ACK` or `.ERR` says.
    fn said(&self, name: &Name, ending: &str, bytes: &[u8]) -> Result<Said, Fault> {
        // Only its code is read, never a name, so its charset can mislead nobody.
        let bytes = pack::unmarked(bytes);
        let details = pack::unpack(Form::Csv, name, &bytes, |content, text| self.files.is_signed(content, text))?;
        if ending == "ACK" {
            return Ok(Said::Safe);
        }
        Ok(if pack::was_damaged(Form::Csv, &details)? { Said::Damaged } else { Said::Refused })
    }

    async fn settle(&self, stem: &str, said: Said) -> Result<(), Error> {
        let store = &self.hub.store;
        if said == Said::Safe {
            let sql = "UPDATE partner_file SET state = 'ACKED', body = '' WHERE name = $1 AND state <> 'VOID'";
            return store.write(sql, &[stem.into()]).await.map(|_| ());
        }
        if said == Said::Damaged && self.again(stem).await? {
            return Ok(());
        }
        tracing::error!(subscription = %self.partner, code = %REFUSED, file = stem, "a partner refuses a file of deliveries");
        let sql = "UPDATE partner_file SET state = 'REFUSED' WHERE name = $1 AND state = 'PUT'";
        store.write(sql, &[stem.into()]).await.map(|_| ())
    }

    /// Has a file put again, unless it came too often or its bytes have gone with time. Also one that was refused: a partner without
    /// calls has no other way to ask for it. One that waits for this already was asked for by the same answer, read twice.
    async fn again(&self, stem: &str) -> Result<bool, Error> {
        let sql = "UPDATE partner_file SET state = 'MADE' WHERE name = $1 AND state IN ('PUT', 'MADE', 'REFUSED') \
                   AND tries > 0 AND tries < $2 AND body <> ''";
        Ok(self.hub.store.write(sql, &[stem.into(), TRIES.into()]).await? == 1)
    }
}
