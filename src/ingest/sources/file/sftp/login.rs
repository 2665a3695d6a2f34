//! SSH authentication by public key, password or keyboard-interactive prompt.

use std::sync::Arc;

use russh::{
    MethodKind,
    client::{AuthResult, Handle, Handler, KeyboardInteractiveAuthResponse as Turn},
    keys::PrivateKeyWithHashAlg,
};

use super::options::Login;

/// Maximum number of keyboard-interactive rounds. PAM ends with a round without prompts.
const ROUNDS: usize = 4;

/// The reason why the server rejected a login, as far as it can be determined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LoginRejection {
    #[error("the user or password is wrong, or the account is locked or has expired")]
    Password,
    #[error("the connection closed after the password was sent: the password is wrong, or the server or network failed")]
    HungUp,
    #[error("the user or key is unknown, or the account is locked or has expired")]
    Key,
    #[error("password authentication is not allowed for this user")]
    NoPassword,
    #[error("the server requires a second factor, such as a one-time code")]
    SecondFactor,
}

/// The server's response to a login attempt.
pub type LoginResult = Result<(), LoginRejection>;

/// Authenticates by key or password. The inner error says why the server rejected the login, and the outer error is a
/// connection failure.
///
/// The library reports a broken connection as a rejection with no remaining methods. After the password has been sent this
/// counts as a rejection, because some servers disconnect on a wrong password.
pub async fn log_in<H: Handler>(handle: &mut Handle<H>, user: &str, login: &Login) -> Result<LoginResult, russh::Error> {
    let password: &str = match login {
        Login::Password(password) => password,
        Login::Key(key) => {
            let hash = handle.best_supported_rsa_hash().await?.flatten();
            let response = handle.authenticate_publickey(user, PrivateKeyWithHashAlg::new(Arc::clone(key), hash)).await?;
            return Ok(to_login_result(&unless_broken(response)?, LoginRejection::Key));
        }
    };
    // Query the methods first, so that the password is tried only once. Failed attempts lock accounts.
    let AuthResult::Failure { remaining_methods: methods, .. } = unless_broken(handle.authenticate_none(user).await?)? else {
        return Ok(Ok(()));
    };
    let is_offered = methods.contains(&MethodKind::Password);
    if !is_offered && methods.contains(&MethodKind::KeyboardInteractive) {
        return log_in_interactively(handle, user, password).await;
    }
    let Ok(response) = unless_broken(handle.authenticate_password(user, password).await?) else {
        return Ok(Err(LoginRejection::HungUp));
    };
    Ok(to_login_result(&response, if is_offered { LoginRejection::Password } else { LoginRejection::NoPassword }))
}

fn unless_broken(response: AuthResult) -> Result<AuthResult, russh::Error> {
    let is_broken = matches!(&response, AuthResult::Failure { remaining_methods, .. } if remaining_methods.is_empty());
    if is_broken { Err(russh::Error::Disconnect) } else { Ok(response) }
}

fn to_login_result(response: &AuthResult, rejection: LoginRejection) -> LoginResult {
    match response {
        AuthResult::Success => Ok(()),
        AuthResult::Failure { partial_success: true, .. } => Err(LoginRejection::SecondFactor),
        AuthResult::Failure { .. } => Err(rejection),
    }
}

/// Logs in by keyboard-interactive authentication (RFC 4256), which servers that use PAM may require. The password is sent
/// only once, because a second prompt asks for something else.
async fn log_in_interactively<H: Handler>(
    handle: &mut Handle<H>,
    user: &str,
    password: &str,
) -> Result<LoginResult, russh::Error> {
    let mut response = handle.authenticate_keyboard_interactive_start(user, None::<String>).await?;
    let mut is_sent = false;
    for _ in 0..ROUNDS {
        let Turn::InfoRequest { prompts, .. } = &response else { break };
        let answers = match prompts.as_slice() {
            [] => Vec::new(),
            [only] if !is_sent && asks_for_password(&only.prompt) => vec![password.to_owned()],
            _ => break,
        };
        is_sent |= !answers.is_empty();
        response = match handle.authenticate_keyboard_interactive_respond(answers).await {
            Err(_) if is_sent => return Ok(Err(LoginRejection::HungUp)),
            response => response?,
        };
    }
    Ok(match response {
        Turn::Success => Ok(()),
        Turn::Failure { partial_success: false, .. } => Err(LoginRejection::Password),
        // The server asks for the password again, or for a new one.
        Turn::InfoRequest { prompts, .. } if prompts.iter().all(|request| asks_for_password(&request.prompt)) => {
            Err(LoginRejection::Password)
        }
        _ => Err(LoginRejection::SecondFactor),
    })
}

