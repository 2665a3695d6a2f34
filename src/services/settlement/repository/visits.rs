//! Institutions' credentials (`aid_site`), and their visits (`aid_visit`), pre-settlements (`presettlement`) and expense lines
//! (`aid_lines`).

use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// Marks the visit of a new settlement as settled. It takes the parameters of the settlement's `INSERT`.
pub(super) const VISIT: &str = "UPDATE aid_visit SET state = 'SETTLED' WHERE institution = $4 AND visit_no = $5";

const FIND_VISIT: &str = "SELECT visit_no, category, service, division, admit_date, state, body, person FROM aid_visit WHERE institution = $1 AND visit_no = $2";

/// The columns of a [`StoredConnection`].
const COLUMNS: &str = "institution, partner, networks, added_at, ended_at, secret, old_secret, old_until";

/// An institution's stored credentials. Both secrets are encrypted.
pub(crate) struct StoredConnection {
    pub institution: String,
    pub partner: String,
    pub networks: Vec<String>,
    pub added_at: i64,
    pub ended_at: i64,
    pub secret: String,
    pub old_secret: String,
    /// When `old_secret` expires.
    pub old_until: i64,
}

/// The credentials with which an institution is connected.
pub(crate) struct NewConnection<'a> {
    pub institution: &'a str,
    pub partner: &'a str,
    pub networks: &'a [String],
    /// The encrypted secret.
    pub secret: String,
    pub at: i64,
    /// When the previous secret expires, if the institution is connected already.
    pub old_until: i64,
}

fn connection(row: &Row) -> StoredConnection {
    StoredConnection {
        institution: row.text(0),
        partner: row.text(1),
        networks: row.str(2).split_whitespace().map(str::to_owned).collect(),
        added_at: row.int(3),
        ended_at: row.int(4),
        secret: row.text(5),
        old_secret: row.text(6),
        old_until: row.int(7),
    }
}

/// Stores the settlement API credentials of a hospital or pharmacy. If it is already connected, its previous secret stays valid
/// until `old_until`.
pub(crate) async fn connect(tx: &mut Tx, new: NewConnection<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO aid_site (institution, partner, networks, secret, old_secret, old_until, added_at, ended_at) \
               VALUES ($1, $2, $3, $4, '', 0, $5, 0) ON CONFLICT (institution) DO UPDATE SET partner = excluded.partner, \
               networks = excluded.networks, old_secret = aid_site.secret, old_until = CASE aid_site.ended_at WHEN 0 THEN CAST($6 AS BIGINT) ELSE 0 END, \
               secret = excluded.secret, ended_at = 0";
    let args = [
        new.institution.into(),
        new.partner.into(),
        new.networks.join(" ").into(),
        new.secret.into(),
        new.at.into(),
        new.old_until.into(),
    ];
    tx.execute(sql, &args).await?;
    Ok(())
}

/// Loads the settlement API credentials of a hospital or pharmacy, or `None` if it is unknown or disconnected.
pub(crate) async fn active_connection(store: &Store, institution: &str) -> Result<Option<StoredConnection>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM aid_site WHERE institution = $1 AND ended_at = 0");
    Ok(store.read(&sql, &[institution.into()]).await?.first().map(connection))
}

/// Lists the settlement API credentials of all hospitals and pharmacies, including disconnected ones.
pub(crate) async fn connections(store: &Store) -> Result<Vec<StoredConnection>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM aid_site ORDER BY institution");
    Ok(store.read(&sql, &[]).await?.iter().map(connection).collect())
}

/// Ends a hospital's or pharmacy's access to the settlement API. Returns the slug of the partner whose agreement covered it, or
/// `None` if it was not connected.
pub(crate) async fn disconnect(tx: &mut Tx, institution: &str) -> Result<Option<String>, Error> {
    let sql = "UPDATE aid_site SET ended_at = $2 WHERE institution = $1 AND ended_at = 0 RETURNING partner";
    Ok(tx.read(sql, &[institution.into(), clock::millis().into()]).await?.first().map(|row| row.text(0)))
}

/// Returns the slug of the partner whose agreement covers a currently or formerly connected hospital or pharmacy, or `None` if
/// it was never connected.
pub(crate) async fn partner_of(store: &Store, institution: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT partner FROM aid_site WHERE institution = $1";
    Ok(store.read(sql, &[institution.into()]).await?.first().map(|row| row.text(0)))
}

