//! `civilhub disclosure list`

use std::process::ExitCode;

use super::{Global, output};
use disaster::{pad_division_code, stem};
use disclosure::INVALID_NOTICE_QUERY;
use errors::Fault;
use model::{china::division, clock};
use settings::keys::Keys;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the public notices on display on a given day, as the public sees them.
    List {
        /// The day, yyyy-mm-dd. Default: today.
        #[arg(long, value_parser = output::day)]
        on: Option<String>,
        /// Division code of a province, prefecture, county, township or village.
        #[arg(long, default_value = "220000")]
        division: String,
        #[arg(long, default_value_t = 1000, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let Command::List { on, division, limit, format } = args.command;
    let (config, store) = global.store().await?;
    let keys = Keys::load(&config.key_file())?;
    store.migrate().await.map_err(|error| error.fault())?;
    let code = division::normalise(&division).map_err(|_| Fault::new(INVALID_NOTICE_QUERY, "there is no such division"))?;
    let parts = time::macros::format_description!("[year]-[month]-[day]");
    let day = on.and_then(|day| time::Date::parse(&day, &parts).ok()).unwrap_or_else(clock::today);
    let full_code = pad_division_code(&code);
    let notices = disclosure::current_notices(&store, &keys, day, stem(&full_code), ("", ""), limit)
        .await
        .map_err(|error| error.fault())?;
    output::warn_if_limited(notices.len(), limit);
    if format.is_json() {
        output::json(&notices)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = notices.iter().flat_map(|notice| {
        let to = notice.to.clone().unwrap_or_default();
        let head = [notice.title.clone(), notice.from.clone(), to];
        notice.items.iter().map(move |item| {
            let [title, from, to] = head.clone();
            let income = item.per_capita_income.clone().unwrap_or_default();
            [title, from, to, item.head_name.clone(), item.covered_count.to_string(), income, item.amount_month.clone()]
        })
    });
    output::say!("{}", output::table(["notice", "from", "to", "head", "covered", "income", "amount"], rows));
    output::say!("{} notices are on display on {}", notices.len(), clock::iso_date(day));
    Ok(ExitCode::SUCCESS)
}
