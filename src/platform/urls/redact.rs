//! Detects and redacts passwords in URLs. A URL may appear in any setting, even one that expects a name or a number.

use crate::multi_host;

/// Shown instead of a secret.
pub const HIDDEN: &str = "(hidden)";

/// Returns whether a string is a URL or connection string with a password, in the user info or as a parameter.
pub fn has_password(text: &str) -> bool {
    let authority = text.split_once("://").and_then(|(_, rest)| rest.split('/').next()).unwrap_or_default();
    let lower = text.to_lowercase();
    authority.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'))
        || multi_host::has_bare_password(text)
        || (lower.contains("://") && lower.contains("password="))
        // Outside a URL, match only a whole word, because a log filter may name a module `password`.
        || lower.split([' ', ';']).any(|pair| pair.starts_with("password="))
}

/// Redacts the passwords of all URLs in a message. The example `user:password@host` is kept.
pub fn without_passwords(message: String) -> String {
    if !message.contains("://") {
        return message;
    }
    let is_edge = |c: char| c == '`' || c.is_whitespace();
    let hide = |piece: &str| {
        let token = piece.trim_end_matches(is_edge);
        let is_secret = token.contains("://") && has_password(token) && !token.contains("://user:password@host");
        if is_secret { without_secrets(token) + &piece[token.len()..] } else { piece.to_owned() }
    };
    message.split_inclusive(is_edge).map(hide).collect()
}

/// Redacts a URL's password and all of its parameters, which hold passwords in some dialects.
pub fn without_secrets(text: &str) -> String {
    // With full-width punctuation the URL cannot be parsed reliably, so hide all of it.
    if text.contains('＠') || text.contains('：') && text.contains('@') {
        return HIDDEN.to_owned();
    }
    // Settings are shared when a hub fails to start, so the URL may be malformed in any way.
    let is_named = |text: &str| ["password", "pwd="].iter().any(|keyword| text.to_lowercase().contains(keyword));
    let Some((scheme, rest)) = text.split_once("://").filter(|(scheme, _)| !is_named(scheme)) else {
        let has_password = is_named(text) || text.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
        return if has_password { HIDDEN } else { text }.to_owned();
    };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    if has_odd_port(&rest[..end]) && !rest[end..].contains('@') {
        return format!("{scheme}://{HIDDEN}");
    }
    // Use the last `@`, because a password may contain an unescaped one.
    let at = rest.rfind('@').filter(|at| *at < end || rest[..*at].contains(':'));
    // After a `?`, the `@` could also be part of a password parameter.
    if at.is_some_and(|at| rest[..at].contains('?') || rest[..at].contains(';') && is_named(&rest[..at])) {
        return format!("{scheme}://{HIDDEN}");
    }
    let (user, location) = at.map_or((None, rest), |at| (Some(&rest[..at]), &rest[at + 1..]));
    let user = user.map(|user| match user.split_once(':') {
        Some((name, _)) => format!("{name}:{HIDDEN}@"),
        None => format!("{user}@"),
    });
    let location =
        location.split_once(['?', ';']).map_or_else(|| location.to_owned(), |(location, _)| format!("{location}?{HIDDEN}"));
    format!("{scheme}://{}{location}", user.unwrap_or_default())
}

/// Returns whether any host in a URL's `authority` has a non-numeric port. Such a `host:port` may really be `user:password`
/// with the `@` missing.
fn has_odd_port(authority: &str) -> bool {
    let servers = authority.rsplit('@').next().unwrap_or_default().split(';').next().unwrap_or_default();
    let is_odd = |server: &str| {
        let after_address = server.rsplit(']').next().unwrap_or_default();
        after_address.split_once(':').is_some_and(|(_, port)| !port.bytes().all(|byte| byte.is_ascii_digit()))
    };
    servers.split(',').any(is_odd)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_secrets_in_urls() {
        for (url, expected) in [
            ("amqp://u:p@h:5672/v", "amqp://u:(hidden)@h:5672/v"),
            ("postgres://u@h/db", "postgres://u@h/db"),
            ("postgres://h/db?password=x&user=u", "postgres://h/db?(hidden)"),
            ("postgres://u:p@ss/w@h/db", "postgres://u:(hidden)@h/db"),
            ("postgres://h:5432/db?user=u&password=ab@cd", "postgres://(hidden)"),
            ("sqlite://data/hub.db", "sqlite://data/hub.db"),
            ("127.0.0.1:8080", "127.0.0.1:8080"),
            ("host=h user=u password=x", "(hidden)"),
            ("postgres:/u:p@h/db", "(hidden)"),
            ("mysql://h:3306;user=u;password=x", "mysql://h:3306?(hidden)"),
            ("mysql://h:3306;user=u;password=x@y", "mysql://(hidden)"),
            ("amqp：//u：sec/ret@h/v", "(hidden)"),
            ("postgres://u:secret＠h/db", "(hidden)"),
            ("amqp://u:secret127.0.0.1:5672/v", "amqp://(hidden)"),
            ("amqp://u:p@[::1]:5672,h:5673/v", "amqp://u:(hidden)@[::1]:5672,h:5673/v"),
            ("", ""),
        ] {
            assert_eq!(without_secrets(url), expected);
        }
    }

    #[test]
    fn redacts_only_passwords_in_a_message() {
        for (sentence, expected) in [
            ("没有`amqp://u:p@h/v` 或 mysql://u:a/b@h/db", "没有`amqp://u:(hidden)@h/v` 或 mysql://u:(hidden)@h/db"),
            ("`jdbc:mysql://h/db?password=x` is no name", "`jdbc:mysql://h/db?(hidden)` is no name"),
        ] {
            assert_eq!(without_passwords(sentence.to_owned()), expected);
        }
        let plain = "`http://h:8080/@a?b=c` or sqlite://a.db?mode=ro, not `amqp://user:password@host:port/vhost`";
        assert_eq!(without_passwords(plain.to_owned()), plain);
    }
}
