//! What a bank has put into its folder: acknowledgements, answers, refusals.

use sha2::{Digest, Sha256};

use super::{
    DropBox, FILE_REFUSED, FILE_SIGNATURE, NO_BOX, Name, QUERIES, line, pack,
    seen::{Answered, Seen},
    told,
};
use crate::exchange::{
    SECOND_ANSWER,
    book::{Books, entry},
    drive::Counts,
};
use base::{clock, error::Fault};
use store::{Arg, Error, ledger::Kind, sealed::SEALED};

/// How often a request file is put again that the bank got only half of.
const MOST_TRIES: i64 = 5;

/// Takes every file of `in`. A file that cannot be used stays there, is answered by `.ERR` once, and stops no other.
pub async fn take(books: &Books, bank: &str, folder: &dyn DropBox, now: i64) -> Result<Counts, Error> {
    let mut counts = Counts::default();
    let names = match folder.list().await {
        Ok(names) => names,
        Err(fault) => {
            tracing::warn!(code = %fault.code, "the folder of a bank is looked at again later");
            return Ok(counts);
        }
    };
    for file in names {
        let Some((name, ending)) = Name::of(QUERIES, bank, &file) else { continue };
        let bytes = match folder.read(&file).await {
            Ok(Some(bytes)) => bytes,
            Ok(None) => continue,
            Err(fault) => {
                tracing::warn!(code = %fault.code, "a file of a bank is read again later");
                continue;
            }
        };
        let visit = Visit { books, bank, folder, name: &name, file: &file, bytes: &bytes, now };
        let (answered, refused) = match visit.seen().known().await? {
            // Taken before, and its removal failed; or sent twice.
            Some(fault) if fault.is_empty() => visit.repeated(&ending).await?,
            // Judged with every pass, its refusals would fill the log, and its answers be refused once their request is closed.
            Some(fault) if fault == NO_BOX.to_string() => visit.left(&ending).await?,
            // Refused before, for a key of the bank that the partner file has by now.
            Some(fault) if fault == FILE_SIGNATURE.to_string() && visit.details().is_ok() => visit.look(&ending, true).await?,
            // Refused before: a whole one of the same name has another digest.
            Some(_) => {
                folder.pass_over(&file);
                continue;
            }
            None => visit.look(&ending, false).await?,
        };
        counts.answered += answered;
        counts.refused += refused;
    }
    Ok(counts)
}

/// One file of the bank.
struct Visit<'a> {
    books: &'a Books,
    bank: &'a str,
    folder: &'a dyn DropBox,
    name: &'a Name,
    file: &'a str,
    bytes: &'a [u8],
    now: i64,
}

