//! The HTTP client of polled sources: a [`Line`], and the key by which the server lets it in.

use std::sync::Arc;

use url::Url;

use super::token::Grant;
use crate::{decode::options, source::Error};
use base::{
    error::{Code, Fault},
    servers,
};

mod line;
mod pause;
mod silence;

pub use line::{Ask, BODY_LIMIT, Line, Reader, Reply, Token, Verdict, of_no_use, too_large};
pub use silence::distrusted;

/// The answer is one that the adapter names as the refusal of its login.
pub const DENIED: Code = Code::new(3464);

/// How the client shows who it is.
#[derive(Clone)]
pub enum Key {
    None,
    Fixed(Token),
    /// Tokens of a token endpoint, renewed as they run out.
    Granted(Arc<Grant>),
}

/// A client for one system.
#[derive(Clone)]
pub struct Client {
    line: Line,
    key: Key,
}

impl Client {
    pub fn new(line: Line, key: Key) -> Self {
        Self { line, key }
    }

    /// What `read` makes of the answer.
    ///
    /// # Errors
    /// Unreachable after five tries; refused at once for a status or a body that stays as it is. A token that the server
    /// does not take any more is renewed once.
    pub async fn fetch<T>(&self, ask: &Ask<'_>, read: &Reader<'_, T>) -> Result<T, Error> {
        if let Key::Granted(grant) = &self.key {
            let token = grant.token(&self.line).await?;
            match self.line.ask(ask, Some(&token), read).await {
                Ok(Reply::Read(value)) => return Ok(value),
                Ok(Reply::Unauthorized) => grant.forget(&token).await,
                Err(error) => {
                    // Some servers say 403 of a token that has run out: the next poll comes with a new one.
                    if matches!(error, Error::Refused(_)) {
                        grant.forget(&token).await;
                    }
                    return Err(error);
                }
            }
            let token = grant.token(&self.line).await?;
            return self.line.ask(ask, Some(&token), read).await?.or_refused(ask);
        }
        let token = if let Key::Fixed(token) = &self.key { Some(token) } else { None };
        self.line.ask(ask, token, read).await?.or_refused(ask)
    }

    /// Gives up the token held; false when there is none that could be renewed.
    pub async fn renew(&self) -> bool {
        let Key::Granted(grant) = &self.key else { return false };
        grant.clear().await;
        true
    }
}

/// Whether the server, or a proxy before it, does not let the hub in, whatever it asks for.
pub fn is_denial(fault: &Fault) -> bool {
    [DENIED, super::token::REFUSED, super::token::UNUSABLE].contains(&fault.code)
        || [401, 403].into_iter().any(|status| of_no_use(status).message == fault.message)
}

/// An address of options.
pub fn address(option: &str, text: &str) -> Result<Url, Fault> {
    if servers::has_bare_password(text) {
        return Err(options::bad(option, "has `#`, `/` or `?` in its password").hint(servers::ENCODE_PASSWORD));
    }
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.host().is_some());
    url.ok_or_else(|| options::bad(option, "is no address").expected("a URL with `http` or `https`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_is_not_encoded_is_refused() {
        assert!(address("base", "http://reader:12#cd@127.0.0.1/").unwrap_err().hint.unwrap().contains("%23"));
    }
}
