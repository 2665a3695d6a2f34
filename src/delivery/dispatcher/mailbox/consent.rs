//! Consent checks for verification queries waiting in a mailbox. Such a query has not been disclosed yet. It is shown only
//! while its authorisation is valid, its request is open, and an agreement covers the requesting division.

use serde_json::Value;

use super::MailboxEntry;
use crate::repository;
use db::{Error, Store};
use model::{agreements::Agreements, clock};

/// The event type of verification queries.
const QUERY: &str = "asset-query.event";

impl MailboxEntry {
    /// Returns the query number if this entry is an asset verification query, which asks a bank or other provider about a
    /// person's assets. Returns `None` for other entries.
    pub fn query_no(&self) -> Option<String> {
        // Avoid parsing the JSON of ordinary records, which are the majority.
        if !self.body.contains(QUERY) {
            return None;
        }
        let event: Value = serde_json::from_str(&self.body).ok()?;
        event["subject"].as_str().filter(|_| event["type"] == QUERY).map(str::to_owned)
    }

    /// Returns whether this entry is an asset verification query from an administrative division that none of the partner's
    /// agreements covers today. The event cannot show this, because banks see only the province.
    pub fn is_outside_agreements(&self, agreements: &Agreements, partner: &str) -> bool {
        self.division.as_deref().is_some_and(|division| agreements.excludes_queries(partner, division, clock::today()))
    }
}

/// For each mailbox entry that is an asset verification query, sets the requesting `division`. Also sets `unauthorised` if the
/// household's authorisation is revoked or expired, or the verification request is closed.
pub(super) async fn annotate_queries(store: &Store, entries: &mut [MailboxEntry]) -> Result<(), Error> {
    let numbers: Vec<Option<String>> = entries.iter().map(MailboxEntry::query_no).collect();
    if numbers.iter().all(Option::is_none) {
        return Ok(());
    }
    let batch: Vec<&str> = numbers.iter().flatten().map(String::as_str).collect();
    let consents = repository::mailbox::query_consents(store, &batch).await?;
    let today = clock::iso_date(clock::today());
    for (entry, number) in entries.iter_mut().zip(&numbers) {
        let Some(consent) = consents.iter().find(|consent| number.as_ref() == Some(&consent.query_no)) else { continue };
        entry.unauthorised = consent.is_revoked || consent.valid_to < today || consent.is_closed;
        entry.division = Some(consent.division.clone());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::agreements::{example, keys::AgreementKeys};
    use serde_json::json;

    use super::*;

    /// Otherwise the bank could fetch personal data that closing the request has already destroyed.
    #[tokio::test]
    async fn query_of_a_closed_request_is_withheld() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for sql in [
            "INSERT INTO authorisation (no, division, signed_at, valid_to, scope, image_sha256, members, revoked_at, reason, at) \
             VALUES ('SQ1', '', '', '2999-12-31', '', '', '', 0, '', 0)",
            "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, \
             declared, state, version, at) VALUES ('HD1', 'SQ1', '', '', '', '', '', '', '', '', 'OPEN', 1, 0)",
            "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
             next_at, attempts, sent_at, answered_at) VALUES ('Q', 'HD1', 0, 'ICBC', 'EXPIRED', '', '', '', 0, 0, 1, 0, 0)",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        for (state, expected) in [("REPORTED", false), ("CLOSED", true)] {
            store.write("UPDATE verification SET state = $1", &[state.into()]).await.unwrap();
            let body = json!({ "type": QUERY, "subject": "Q" }).to_string();
            let mut entries = [MailboxEntry { cursor: 1, body, unauthorised: false, division: None }];
            annotate_queries(&store, &mut entries).await.unwrap();
            assert_eq!(entries[0].unauthorised, expected, "{state}");
        }
    }

    /// A bank whose agreement is narrowed to one city must not fetch queries from the others.
    #[test]
    fn query_from_a_division_outside_the_agreement_is_withheld() {
        let dir = tempfile::tempdir().unwrap();
        let file = example::renewed(include_str!("../../../../config/partners/bank-icbc.toml"));
        std::fs::write(dir.path().join("bank-icbc.toml"), file.replace(r#"["22"]"#, r#"["2202"]"#)).unwrap();
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
        for (division, expected) in [(Some("220102000000"), true), (Some("220202000000"), false), (None, false)] {
            let entry =
                MailboxEntry { cursor: 1, body: String::new(), unauthorised: false, division: division.map(str::to_owned) };
            assert_eq!(entry.is_outside_agreements(&agreements, "bank-icbc"), expected, "{division:?}");
        }
    }
}