/// Returns whether a prompt asks for the account password. The answer to other prompts, such as a one-time code, may be
/// logged or forwarded to another service.
fn asks_for_password(prompt: &str) -> bool {
    let prompt = prompt.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| prompt.contains(*word));
    has(&["password", "密码", "口令"]) && !has(&["one-time", "one time", "一次性", "动态"])
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        time::Duration,
    };

    use russh::{
        MethodSet, client,
        keys::{PrivateKey, PublicKeyOrCertificate, ssh_key::private::Ed25519Keypair},
        server::{self, Auth, Response},
    };

    use super::*;

    /// A server that counts the passwords that it is sent.
    struct Server {
        prompt: &'static str,
        tries: Arc<AtomicUsize>,
    }

    impl Server {
        fn check(&self, password: &[u8]) -> Auth {
            self.tries.fetch_add(1, Ordering::SeqCst);
            if password == b"right" { Auth::Accept } else { Auth::reject() }
        }
    }

    impl server::Handler for Server {
        type Error = russh::Error;

        async fn auth_password(&mut self, _: &str, password: &str) -> Result<Auth, russh::Error> {
            let result = self.check(password.as_bytes());
            if password == "cut" { Err(russh::Error::Disconnect) } else { Ok(result) }
        }

        async fn auth_keyboard_interactive(
            &mut self,
            _: &str,
            _: &str,
            response: Option<Response<'_>>,
        ) -> Result<Auth, russh::Error> {
            Ok(match response.and_then(|mut answers| answers.next()) {
                None => {
                    Auth::Partial { name: "".into(), instructions: "".into(), prompts: vec![(self.prompt.into(), false)].into() }
                }
                Some(answer) => self.check(&answer),
            })
        }
    }

    struct Trusting;

    impl Handler for Trusting {
        type Error = russh::Error;

        async fn check_server_key(&mut self, _: &PublicKeyOrCertificate) -> Result<bool, russh::Error> {
            Ok(true)
        }
    }

    /// Attempts a login, and returns the result and how often the password was sent.
    async fn try_login(methods: &[MethodKind], prompt: &'static str, password: &str) -> (LoginResult, usize) {
        let keys = vec![PrivateKey::from(Ed25519Keypair::from_seed(&[7; 32]))];
        let methods = MethodSet::from(methods);
        let mut config = server::Config::default();
        (config.keys, config.methods, config.auth_rejection_time) = (keys, methods, Duration::ZERO);
        let ((near, far), tries) = (tokio::io::duplex(64 * 1024), Arc::new(AtomicUsize::new(0)));
        let (_server, handle) = tokio::join!(
            Box::pin(server::run_stream(Arc::new(config), far, Server { prompt, tries: Arc::clone(&tries) })),
            Box::pin(client::connect_stream(Arc::new(client::Config::default()), near, Trusting))
        );
        let (mut handle, login) = (handle.unwrap(), Login::Password(password.into()));
        let result = Box::pin(log_in(&mut handle, "hub", &login)).await.unwrap();
        (result, tries.load(Ordering::SeqCst))
    }

    /// This includes servers that offer only keyboard-interactive authentication.
    #[tokio::test]
    async fn password_is_sent_once_and_only_to_a_password_prompt() {
        let both = [MethodKind::KeyboardInteractive, MethodKind::Password];
        let (interactive, both) = (&both[..1], &both[..]);
        for (methods, prompt, password, expected) in [
            (interactive, "Password: ", "right", (Ok(()), 1)),
            (interactive, "密码：", "wrong", (Err(LoginRejection::Password), 1)),
            (interactive, "Verification code: ", "right", (Err(LoginRejection::SecondFactor), 0)),
            (interactive, "One-time password (OATH): ", "right", (Err(LoginRejection::SecondFactor), 0)),
            (both, "Verification code: ", "right", (Ok(()), 1)),
            (both, "Password: ", "wrong", (Err(LoginRejection::Password), 1)),
            (both, "Password: ", "cut", (Err(LoginRejection::HungUp), 1)),
        ] {
            assert_eq!(Box::pin(try_login(methods, prompt, password)).await, expected, "{prompt}{password}");
        }
    }
}
