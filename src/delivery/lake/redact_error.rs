//! Redacts the error messages of the storage library. They quote the whole response body, which echoes a rejected
//! `AWS_SESSION_TOKEN`, and the server URL, which may contain a proxy password.

/// The phrases after which, following the next colon, the library prints a response body.
const BEFORE_BODY: [&str; 2] = ["Server returned non-2xx status code: ", "Server returned error response"];

/// Makes an object store's error message safe to show. Replaces any HTTP response that it quotes with only the status and S3
/// error code, and removes credentials from URLs.
pub(super) fn redact_message(message: &str) -> String {
    let Some(at) = BEFORE_BODY.iter().filter_map(|phrase| Some(message.find(phrase)? + phrase.len())).min() else {
        return without_logins(message);
    };
    let (status, body) = message[at..].split_once(':').unwrap_or_default();
    let code = code(body).map(|code| format!(", `{code}`")).unwrap_or_default();
    format!("{}{status}{code}", without_logins(&message[..at]))
}

/// Returns the S3 error code between `<Code>` tags in a response body. Returns `None` if it is absent or is not up to 64 ASCII
/// letters and digits, because a server could put anything there.
fn code(body: &str) -> Option<&str> {
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    (code.len() <= 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(code)
}

fn without_logins(message: &str) -> String {
    let mut parts = message.split("://");
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| {
        let server = part.split(['/', ' ']).next().unwrap_or_default();
        server.rfind('@').map_or(part, |at| &part[at + 1..])
    });
    [first].into_iter().chain(rest).collect::<Vec<_>>().join("://")
}

#[cfg(test)]
mod tests {
    use object_store::Error as StorageError;

    use super::*;
    use crate::error::Error;

    #[test]
    fn redacts_the_token_in_a_response_and_the_password_in_a_url() {
        let message = "Error performing PUT http://u:s3cret@objects:9000/b/l in 38ms - Server returned non-2xx status code: \
                    400 Bad Request: <?xml version=\"1.0\"?>\n<Error><Code>ExpiredToken</Code><Token-0>s3cret</Token-0></Error>";
        let error = || StorageError::Generic { store: "S3", source: message.into() };
        for error in [Error::reason("a", error()), Error::table("a", error())] {
            let text = error.to_string();
            assert!(text.contains("http://objects:9000/b/l") && text.ends_with("400 Bad Request, `ExpiredToken`"), "{text}");
            assert!(!text.contains("s3cret"), "{text}");
        }
    }

    #[test]
    fn a_body_without_a_code_is_dropped_and_other_text_is_kept() {
        assert_eq!(redact_message("Server returned error response: <Code>a b</Code> s3cret"), "Server returned error response");
        let plain = "cannot open file:///lake/a@b: No space left on device";
        assert_eq!(redact_message(plain), plain);
    }
}
