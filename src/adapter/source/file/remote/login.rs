//! How the hub gets into an SSH server: by its key, or by a password that it sends or is asked for.

use std::sync::Arc;

use russh::{
    MethodKind,
    client::{AuthResult, Handle, Handler, KeyboardInteractiveAuthResponse as Turn},
    keys::PrivateKeyWithHashAlg,
};

use super::options::Login;

/// Rounds of questions that are answered. PAM ends with one that has none.
const ROUNDS: usize = 4;

/// Whether the server lets the hub in.
pub async fn log_in<H: Handler>(handle: &mut Handle<H>, user: &str, login: &Login) -> Result<bool, russh::Error> {
    let password: &str = match login {
        Login::Password(password) => password,
        Login::Key(key) => {
            let hash = handle.best_supported_rsa_hash().await?.flatten();
            return Ok(handle.authenticate_publickey(user, PrivateKeyWithHashAlg::new(Arc::clone(key), hash)).await?.success());
        }
    };
    let AuthResult::Failure { remaining_methods: methods, .. } = handle.authenticate_password(user, password).await? else {
        return Ok(true);
    };
    // A password that was looked at and is wrong is not tried twice: accounts are locked by such tries.
    if methods.contains(&MethodKind::Password) || !methods.contains(&MethodKind::KeyboardInteractive) {
        return Ok(false);
    }
    when_asked(handle, user, password).await
}

/// Servers that leave passwords to PAM may take one only as the answer to their question (RFC 4256). It is given once: a second question
/// is for something else.
async fn when_asked<H: Handler>(handle: &mut Handle<H>, user: &str, password: &str) -> Result<bool, russh::Error> {
    let mut turn = handle.authenticate_keyboard_interactive_start(user, None::<String>).await?;
    let mut is_given = false;
    for _ in 0..ROUNDS {
        let Turn::InfoRequest { prompts, .. } = &turn else { break };
        let answers = match prompts.len() {
            0 => Vec::new(),
            1 if !is_given => vec![password.to_owned()],
            _ => break,
        };
        is_given |= !answers.is_empty();
        turn = handle.authenticate_keyboard_interactive_respond(answers).await?;
    }
    Ok(matches!(turn, Turn::Success))
}

#[cfg(test)]
mod tests {
    use std::{borrow::Cow, time::Duration};

    use russh::{
        client,
        keys::{PrivateKey, PublicKeyOrCertificate, ssh_key::private::Ed25519Keypair},
        server::{self, Auth, Response},
    };

    use super::*;

    /// A server that takes a password only when it has asked for it, and a client that trusts it.
    struct Peer;

    impl server::Handler for Peer {
        type Error = russh::Error;

        async fn auth_keyboard_interactive<'a>(
            &'a mut self,
            _: &str,
            _: &str,
            response: Option<Response<'a>>,
        ) -> Result<Auth, russh::Error> {
            let prompts = vec![(Cow::Borrowed("Password: "), false)].into();
            Ok(match response.and_then(|mut answers| answers.next()) {
                None => Auth::Partial { name: "".into(), instructions: "".into(), prompts },
                Some(answer) if answer == "right" => Auth::Accept,
                Some(_) => Auth::reject(),
            })
        }
    }

    impl Handler for Peer {
        type Error = russh::Error;

        async fn check_server_key(&mut self, _: &PublicKeyOrCertificate) -> Result<bool, russh::Error> {
            Ok(true)
        }
    }

    /// The right password was called wrong.
    #[tokio::test]
    async fn a_password_is_given_to_a_server_that_asks_for_it() {
        for (password, is_let_in) in [("right", true), ("wrong", false)] {
            let keys = vec![PrivateKey::from(Ed25519Keypair::from_seed(&[7; 32]))];
            let config = server::Config { keys, auth_rejection_time: Duration::ZERO, ..server::Config::default() };
            let (near, far) = tokio::io::duplex(64 * 1024);
            let (_server, handle) = tokio::join!(
                Box::pin(server::run_stream(Arc::new(config), far, Peer)),
                Box::pin(client::connect_stream(Arc::new(client::Config::default()), near, Peer))
            );
            let (mut handle, login) = (handle.unwrap(), Login::Password(password.into()));
            assert_eq!(Box::pin(log_in(&mut handle, "hub", &login)).await.unwrap(), is_let_in);
        }
    }
}