/// Identifies a visit.
#[derive(Clone, Copy)]
pub(crate) struct VisitKey<'a> {
    pub institution: &'a str,
    pub visit_no: &'a str,
}

impl VisitKey<'_> {
    pub(super) fn args(self) -> [Arg; 2] {
        [self.institution.into(), self.visit_no.into()]
    }
}

/// A stored visit, without its institution.
pub(crate) struct StoredVisit {
    pub visit_no: String,
    pub person: String,
    pub category: String,
    pub service: String,
    pub division: String,
    pub admit_date: String,
    pub state: String,
    /// The encrypted ID number, person key and details.
    pub body: String,
}

fn stored_visit(row: &Row) -> StoredVisit {
    StoredVisit {
        visit_no: row.text(0),
        category: row.text(1),
        service: row.text(2),
        division: row.text(3),
        admit_date: row.text(4),
        state: row.text(5),
        body: row.text(6),
        person: row.text(7),
    }
}

/// Loads a patient's registered visit to a hospital or pharmacy, in any state.
pub(crate) async fn find(store: &Store, visit: VisitKey<'_>) -> Result<Option<StoredVisit>, Error> {
    Ok(store.read(FIND_VISIT, &visit.args()).await?.first().map(stored_visit))
}

/// Loads a patient's registered visit to a hospital or pharmacy, in any state, inside a transaction.
pub(crate) async fn find_in(tx: &mut Tx, visit: VisitKey<'_>) -> Result<Option<StoredVisit>, Error> {
    Ok(tx.read(FIND_VISIT, &visit.args()).await?.first().map(stored_visit))
}

/// Inserts a patient's visit to a hospital or pharmacy. Returns false, without a change, if the visit number is taken or the
/// patient already has an open hospital stay at this institution.
pub(crate) async fn insert(tx: &mut Tx, institution: &str, visit: StoredVisit) -> Result<bool, Error> {
    let sql = "INSERT INTO aid_visit (institution, visit_no, person, category, service, division, admit_date, state, body, at) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) ON CONFLICT DO NOTHING";
    let args = [
        institution.into(),
        visit.visit_no.into(),
        visit.person.into(),
        visit.category.into(),
        visit.service.into(),
        visit.division.into(),
        visit.admit_date.into(),
        visit.state.into(),
        visit.body.into(),
        clock::millis().into(),
    ];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Deletes a visit in any state.
pub(crate) async fn delete(tx: &mut Tx, visit: VisitKey<'_>) -> Result<(), Error> {
    tx.execute("DELETE FROM aid_visit WHERE institution = $1 AND visit_no = $2", &visit.args()).await?;
    Ok(())
}

/// Deletes a visit if it is cancelled.
pub(crate) async fn delete_if_cancelled(tx: &mut Tx, visit: VisitKey<'_>) -> Result<(), Error> {
    let sql = "DELETE FROM aid_visit WHERE institution = $1 AND visit_no = $2 AND state = 'CANCELLED'";
    tx.execute(sql, &visit.args()).await?;
    Ok(())
}

/// Cancels a visit and deletes its pre-settlement, unless the visit is settled.
pub(crate) async fn cancel(tx: &mut Tx, visit: VisitKey<'_>) -> Result<(), Error> {
    let args = visit.args();
    let sql = "UPDATE aid_visit SET state = 'CANCELLED' WHERE institution = $1 AND visit_no = $2 AND state IN ('REGISTERED', 'REVERSED')";
    tx.execute(sql, &args).await?;
    let sql = "DELETE FROM presettlement WHERE institution = $1 AND visit_no = $2 AND EXISTS (SELECT 1 FROM aid_visit v \
               WHERE v.institution = $1 AND v.visit_no = $2 AND v.state = 'CANCELLED')";
    tx.execute(sql, &args).await?;
    Ok(())
}

/// Locks a patient's visit so that it cannot be cancelled until the transaction ends. Returns `false`, without locking, if the
/// visit is missing or cancelled, or if its stored `person` (ID number hash), `service` or `admit_date` differs from the
/// argument.
pub(crate) async fn lock(tx: &mut Tx, visit: VisitKey<'_>, person: &str, service: &str, admit_date: &str) -> Result<bool, Error> {
    let sql = "UPDATE aid_visit SET state = state WHERE institution = $1 AND visit_no = $2 AND state <> 'CANCELLED' \
               AND person = $3 AND service = $4 AND admit_date = $5";
    let [institution, visit_no] = visit.args();
    Ok(tx.execute(sql, &[institution, visit_no, person.into(), service.into(), admit_date.into()]).await? == 1)
}

/// Marks a visit as settled.
pub(super) async fn mark_settled(tx: &mut Tx, visit: VisitKey<'_>) -> Result<(), Error> {
    tx.execute(&VISIT.replace("$4", "$1").replace("$5", "$2"), &visit.args()).await?;
    Ok(())
}

/// Deletes the pre-settlement of a settlement's visit, and marks the visit as reversed.
pub(crate) async fn mark_reversed(tx: &mut Tx, settle_no: &str) -> Result<(), Error> {
    let sql = "DELETE FROM presettlement \
               WHERE (institution, visit_no) IN (SELECT institution, visit_no FROM settlement WHERE settle_no = $1)";
    tx.execute(sql, &[settle_no.into()]).await?;
    let sql = "UPDATE aid_visit SET state = 'REVERSED' \
               WHERE (institution, visit_no) IN (SELECT institution, visit_no FROM settlement WHERE settle_no = $1)";
    tx.execute(sql, &[settle_no.into()]).await?;
    Ok(())
}

/// Stores or replaces a visit's pre-settlement: the hash of the bill and the computed `aid` in fen, which the final settlement
/// must match.
pub(crate) async fn save_presettlement(store: &Store, visit: VisitKey<'_>, request_hash: String, aid: i64) -> Result<(), Error> {
    let sql = "INSERT INTO presettlement (institution, visit_no, request_hash, aid, at) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (institution, visit_no) DO UPDATE SET request_hash = excluded.request_hash, aid = excluded.aid, at = excluded.at";
    let [institution, visit_no] = visit.args();
    store.write(sql, &[institution, visit_no, request_hash.into(), aid.into(), clock::millis().into()]).await?;
    Ok(())
}

/// An uploaded chunk of a settlement's expense lines.
pub(crate) struct ExpenseChunk<'a> {
    pub settle_no: &'a str,
    /// The number of the chunk's first line.
    pub first: i64,
    pub lines: i64,
    pub amount: i64,
    /// The encrypted lines.
    pub body: String,
    pub is_final: bool,
}

