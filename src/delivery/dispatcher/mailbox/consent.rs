//! Consent checks for verification queries waiting in a mailbox. Such a query has not been disclosed yet. It is shown only
//! while its authorisation is valid, its request is open, and an agreement covers the requesting division.

use serde_json::{Value, json};

use super::{MailboxEntry, Mailboxes};
use db::{Arg, Error, Store};
use model::{agreements::Agreements, clock};

/// The event type of verification queries.
const QUERY: &str = "asset-query.event";
/// Number of mailbox entries decrypted at once.
const PAGE: u32 = 1000;

impl Mailboxes {
    /// Fills in the delivery id of a provider's waiting queries, which the released version did not record. Without it, a
    /// withheld query is not cancelled, so its report waits for the deadline and blames the provider.
    pub async fn fill_query_delivery_ids(&self, provider: &str, partner: &str) -> Result<(), Error> {
        // `|| ''` prevents the use of the index on `file`, which contains every query ever sent without a file.
        let unnamed = "SELECT 1 FROM verification_query WHERE state = 'ACKED' AND provider = $1 AND (file || '') = '' \
                       AND delivery_id = '' LIMIT 1";
        let name = "UPDATE verification_query SET delivery_id = m.delivery_id \
                    FROM (SELECT value ->> 0 AS number, CAST(value ->> 1 AS BIGINT) AS place FROM {rows}) AS r, mailbox m \
                    WHERE query_no = r.number AND m.partner = $2 AND m.cursor = r.place AND verification_query.delivery_id = ''";
        let (mut after, mut more) = (0, !self.store.read(unnamed, &[provider.into()]).await?.is_empty());
        while more {
            let page = self.read(partner, after, PAGE).await?;
            let Some(last) = page.entries.last() else { break };
            (after, more) = (last.cursor, page.more);
            let rows: Value =
                page.entries.iter().filter_map(|one| query_no(&one.body).map(|no| json!([no, one.cursor]))).collect();
            self.store.write(name, &[rows.to_string().into(), partner.into()]).await?;
        }
        Ok(())
    }
}

impl MailboxEntry {
    /// Returns whether this is a query from a division that none of the partner's agreements covers today. The event cannot
    /// show this, because banks see only the province.
    pub fn is_outside_agreements(&self, agreements: &Agreements, partner: &str) -> bool {
        self.division.as_deref().is_some_and(|division| agreements.excludes_queries(partner, division, clock::today()))
    }
}

/// Sets the division of each query entry, and flags those whose authorisation is revoked or expired, or whose request is
/// closed.
pub(super) async fn annotate_queries(store: &Store, entries: &mut [MailboxEntry]) -> Result<(), Error> {
    let numbers: Vec<Option<String>> = entries.iter().map(|entry| query_no(&entry.body)).collect();
    if numbers.iter().all(Option::is_none) {
        return Ok(());
    }
    let sql = "SELECT q.query_no, a.revoked_at, a.valid_to, v.division, v.state FROM verification_query q \
               JOIN verification v ON v.request_no = q.request_no JOIN authorisation a ON a.no = v.authorisation \
               WHERE q.query_no IN (SELECT value ->> 0 FROM {rows})";
    let batch = Arg::rows(numbers.iter().flatten().map(String::as_str));
    let rows = store.read(sql, &[batch]).await?;
    let today = clock::iso_date(clock::today());
    for (entry, number) in entries.iter_mut().zip(&numbers) {
        let Some(row) = rows.iter().find(|row| number.as_deref() == Some(row.str(0))) else { continue };
        entry.unauthorised = row.int(1) != 0 || row.str(2) < today.as_str() || row.str(4) == "CLOSED";
        entry.division = Some(row.text(3));
    }
    Ok(())
}

fn query_no(body: &str) -> Option<String> {
    // Avoid parsing the JSON of ordinary records, which are the majority.
    if !body.contains(QUERY) {
        return None;
    }
    let event: Value = serde_json::from_str(body).ok()?;
    event["subject"].as_str().filter(|_| event["type"] == QUERY).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use model::agreements::{example, keys::AgreementKeys};
    use settings::keys::Keys;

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

    /// Without it, a report would wait after an upgrade for a withheld query that the bank cannot see.
    #[tokio::test]
    async fn fills_in_the_delivery_id_of_a_query_from_the_released_version() {
        let dir = tempfile::tempdir().unwrap();
        let mailboxes = Mailboxes::new(Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for sql in [
            "INSERT INTO mailbox_head (partner, cursor, acknowledged) VALUES ('bank', 1, 0)",
            "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
             next_at, attempts, sent_at, answered_at) VALUES ('Q', 'HD1', 0, 'ICBC', 'ACKED', '', '', '', 0, 0, 1, 0, 0)",
        ] {
            mailboxes.store.write(sql, &[]).await.unwrap();
        }
        let body = mailboxes.keys.seal(json!({ "type": QUERY, "subject": "Q" }).to_string().as_bytes());
        let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('bank', 1, 'D', 9, $1, 0)";
        mailboxes.store.write(sql, &[body.into()]).await.unwrap();
        mailboxes.fill_query_delivery_ids("ICBC", "bank").await.unwrap();
        assert_eq!(mailboxes.store.read("SELECT delivery_id FROM verification_query", &[]).await.unwrap()[0].text(0), "D");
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
