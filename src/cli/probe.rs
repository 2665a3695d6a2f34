//! The hidden `civilhub probe` subprocess. It processes suspected poison messages for the parent hub, so that a crash kills
//! only this process.

use std::{
    io::{BufRead, Write},
    process::ExitCode,
};

use super::Global;
use errors::Faults;
use model::clock;
use router::check;
use runtime::SecretsPolicy;
use settings::keys::Keys;

pub(super) fn decode_file() -> anyhow::Result<ExitCode> {
    sources::file::probe::run(std::io::stdin().lock(), std::io::stdout().lock())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn run(global: &Global) -> anyhow::Result<ExitCode> {
    let mut config = global.config()?;
    config.hub.partners.clear();
    let keys = Keys::load(&config.key_file())?;
    // Tolerate invalid adapter and partner files, as the hub does. A probe that cannot start cannot identify a poison
    // message.
    let registry = runtime::registry(&config).map_err(Faults)?;
    let (agreements, _) = runtime::valid_agreements(&config, &keys, SecretsPolicy::Optional, &registry, None).map_err(Faults)?;
    let mut output = std::io::stdout().lock();
    writeln!(output, "ready")?;
    output.flush()?;
    for line in std::io::stdin().lock().lines() {
        let Ok(body) = hex::decode(line?.trim()) else { continue };
        check::try_one(body, &registry, &agreements, clock::today());
        writeln!(output, "survived")?;
        output.flush()?;
    }
    Ok(ExitCode::SUCCESS)
}