impl Visit<'_> {
    fn digest(&self) -> String {
        hex::encode(Sha256::digest(self.bytes))
    }

    fn seen(&self) -> Seen<'_> {
        Seen { books: self.books, bank: self.bank, name: self.name, file: self.file, digest: self.digest() }
    }

    /// A file that comes again corrects nothing. But it may be meant to take a correction back, so the bank hears that it has not:
    /// once for each time that the file has left the folder. And its queries may be known only now, as after a restore.
    async fn repeated(&self, ending: &str) -> Result<(usize, usize), Error> {
        let rows = if ending == "RSP" { self.rows().unwrap_or_default() } else { Vec::new() };
        let answered = self.seen().take_again(&rows).await?;
        // Until the store has its answers, the file is their only copy.
        if !answered.waiting.is_empty() || !self.done(ending).await? {
            return Ok((answered.taken, 0));
        }
        // The complaint about the next copy has the same bytes, and this may have been it: rather a copy too many.
        if ending == "ERR" && self.is_about_damage().unwrap_or(false) {
            self.turn("MADE", &["PUT"]).await?;
        }
        Ok(self.overtaken(answered).await)
    }

    /// A `.RSP` that could not be removed is not judged again until it has gone.
    async fn left(&self, ending: &str) -> Result<(usize, usize), Error> {
        if !self.done(ending).await? {
            return Ok((0, 0));
        }
        self.seen().note(&[]).await?;
        let answered = self.seen().take_again(&self.rows().unwrap_or_default()).await?;
        Ok(self.overtaken(answered).await)
    }

    /// Tells the bank of the answers that a later one has replaced; it has heard of the other refusals.
    async fn overtaken(&self, mut answered: Answered) -> (usize, usize) {
        let overtaken = SECOND_ANSWER.to_string();
        answered.refused.retain(|(code, _)| *code == overtaken);
        if !answered.refused.is_empty() {
            self.tell(&answered.refused).await;
        }
        (answered.taken, answered.refused.len())
    }

    async fn look(&self, ending: &str, was_refused: bool) -> Result<(usize, usize), Error> {
        let mut counts = (0, 0);
        let looked = match ending {
            "ACK" => self.acknowledged().await?,
            "ERR" => self.refused().await?,
            "RSP" => match self.rows() {
                Ok(rows) => {
                    let seen = self.seen();
                    let answered = if was_refused { seen.take_again(&rows).await? } else { seen.take(&rows).await? };
                    self.turn("ANSWERED", &["MADE", "PUT", "ACKED"]).await?;
                    counts = (answered.taken, answered.refused.len());
                    if !answered.refused.is_empty() && !self.tell(&answered.refused).await {
                        // Looked at again: what was taken is known then.
                        return Ok(counts);
                    }
                    if !answered.waiting.is_empty() {
                        if self.seen().note(&answered.waiting).await? {
                            tracing::warn!(code = %SEALED, "answers whose requests cannot be opened wait in their file");
                        }
                        return Ok(counts);
                    }
                    Ok(())
                }
                Err(fault) => Err(fault),
            },
            _ => return Ok(counts),
        };
        match looked {
            Ok(()) => {
                self.seen().note(&[]).await?;
                self.done(ending).await?;
            }
            // The rest of it may be on its way.
            Err(_) if !self.folder.is_at_rest(self.file) => {}
            Err(fault) => {
                self.complain(ending, &fault).await?;
                counts.1 += 1;
            }
        }
        Ok(counts)
    }

    /// The details of a whole file.
    fn details(&self) -> Result<Vec<&[u8]>, Fault> {
        let whole = pack::unpack(self.folder.form(), self.name, self.bytes, |content, text| self.folder.is_signed(content, text));
        whole.map_err(|fault| fault.in_file(self.file))
    }

    fn rows(&self) -> Result<Vec<Vec<String>>, Fault> {
        pack::fields(self.folder.form(), line::ANSWER, &self.details()?).map_err(|fault| fault.in_file(self.file))
    }

    fn is_about_damage(&self) -> Result<bool, Fault> {
        pack::was_damaged(self.folder.form(), &self.details()?)
    }

    async fn acknowledged(&self) -> Result<Result<(), Fault>, Error> {
        if let Err(fault) = self.details() {
            return Ok(Err(fault));
        }
        // `MADE`: put, and the hub died before it noted that.
        self.turn("ACKED", &["MADE", "PUT"]).await?;
        let sql =
            "UPDATE verification_query SET state = 'ACKED' WHERE provider = $1 AND file = $2 AND COALESCE(state = 'SENT', FALSE)";
        self.books.store.write(sql, &[self.bank.into(), self.name.stem().into()]).await?;
        Ok(Ok(()))
    }

    /// The bank cannot use a request file: what got lost on the way is put again, anything else ends its new queries.
    async fn refused(&self) -> Result<Result<(), Fault>, Error> {
        let on_the_way = match self.is_about_damage() {
            Ok(damaged) => damaged,
            Err(fault) => return Ok(Err(fault.in_file(self.file))),
        };
        // `MADE` too: the same refusal is read again if the hub died or its store failed while it was looked at. It counts once.
        let sql = "UPDATE verification_file SET state = 'MADE', next_at = $2, \
                   refusals = refusals + CASE state WHEN 'MADE' THEN 0 ELSE 1 END \
                   WHERE name = $1 AND (state = 'MADE' OR (state IN ('PUT', 'ACKED') AND refusals + 1 < $3))";
        let args: [Arg; 3] = [self.name.stem().into(), self.now.into(), MOST_TRIES.into()];
        if on_the_way && self.books.store.write(sql, &args).await? == 1 {
            // Acknowledged or not, they go again under their numbers.
            let sql = "UPDATE verification_query SET state = 'SENT' WHERE provider = $1 AND file = $2 AND COALESCE(state = 'ACKED', FALSE)";
            self.books.store.write(sql, &[self.bank.into(), self.name.stem().into()]).await?;
            return Ok(Ok(()));
        }
        self.turn("REFUSED", &["MADE", "PUT", "ACKED"]).await?;
        // Not those of a file that was answered meanwhile: the refusal is of an earlier half of it.
        // Who refuses a reminder has the query already, as a bank that is called and says 409.
        let sql = "UPDATE verification_query SET state = CASE WHEN attempts > 1 THEN 'ACKED' ELSE 'REFUSED' END, \
                   fault = CASE WHEN attempts > 1 THEN fault ELSE $3 END WHERE provider = $1 AND file = $2 AND state IN ('SENT', 'ACKED') \
                   AND EXISTS (SELECT 1 FROM verification_file f WHERE f.name = $2 AND f.state = 'REFUSED')";
        let args: [Arg; 3] = [self.bank.into(), self.name.stem().into(), FILE_REFUSED.to_string().into()];
        if self.books.store.write(sql, &args).await? > 0 {
            tracing::error!(code = %FILE_REFUSED, file = self.name.stem().as_str(), "a bank refuses a file of queries");
        }
        Ok(Ok(()))
    }

    /// The file of the hub that this one is about goes on.
    async fn turn(&self, state: &str, from: &[&str]) -> Result<(), Error> {
        let from = from.iter().map(|state| format!("'{state}'")).collect::<Vec<_>>().join(", ");
        let sql = format!("UPDATE verification_file SET state = $2 WHERE name = $1 AND state IN ({from})");
        self.books.store.write(&sql, &[self.name.stem().into(), state.into()]).await?;
        Ok(())
    }

    /// Takes the file out of the folder; a failure is mended by the next pass. Says whether it is gone.
    async fn done(&self, ending: &str) -> Result<bool, Error> {
        if ending != "RSP" {
            // The next `.ACK` or `.ERR` of a request file is the same bytes, and means its next copy. Forgotten first:
            // once this one has left the folder, nothing would try it again.
            let sql = "DELETE FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3";
            self.books.store.write(sql, &[self.bank.into(), self.file.into(), self.digest().into()]).await?;
        }
        if let Err(fault) = self.folder.remove(self.file, self.bytes).await {
            tracing::warn!(code = %fault.code, "a file of a bank is removed later");
            if ending == "RSP" {
                self.seen().note_left().await?;
            } else {
                self.seen().note(&[]).await?;
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Puts an `.ERR` with these codes and texts; says whether it lies there.
    async fn tell(&self, errors: &[(String, String)]) -> bool {
        let form = self.folder.form();
        let lines =
            errors.iter().map(|(code, text)| line::write(form, line::ERROR, &["E", code, text])).collect::<Result<Vec<_>, _>>();
        let content = lines.and_then(|lines| pack::pack(form, self.name, &lines, |content| self.folder.sign(content)));
        let told = match content {
            Ok(content) => self.folder.put(&format!("{}.ERR", self.name.stem()), &content).await,
            Err(fault) => Err(fault),
        };
        if let Err(fault) = &told {
            tracing::warn!(code = %fault.code, "a bank is told later what of its file cannot be used");
        }
        told.is_ok()
    }

    /// Tells the bank, the ledger and the log, once for one content.
    async fn complain(&self, ending: &str, fault: &Fault) -> Result<(), Error> {
        let code = fault.code.to_string();
        if !self.tell(&[(code.clone(), told::about(ending, fault))]).await {
            return Ok(());
        }
        let mut tx = self.books.store.begin().await?;
        // While the bank's key was changed answers may have waited in it, or its signature has hidden another fault.
        let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, at) VALUES ($1, $2, $3, $4, $5) \
                   ON CONFLICT (provider, name, digest) DO UPDATE SET fault = excluded.fault, waiting = '' \
                   WHERE verification_file_seen.waiting <> '' OR verification_file_seen.fault NOT IN ('', excluded.fault)";
        let args: [Arg; 5] =
            [self.bank.into(), self.file.into(), self.digest().into(), code.as_str().into(), clock::millis().into()];
        if tx.execute(sql, &args).await? == 1 {
            let body = serde_json::json!({ "provider": self.bank, "code": fault.code });
            self.books.note(&mut tx, vec![entry(Kind::Refused, self.file, body)]).await?;
            tx.commit().await?;
        }
        tracing::error!(code = %fault.code, reason = %fault, "a file of a bank cannot be used");
        Ok(())
    }
}
