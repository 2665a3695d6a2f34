//! Rejects partner files that look restricted but are not, and mailbox tokens that two partners share. A hub that ran with them
//! would disclose records or accept answers against the intention of their author.

use std::collections::BTreeSet;

use secrecy::ExposeSecret;

use super::{
    agreement::DisclosureMode,
    partner::{Partner, Transport},
};
use crypto::sha::sha256;
use errors::{Code, Fault};

/// A setting that should protect records has no effect because of another setting.
const NOT_PROTECTED: Code = Code::new(5118);
/// Two partners have the same mailbox token.
const SHARED_TOKEN: Code = Code::new(5119);

/// Returns an error for each access restriction in a partner file that has no effect: `authorisation` on pushed records,
/// `codes` that nothing filters by, or a `[query]` `public_key` with an API URL instead of a folder.
pub(super) fn errors(partner: &Partner) -> Vec<Fault> {
    let mut found = Vec::new();
    let mut reject = |key: &str, message: &str, remedy: &str| {
        let fault = Fault::new(NOT_PROTECTED, message).in_file(format!("{}.toml", partner.slug));
        found.push(fault.at_column(key).hint(format!("{remedy}, or remove `{key}`")));
    };
    for agreement in partner.agreements.iter().filter(|one| one.authorisation && one.when == DisclosureMode::Recorded) {
        let message =
            format!("agreement `{}` would deliver records whether or not the person signed an authorisation", agreement.id);
        reject("authorisation", &message, "set `when` to `requested`, which ends its deliveries");
    }
    let is_unfiltered = !partner.agreements.is_empty() && partner.agreements.iter().all(|agreement| agreement.own.is_none());
    if !partner.codes.is_empty() && partner.may.is_empty() && is_unfiltered {
        let message = "no agreement filters records by `codes`, so the partner would also receive the records of others";
        reject("codes", message, "set `own` in its agreements to the field that contains the code");
    }
    let is_api = |url: &str| !url.is_empty() && !url.starts_with("file:") && !url.starts_with("sftp:");
    if partner.query.as_ref().is_some_and(|query| query.public_key.is_some() && is_api(&query.url)) {
        let message = "`public_key` of `[query]` applies only to files, so API responses would be accepted without a signature";
        reject("public_key", message, "set `url` to a folder");
    }
    found
}

/// Returns the SHA-256 hashes of a partner's mailbox tokens, since a partner file may give a token in hashed form.
pub(super) fn token_hashes(partner: &Partner) -> BTreeSet<String> {
    let Transport::Mailbox(mailbox) = &partner.transport else { return BTreeSet::new() };
    let hash = |token: &str| match token.strip_prefix("sha256:") {
        Some(hash) => hash.to_ascii_lowercase(),
        None => hex::encode(sha256(token.as_bytes())),
    };
    mailbox.tokens.iter().map(|token| hash(token.expose_secret())).collect()
}

/// Returns whether two different partners have a mailbox token in common.
pub(super) fn share_token(one: &Partner, other: &Partner) -> bool {
    one.slug != other.slug && !token_hashes(one).is_disjoint(&token_hashes(other))
}

/// Builds the error for the file of `slug`, whose token `other` has too. It never quotes the token.
pub(super) fn shared_token_error(slug: &str, other: &str) -> Fault {
    Fault::new(SHARED_TOKEN, format!("`{slug}` has the same mailbox token as `{other}`, so each could read the other's mailbox"))
        .in_file(format!("{slug}.toml"))
        .at_column("token")
        .hint("give each partner a new token of its own")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;
    use crate::agreements::{Agreements, ValidationContext, keys::AgreementKeys, last_known_good::LastKnownGood};

    fn text(slug: &str, top: &str, token: char, terms: &str) -> String {
        format!(
            "slug = '{slug}'\nname = 'P'\n{top}\n[transport]\nkind = 'mailbox'\ntoken = 'sha256:{}'\n[[agreement]]\nid = 'a'\n\
             dataset = 'person'\npurpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-01-01'\nvalid_to = '2017-12-31'\n\
             divisions = ['22']\n{terms}\n[agreement.fields]\nname = 'plain'\n",
            token.to_string().repeat(64)
        )
    }

    /// Starts with these `files` and saved `copies`. Returns the loaded slugs and the error codes, or the code that stops the hub.
    fn start(files: &[(&str, &str)], copies: &[(&str, &str)]) -> Result<(String, Vec<Code>), Code> {
        let dir = TempDir::new().unwrap();
        let saved = LastKnownGood::in_data(dir.path());
        for (folder, texts) in [(dir.path().join("partners"), files), (saved.folder().to_owned(), copies)] {
            fs::create_dir(&folder).unwrap();
            for (slug, text) in texts {
                fs::write(folder.join(format!("{slug}.toml")), text).unwrap();
            }
        }
        let context = ValidationContext { datasets: Vec::new(), fields: &|_| None, required: Vec::new(), schemas: String::new() };
        let loaded = Agreements::load_good(&dir.path().join("partners"), &AgreementKeys::new([1; 32]), &context, Some(&saved));
        let (agreements, faults) = loaded.map_err(|fault| fault.code)?;
        let slugs = agreements.partners().iter().map(|partner| partner.slug.as_str()).collect::<Vec<_>>().join(" ");
        Ok((slugs, faults.iter().map(|fault| fault.code).collect()))
    }

    #[test]
    fn a_protection_without_effect_is_never_loaded() {
        let good = text("aa", "", 'a', "");
        for (top, terms) in
            [("", "authorisation = true"), ("codes = ['1']", ""), ("[query]\nurl = 'https://a.example/q'\npublic_key = 'p'", "")]
        {
            let bad = text("aa", top, 'a', terms);
            assert_eq!(start(&[("aa", &bad)], &[]), Ok((String::new(), vec![NOT_PROTECTED])), "{bad}");
            assert_eq!(start(&[("aa", &bad)], &[("aa", &good)]), Ok(("aa".to_owned(), vec![NOT_PROTECTED])));
            assert_eq!(start(&[("aa", &bad)], &[("aa", &bad)]), Err(NOT_PROTECTED), "the partner would miss records");
            assert_eq!(start(&[("aa", &good)], &[("aa", &bad)]), Ok(("aa".to_owned(), Vec::new())));
        }
        for (top, terms) in [("", "authorisation = true\nwhen = 'requested'"), ("codes = ['1']", "own = 'name'")] {
            assert_eq!(start(&[("aa", &text("aa", top, 'a', terms))], &[]), Ok(("aa".to_owned(), Vec::new())));
        }
    }

    /// A copied partner file may keep the token of its original, and must not displace it.
    #[test]
    fn a_shared_token_opens_at_most_one_mailbox() {
        let (first, second, own) = (text("aa", "", 'a', ""), text("bb", "", 'a', ""), text("bb", "", 'b', ""));
        let both = [("aa", first.as_str()), ("bb", second.as_str())];
        assert_eq!(start(&both, &[]), Ok((String::new(), vec![SHARED_TOKEN; 2])));
        assert_eq!(start(&both, &both[..1]), Ok(("aa".to_owned(), vec![SHARED_TOKEN])));
        assert_eq!(start(&both, &both[1..]), Ok(("bb".to_owned(), vec![SHARED_TOKEN])));
        assert_eq!(start(&both, &[both[0], ("bb", &own)]), Ok(("aa bb".to_owned(), vec![SHARED_TOKEN])));
        assert_eq!(start(&both, &both), Err(SHARED_TOKEN));
    }
}
