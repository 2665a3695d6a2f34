//! What is kept for partners and senders for some days, whatever `[retention]` says.
//!
//! It goes in steps. The copies of a first load are millions and all of one day: in one statement they would never get through its
//! time limit, and SQLite would take no record meanwhile.

use tokio_util::sync::CancellationToken;

use base::clock;
use pipeline::deliver::mailbox;
use store::{Arg, Error, Store};

/// So long a repeat of a delivery is recognised by its id; and so long at most a copy waits for a partner that may still need it.
const REPEATS: i64 = 30 * clock::DAY_MS;
/// A stored answer of the partner API is good so long.
const ANSWERS: i64 = 2 * clock::DAY_MS;
/// What was delivered can be sent again so long, in milliseconds.
pub const COPIES: i64 = 7 * clock::DAY_MS;
/// Rows that go in one transaction, and those of the same millisecond.
const STEP: u64 = 2_000;

/// Forgets what is over at a time. What fails keeps nothing else.
pub async fn forget(store: &Store, now: i64, cancel: &CancellationToken) {
    let mut done = Vec::new();
    for (table, time, before) in [
        // By the clock that judges signatures.
        ("api_nonce", "expires_at", clock::machine().unix_timestamp() * 1000),
        ("api_answer", "at", now - ANSWERS),
        // Older deliveries that are pushed again the fence recognises by their content.
        ("push_seen", "at", now - REPEATS),
    ] {
        done.push(in_steps(store, &oldest(table, time, ""), &[before.into()], cancel).await);
    }
    // They keep a delivery in its one file, however long that waits to be put.
    let put = "NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.name = partner_file_item.name \
               AND (f.state = 'MADE' OR f.at >= $1)) AND";
    done.push(in_steps(store, &oldest("partner_file_item", "at", put), &[(now - REPEATS).into()], cancel).await);
    // An open one is ended by who sends it. One that failed may have waited for a month, and its partner is still to read that.
    for (only, kept) in [("state = 'sent' AND", COPIES), ("state IN ('lost', 'refused') AND", 2 * REPEATS)] {
        done.push(in_steps(store, &oldest("partner_resend", "at", only), &[(now - kept).into()], cancel).await);
    }
    // The last one says that its partner has ever fetched anything.
    let fetched =
        "state = 'ACKED' AND name NOT IN (SELECT MAX(name) FROM partner_file WHERE state = 'ACKED' GROUP BY partner) AND";
    done.push(in_steps(store, &oldest("partner_file", "at", fetched), &[(now - REPEATS).into()], cancel).await);
    // Of one that was given up only rows for the ledger are left, and its partner may speak of it at any time.
    // One that is not answered yet may be wanted again: its `.ERR` may lie in a folder that is away. Not so with a partner
    // that never answers: all its files would stay.
    let files = "UPDATE partner_file SET body = '' WHERE at < $1 AND body <> '' AND state NOT IN ('MADE', 'VOID') \
                 AND (state <> 'PUT' OR at < $2 \
                 OR NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.partner = partner_file.partner AND f.state = 'ACKED'))";
    done.push(store.write(files, &[(now - COPIES).into(), (now - REPEATS).into()]).await.map(drop));
    done.push(copies(store, now, cancel).await);
    done.push(acknowledged(store, now - REPEATS, cancel).await);
    if let Some(error) = done.into_iter().find_map(Result::err) {
        tracing::warn!(%error, "what was kept for partners for some days is forgotten a minute later");
    }
}

/// Removes one step of the rows before `$1`, among those that `only` leaves. Of a bound that it does not know yet PostgreSQL expects a
/// third of the table and reads all of it; of a range it expects few rows and takes the index.
fn oldest(table: &str, time: &str, only: &str) -> String {
    let last = format!("SELECT {time} FROM {table} WHERE {only} {time} < $1 ORDER BY {time} LIMIT 1 OFFSET {STEP}");
    format!("DELETE FROM {table} WHERE {only} {time} BETWEEN 0 AND COALESCE(({last}), $1 - 1)")
}

async fn in_steps(store: &Store, sql: &str, args: &[Arg], cancel: &CancellationToken) -> Result<(), Error> {
    while !cancel.is_cancelled() && store.write(sql, args).await? > STEP {}
    Ok(())
}

/// Partner by partner, as their index has them; also of those that have left.
async fn copies(store: &Store, now: i64, cancel: &CancellationToken) -> Result<(), Error> {
    // With one that is asked for again stays its batch, which has one time: its bytes may lie in the row of another.
    let asked = "SELECT DISTINCT s.at FROM partner_resend r JOIN partner_sent s ON s.delivery_id = r.delivery_id \
                 WHERE r.state = 'open' AND r.partner = $2";
    let only = format!("partner = $2 AND (at < $3 OR at NOT IN ({asked})) AND");
    let (sql, mut partner) = (oldest("partner_sent", "at", &only), String::new());
    loop {
        let next = "SELECT partner FROM partner_sent WHERE partner > $1 ORDER BY partner LIMIT 1";
        let Some(row) = store.read(next, &[partner.into()]).await?.pop() else { return Ok(()) };
        partner = row.text(0);
        let args = [(now - COPIES).into(), partner.as_str().into(), (now - REPEATS).into()];
        in_steps(store, &sql, &args, cancel).await?;
    }
}

async fn acknowledged(store: &Store, before: i64, cancel: &CancellationToken) -> Result<(), Error> {
    while !cancel.is_cancelled() && mailbox::prune(store, before).await? > 0 {}
    Ok(())
}