/// The number and sum of a settlement's stored expense lines.
#[derive(Default)]
pub(crate) struct ExpenseTotals {
    pub lines: i64,
    pub amount: i64,
}

/// Stores an uploaded chunk of a settlement's itemized expense lines. Deletes stored chunks that overlap it, or that follow it
/// if it is final. Returns the number and sum of the settlement's stored lines.
pub(crate) async fn save_expense_chunk(tx: &mut Tx, chunk: ExpenseChunk<'_>) -> Result<ExpenseTotals, Error> {
    let sql = "INSERT INTO aid_lines (settle_no, first, lines, amount, body, at) VALUES ($1, $2, $3, $4, $5, $6) \
               ON CONFLICT (settle_no, first) DO UPDATE SET lines = excluded.lines, amount = excluded.amount, body = excluded.body, at = excluded.at";
    let args = [
        chunk.settle_no.into(),
        chunk.first.into(),
        chunk.lines.into(),
        chunk.amount.into(),
        chunk.body.into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await?;
    // An earlier attempt may have used different chunk boundaries.
    let overlapped = "DELETE FROM aid_lines WHERE settle_no = $1 AND first <> $2 AND first < $2 + $3 AND first + lines > $2";
    tx.execute(overlapped, &args[..3]).await?;
    if chunk.is_final {
        // Chunks after the final chunk are left over from an earlier attempt.
        tx.execute("DELETE FROM aid_lines WHERE settle_no = $1 AND first > $2", &args[..2]).await?;
    }
    let sql = "SELECT CAST(COALESCE(SUM(lines), 0) AS BIGINT), CAST(COALESCE(SUM(amount), 0) AS BIGINT) FROM aid_lines WHERE settle_no = $1";
    let rows = tx.read(sql, &args[..1]).await?;
    Ok(rows.first().map(|row| ExpenseTotals { lines: row.int(0), amount: row.int(1) }).unwrap_or_default())
}
