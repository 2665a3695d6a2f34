//! `civilhub console user add|list|reset|disable|enable|assign|bind`

use std::{io::Read, path::PathBuf, process::ExitCode};

use serde_json::json;

use super::{Global, output, trace::format_timestamp};
use console::{
    BAD_ACCOUNT, Role,
    account::{self, Account, NewAccount},
};
use db::Store;
use errors::Fault;
use settings::origin::without_secrets;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Manage console accounts.
    #[command(subcommand)]
    User(User),
}

#[derive(clap::Subcommand)]
enum User {
    /// Create an account. Reads the password from standard input or a file, and prints the second-factor secret once.
    Add {
        name: String,
        #[arg(long, value_enum)]
        role: Role,
        /// Limit the account to this division and its subdivisions: 4, 6, 9 or 12 digits, or 220000 for the whole province.
        #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        division: String,
        #[command(flatten)]
        secret: Secret,
    },
    /// List the accounts.
    List(output::Format),
    /// Reset the password and second factor. This also enables the account and ends its sessions.
    Reset {
        name: String,
        #[command(flatten)]
        secret: Secret,
    },
    /// Disable an account and end its sessions.
    Disable { name: String },
    /// Enable a disabled or locked account, keeping its settings.
    Enable { name: String },
    /// Change an account's role and division, for example after a transfer. Ends its sessions.
    Assign {
        name: String,
        #[arg(long, value_enum)]
        role: Role,
        /// Limit the account to this division and its subdivisions: 4, 6, 9 or 12 digits, or 220000 for the whole province.
        #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        division: String,
    },
    /// Bind a single sign-on account to a user of the current `oidc.issuer`, for example after the provider has moved. Ends
    /// its sessions.
    Bind {
        name: String,
        /// The user's identifier at the provider: the `sub` claim of its tokens.
        #[arg(long, allow_hyphen_values = true)]
        subject: String,
    },
}

#[derive(clap::Args)]
struct Secret {
    /// File whose first line is the password. Default: standard input.
    #[arg(long)]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    format: output::Format,
}

impl Secret {
    fn read(&self) -> Result<String, Fault> {
        let mut text = String::new();
        let read = match &self.password_file {
            Some(path) => files::text_file::read(path).map(|read| text = read),
            None => std::io::stdin().take(4096).read_to_string(&mut text).map(|_| ()),
        };
        read.map_err(|error| Fault::new(BAD_ACCOUNT, format!("the password cannot be read: {error}")))?;
        // Strip the byte order mark that Windows editors add. It is not part of the password.
        Ok(text.trim_start_matches('\u{feff}').lines().next().unwrap_or_default().to_owned())
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let Command::User(command) = args.command;
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let by = super::control::user();
    match command {
        User::Add { name, role, division, secret } => {
            let (keys, password) = (crate::cli::load_checked_keys(&config, &store).await?, secret.read()?);
            let new = NewAccount { name: &name, role, division: &division, password: &password };
            print_second_factor(&name, &account::add(&store, &keys, &new, &by).await?, secret.format)?;
        }
        User::Reset { name, secret } => {
            let (keys, password) = (crate::cli::load_checked_keys(&config, &store).await?, secret.read()?);
            print_second_factor(&name, &account::reset(&store, &keys, &name, &password, &by).await?, secret.format)?;
        }
        User::Disable { name } => {
            account::disable(&store, &crate::cli::load_checked_keys(&config, &store).await?, &name, &by).await?;
            output::say!("`{name}` is disabled, and its sessions have ended");
        }
        User::Enable { name } => {
            account::enable(&store, &crate::cli::load_checked_keys(&config, &store).await?, &name, &by).await?;
            output::say!("`{name}` is enabled");
        }
        User::Assign { name, role, division } => {
            account::assign(&store, &crate::cli::load_checked_keys(&config, &store).await?, &name, role, &division, &by).await?;
            output::say!("`{name}` is {} for {division}, its sessions have ended", role.as_str());
        }
        User::Bind { name, subject } => {
            let (keys, issuer) = (crate::cli::load_checked_keys(&config, &store).await?, config.oidc.issuer.as_str());
            // Trim the subject, because lines from a file saved on Windows end in a carriage return.
            account::bind(&store, &keys, &name, issuer, subject.trim(), &by).await?;
            output::say!("`{name}` is bound to that subject of {}, its sessions have ended", without_secrets(issuer));
        }
        User::List(format) => list(&store, format).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the second-factor secret, both as text and as an `otpauth` URL for authenticator apps.
fn print_second_factor(name: &str, secret: &str, format: output::Format) -> anyhow::Result<()> {
    let address = account::authenticator(name, secret);
    if format.is_json() {
        return output::json(&json!({ "name": name, "secret": secret, "otpauth": address }));
    }
    output::say!("`{name}` can log in. Second factor for an authenticator app:\n{secret}\n{address}");
    Ok(())
}

async fn list(store: &Store, format: output::Format) -> anyhow::Result<()> {
    let accounts = account::list(store).await?;
    if format.is_json() {
        return output::json(&accounts);
    }
    let row = |account: &Account| {
        let locked =
            if account.locked_until > model::clock::millis() { format_timestamp(account.locked_until) } else { String::new() };
        let (name, role, login) = (account.name.clone(), account.role.as_str().to_owned(), account.login.to_owned());
        [name, role, account.division.clone(), login, account.state.clone(), locked, format_timestamp(account.created_at)]
    };
    output::say!(
        "{}",
        output::table(["name", "role", "division", "login", "state", "locked until", "made"], accounts.iter().map(row))
    );
    Ok(())
}
