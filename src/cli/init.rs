//! `civilhub init`: writes the starter configuration files that are embedded in the binary.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::ExitCode,
};

use super::output;
use errors::{Code, Fault};
use settings::{DEFAULTS, Suite};

/// A file could not be written, or already exists.
pub(super) const NOT_WRITTEN: Code = Code::new(1043);

#[derive(clap::Args)]
pub(super) struct Args {
    /// Output folder. It is created if missing.
    #[arg(default_value = ".")]
    dir: PathBuf,
    /// Also write adapters, schemas, policies, rules and workdays, so that you can edit them. These copies take precedence
    /// over newer built-in versions.
    #[arg(long)]
    all: bool,
    /// The cipher for stored data and encrypted fields: `aes` or `sm4`.
    #[arg(long, default_value_t)]
    suite: Suite,
}

pub(super) fn run(args: &Args) -> anyhow::Result<ExitCode> {
    let mut files = vec![(PathBuf::from("civilhub.toml"), settings(args.suite).into_bytes())];
    for (name, content) in assets::FILES {
        let partner = name.strip_prefix("config/partners/");
        if partner.is_some() || args.all {
            let name = partner.map_or_else(|| PathBuf::from(name), |name| Path::new("config/partners/examples").join(name));
            files.push((name, content.to_vec()));
        }
    }
    // Check all files before writing any, to avoid mixing a partial new set with older files.
    if let Some((name, _)) = files.iter().find(|(name, _)| args.dir.join(name).exists()) {
        return Err(fault(&args.dir.join(name), "the file already exists")
            .hint("choose an empty folder, because nothing is overwritten")
            .into());
    }
    for (name, content) in &files {
        write(&args.dir.join(name), content).map_err(|error| fault(&args.dir.join(name), &error.to_string()))?;
    }
    output::say!("wrote {} files to {}", files.len(), args.dir.display());
    output::say!("civilhub.toml lists every setting with its default. Uncomment the ones that you change.");
    output::say!("A partner receives nothing until its file is in config/partners. Move it there from config/partners/examples.");
    output::say!("Then run `civilhub check`, `civilhub doctor --pre` and `civilhub serve` in that folder.");
    Ok(ExitCode::SUCCESS)
}

/// Writes a man page for `program` and each of its subcommands into `dir`, creating the folder if needed.
pub(super) fn write_man_pages(program: clap::Command, dir: &Path) -> anyhow::Result<ExitCode> {
    let written = fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(program, dir));
    written.map_err(|error| fault(dir, &error.to_string()))?;
    Ok(ExitCode::SUCCESS)
}

fn fault(file: &Path, message: &str) -> Fault {
    Fault::new(NOT_WRITTEN, message).in_file(file.display().to_string())
}

fn write(file: &Path, content: &[u8]) -> std::io::Result<()> {
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create_new(file)?.write_all(content)
}

/// Returns the default configuration with every setting commented out, so that unchanged settings follow the binary's
/// defaults. Only a `suite` other than the default is set.
fn settings(suite: Suite) -> String {
    let line = |line: &str| if line.is_empty() || line.starts_with(['#', '[']) { line.to_owned() } else { format!("# {line}") };
    let text = DEFAULTS.lines().map(line).collect::<Vec<_>>().join("\n") + "\n";
    if suite == Suite::default() { text } else { text.replace("# suite = \"aes\"", &format!("suite = \"{suite}\"")) }
}

#[cfg(test)]
mod tests {
    use settings::Config;

    use super::*;

    #[test]
    fn init_writes_a_valid_configuration_and_never_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let args = Args { dir: dir.path().join("hub"), all: true, suite: Suite::Sm4 };
        assert_eq!(run(&args).unwrap(), ExitCode::SUCCESS);
        let config = Config::load(Some(&args.dir.join("civilhub.toml")), None).unwrap();
        assert_eq!((config.bus.partitions, config.console.separate_duties), (2, true));
        assert_eq!(config.keys.suite, Suite::Sm4);
        let year = Some(std::time::Duration::from_secs(400 * 86_400));
        let retention = config.retention;
        assert_eq!([retention.ledger, retention.receipts, retention.dead_letters, retention.files], [year; 4]);
        assert!(args.dir.join("config/partners/examples/bank-icbc.toml").is_file());
        assert!(args.dir.join("adapters/funeral/adapter.toml").is_file());
        assert!(run(&args).unwrap_err().to_string().contains("CH-1043"));
    }
}
