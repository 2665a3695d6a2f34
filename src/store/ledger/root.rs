//! The ends of all chains at one moment, signed in one text. The store alone cannot show that a whole chain was taken away, or
//! its tail with all signatures beyond it: a root that is kept elsewhere, and sealed there by somebody's time stamp, can.

use ed25519_dalek::{Signature, Signer, SigningKey, Verifier, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::{
    archive, page,
    verify::{BROKEN, CUT, FORGED},
};
use crate::{Error, Store};
use base::{clock, error::Fault};

/// Where a chain ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub chain: String,
    pub seq: i64,
    pub hash: String,
}

/// The ends of all chains at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// RFC 3339.
    pub at: String,
    pub chains: Vec<End>,
    /// Ed25519 over [`Root::text`], in hex digits.
    pub signature: String,
    /// The public key of that time in hex digits, for whoever checks this root or a file of the archive without the hub. The hub
    /// itself believes its key file alone.
    #[serde(default)]
    pub key: String,
}

impl Root {
    /// The root of now.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn take(store: &Store, key: &SigningKey) -> Result<Self, Error> {
        let rows = store.read("SELECT chain, seq, hash FROM ledger_head WHERE seq > 0 ORDER BY chain", &[]).await?;
        let chains = rows.iter().map(|row| End { chain: row.text(0), seq: row.int(1), hash: row.text(2) }).collect();
        let public = hex::encode(key.verifying_key().as_bytes());
        let mut root = Self { at: clock::rfc3339(clock::now()), chains, signature: String::new(), key: public };
        root.signature = hex::encode(key.sign(root.text().as_bytes()).to_bytes());
        Ok(root)
    }

    /// What the signature covers: a line for each chain.
    pub fn text(&self) -> String {
        let line = |end: &End| format!("{} {} {}\n", end.chain, end.seq, end.hash);
        format!("civilhub ledger root\n{}\n{}", self.at, self.chains.iter().map(line).collect::<String>())
    }

    /// What the store has no more, or has otherwise, than when the root was taken.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn compare(&self, store: &Store, keys: &[VerifyingKey]) -> Result<Vec<Fault>, Error> {
        let bytes = hex::decode(&self.signature).unwrap_or_default();
        let signed = Signature::from_slice(&bytes)
            .is_ok_and(|signature| keys.iter().any(|key| key.verify(self.text().as_bytes(), &signature).is_ok()));
        if !signed {
            let fault = Fault::new(FORGED, format!("the signature of the root of {} does not match", self.at));
            return Ok(vec![fault.hint("the root was changed, or `keys.toml` is not the one of this store")]);
        }
        let mut faults = Vec::new();
        for end in &self.chains {
            let found = match hash_at(store, &end.chain, end.seq).await {
                // The verification of the chain names the part, and must get to tell of the others.
                Err(Error::Unfit(_)) => continue,
                found => found?,
            };
            let fault = match found {
                Some(hash) if hash == end.hash => continue,
                Some(_) => Fault::new(BROKEN, format!("the row is not the one that stood here at {}", self.at)),
                None => Fault::new(CUT, format!("the chain had this row at {} and has it no more", self.at)),
            };
            let hint = "compare with a backup of that time; keep the store as evidence";
            faults.push(fault.in_file(&end.chain).at_row(end.seq.unsigned_abs()).hint(hint));
        }
        Ok(faults)
    }
}

/// The hash of a row, in the store or in the archive.
async fn hash_at(store: &Store, chain: &str, seq: i64) -> Result<Option<String>, Error> {
    if let Some(line) = page::behind(store, chain, seq - 1, 1).await?.into_iter().find(|line| line.seq == seq) {
        return Ok(Some(line.hash));
    }
    let parts = archive::parts(store).await?;
    let Some(part) = parts.iter().find(|part| part.chain == chain && (part.first..=part.last).contains(&seq)) else {
        return Ok(None);
    };
    Ok(part.lines(store).await?.into_iter().find(|line| line.seq == seq).map(|line| line.hash))
}
