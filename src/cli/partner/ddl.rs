//! `civilhub partner ddl`: prints the tables of a SQL partner for its DBA.

use std::process::ExitCode;

use super::{load_definitions, no_such_partner};
use crate::cli::{Global, output};
use connectors::{INVALID_SETTINGS, layout::Layouts};
use errors::Fault;
use model::agreements::{
    connector::{Connector, ConnectorKind},
    partner::Transport,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The name of the partner's file, without `.toml`.
    partner: String,
}

pub(super) fn run(global: &Global, args: &Args) -> anyhow::Result<ExitCode> {
    let definitions = load_definitions(&global.config()?, &args.partner)?;
    let partner =
        definitions.agreements.partner(&args.partner).ok_or_else(|| no_such_partner(&args.partner, &definitions.agreements))?;
    let connector = if let Transport::Connector(connector) = &partner.transport { Some(&**connector) } else { None };
    let Some(Connector { server, kind: ConnectorKind::Sql(settings) }) = connector else {
        let fault = Fault::new(INVALID_SETTINGS, "the partner has no SQL transport");
        return Err(fault.hint("set `kind = \"sql\"` under `[transport]`, and the variables that it names").into());
    };
    for statement in connectors::sql::ddl(server, settings, &Layouts::of(partner, &definitions.registry))? {
        output::say!("{statement};");
    }
    Ok(ExitCode::SUCCESS)
}
