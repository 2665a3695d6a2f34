//! The URL parameter that unmasks one page for one session for a few minutes. It holds the user's reason, encrypted.
//!
//! An unmasked page is thus an ordinary GET, to which the browser can go back. Each view is written to the audit log.

use crypto::cipher::Cipher;
use model::clock;
use settings::keys::Keys;

const PARAMETER: &str = "unmasked=";
const LIFE_MILLIS: i64 = 10 * 60 * 1000;

fn context(session: &str, page: &str) -> Vec<u8> {
    format!("unmask {session} {page}").into_bytes()
}

/// Returns the URL that shows `page` unmasked to this session.
pub(super) fn url(keys: &Keys, session: &str, page: &str, reason: &str) -> String {
    let text = format!("{} {reason}", clock::millis() + LIFE_MILLIS);
    let grant = Cipher::new(&keys.encryption).seal(&context(session, page), text.as_bytes()).unwrap_or_default();
    format!("{page}{}{PARAMETER}{}", if page.contains('?') { '&' } else { '?' }, hex::encode(grant))
}

/// Splits a URL into the masked page and its grant, which is empty if there is none.
pub(super) fn split(url: &str) -> (&str, &str) {
    let parts = url.rsplit_once(PARAMETER).and_then(|(page, grant)| Some((page.strip_suffix(['?', '&'])?, grant)));
    parts.unwrap_or((url, ""))
}

/// Returns the reason in a URL's grant, if the grant is for this session and page and has not expired.
pub(super) fn reason(keys: &Keys, session: &str, url: &str) -> Option<String> {
    let (page, grant) = split(url);
    let grant = String::from_utf8(hex::decode(grant).ok()?).ok().filter(|grant| !grant.is_empty())?;
    let text = String::from_utf8(Cipher::new(&keys.encryption).open(&context(session, page), &grant)?).ok()?;
    let (expires, reason) = text.split_once(' ')?;
    (expires.parse::<i64>().ok()? > clock::millis()).then(|| reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_unmasks_one_page_for_one_session() {
        let keys = Keys::dry_run();
        let granted = url(&keys, "mine", "/console/citizens?key=1", "来信 核实");
        assert_eq!(reason(&keys, "mine", &granted).as_deref(), Some("来信 核实"));
        assert_eq!(reason(&keys, "other", &granted), None);
        assert_eq!(reason(&keys, "mine", &granted.replace("key=1", "key=2")), None);
        assert_eq!(reason(&keys, "mine", "/console/citizens?key=1"), None);
    }
}
