//! Finds delivery files that a partner rejected or did not acknowledge. Reconciliation counts them as delivered once they are
//! in the folder.

use super::{Category::Partners, Check, Finding, history::query_database};
use db::{Error, Store};
use errors::Code;
use model::clock;
use settings::Config;
use targets::repository::{OpenFiles, open_files_by_partner};

/// Error code: a partner has not acknowledged delivery files.
pub const UNANSWERED: Code = Code::new(6916);

/// Milliseconds to wait for an acknowledgement. This spans a weekend and still leaves days in which the file can be resent.
const ACK_TIMEOUT_MS: i64 = 3 * clock::DAY_MS;
/// How long a file is reported, in milliseconds. A file whose problem was solved another way is never acknowledged.
const REPORT_FOR_MS: i64 = 30 * clock::DAY_MS;

pub(super) fn check(config: &Config) -> Check {
    let url = config.store_url();
    Check::with_database(Partners, "delivery files", async move { query_database(&url, open).await })
}

async fn open(store: Store) -> Result<Vec<Finding>, Error> {
    let now = clock::millis();
    let rows = open_files_by_partner(&store, now - REPORT_FOR_MS, now, now - ACK_TIMEOUT_MS).await?;
    let findings = rows.iter().map(|OpenFiles { partner, files, first, rejected }| {
        let message =
            format!("partner `{partner}` has not acknowledged {files} files, {rejected} of them rejected, starting with {first}");
        Finding::warn(
            Partners,
            UNANSWERED,
            message,
            "ask the partner to reply with an .ACK file, or to request a resend with an .ERR file that contains CH-6801",
        )
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use db::Arg;

    use super::*;

    #[tokio::test]
    async fn reports_rejected_and_unacknowledged_files() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO partner_file (name, partner, day, seq, state, deliveries, tries, body, at) \
                   VALUES ($1, $2, '', 1, $3, 1, 1, '', $4)";
        for (name, partner, state, days) in [
            ("a1", "a", "REFUSED", 31),
            ("a2", "a", "ACKED", 9),
            ("a3", "a", "PUT", 5),
            ("a4", "a", "MADE", 4),
            ("a5", "a", "PUT", 2),
            ("a6", "a", "REFUSED", 0),
            ("b1", "never answers", "PUT", 5),
        ] {
            let args: [Arg; 4] = [name.into(), partner.into(), state.into(), (clock::millis() - days * clock::DAY_MS).into()];
            store.write(sql, &args).await.unwrap();
        }
        let messages: Vec<String> = open(store).await.unwrap().into_iter().map(|finding| finding.message).collect();
        assert_eq!(messages, ["partner `a` has not acknowledged 3 files, 1 of them rejected, starting with a3"]);
    }
}
