//! `civilhub console user add|list|reset|disable|enable|assign|bind`

use std::{
    io::{IsTerminal, Read},
    path::PathBuf,
    process::ExitCode,
};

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
    /// Create an account. Asks for the password, or reads it from a pipe or file, and prints the second-factor secret once.
    Add {
        name: String,
        #[arg(long, value_enum)]
        role: Role,
        /// Limit the account to this division and its subdivisions: 4, 6, 9 or 12 digits, or 220000 for the whole province.
        #[arg(long, required_unless_present = "partner", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        division: Option<String>,
        /// With `--role partner`: the partner whose portal the account opens.
        #[arg(long, conflicts_with = "division", required_if_eq("role", "partner"))]
        partner: Option<String>,
        /// The officer's real name, which pages show instead of the login name.
        #[arg(long)]
        display_name: Option<String>,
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
    /// File whose first line is the password. Default: a prompt on a terminal, otherwise standard input.
    #[arg(long)]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    format: output::Format,
}

impl Secret {
    fn read(&self) -> Result<String, Fault> {
        if self.password_file.is_none() && std::io::stdin().is_terminal() {
            return prompt_for_password();
        }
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

/// Asks for a new password twice, without echoing it.
fn prompt_for_password() -> Result<String, Fault> {
    let ask = |prompt| {
        rpassword::prompt_password(prompt)
            .map_err(|error| Fault::new(BAD_ACCOUNT, format!("the password cannot be read: {error}")))
    };
    let password = ask("New password: ")?;
    if password == ask("Repeat the password: ")? {
        Ok(password)
    } else {
        Err(Fault::new(BAD_ACCOUNT, "the two passwords differ"))
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let Command::User(command) = args.command;
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let by = super::control::user();
    match command {
        User::Add { name, role, division, partner, display_name, secret } => {
            account::check_display_name(display_name.as_deref().unwrap_or_default())?;
            if let Some(partner) = &partner {
                check_partner(&config, role, partner)?;
            }
            let (keys, password) = (crate::cli::load_checked_keys(&config, &store).await?, secret.read()?);
            let second_factor = if let Some(partner) = &partner {
                account::add_for_partner(&store, &keys, &name, partner, &password, &by).await?
            } else {
                let new = NewAccount { name: &name, role, division: &division.unwrap_or_default(), password: &password };
                account::add(&store, &keys, &new, &by).await?
            };
            print_second_factor(&name, &second_factor, secret.format)?;
            if let Some(display_name) = display_name {
                account::rename(&store, &keys, &name, &display_name, &by).await?;
            }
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

/// Fails unless `role` is the portal's role and `partner` has a partner file.
fn check_partner(config: &settings::Config, role: Role, partner: &str) -> anyhow::Result<()> {
    if role != Role::Partner {
        return Err(Fault::new(BAD_ACCOUNT, "`--partner` needs `--role partner`").into());
    }
    let (keys, secrets) = (settings::keys::Keys::dry_run(), runtime::SecretsPolicy::Optional);
    let definitions =
        runtime::HubDefinitions::load_with(config, &keys, secrets, adapter::spec::CompileMode::Lazy).map_err(errors::Faults)?;
    match definitions.agreements.partner(partner) {
        Some(_) => Ok(()),
        None => Err(super::partner::no_such_partner(partner, &definitions.agreements).into()),
    }
}

/// Prints the second-factor secret as text and as an `otpauth` URL. A terminal also gets a QR code for authenticator apps.
fn print_second_factor(name: &str, secret: &str, format: output::Format) -> anyhow::Result<()> {
    let address = account::authenticator(name, secret);
    if format.is_json() {
        return output::json(&json!({ "name": name, "secret": secret, "otpauth": address }));
    }
    output::say!("`{name}` can log in. Second factor for an authenticator app:\n{secret}\n{address}");
    if std::io::stdout().is_terminal()
        && let Some(code) = account::terminal_qr_code(&address)
    {
        output::say!("{code}");
    }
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
