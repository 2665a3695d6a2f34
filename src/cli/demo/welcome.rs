//! The short summary and the links that a running demo prints.

use std::time::Duration;

use super::super::output;
use crate::roles::RunningHub;
use runtime::Hub;

/// Prints the reconciliation totals of all systems.
pub(super) async fn print_totals(hub: &Hub, elapsed: Duration) -> anyhow::Result<()> {
    let lines = ledger::books::books(&hub.store, None, 0).await.map_err(|error| error.fault())?;
    let (received, gap) = lines.iter().fold((0, 0), |(received, gap), line| (received + line.received, gap + line.gap.abs()));
    let data = output::shell_quote(&hub.config.hub.data);
    output::say!(
        "\nThe hub has read {received} records from {} systems in {:.0} s. The reconciliation gap is {gap}.\n\
         Hotline calls and hospital bills keep arriving. Simulated banks answer asset queries.\n\
         吉林银行 has rejected some deliveries, which you can replay under 交换异常.\n\n\
         Commands that read the demo's data:\n  {program} books --data {data}\n  {program} dead list --data {data}",
        hub.adapters.len(),
        elapsed.as_secs_f32(),
        program = std::env::args().next().unwrap_or_else(|| "civilhub".to_owned()),
    );
    Ok(())
}

/// Prints how to open the console. On loopback this is a link that logs in without a password, and that is valid until the
/// demo stops.
pub(super) fn print_links(running: &RunningHub) {
    let Some(listen) = running.listen else { return };
    output::say!("The hub keeps running, and http://{listen} shows its status. Press Ctrl-C to stop it.\n");
    if listen.ip().is_loopback() {
        let token = running.hub.demo_token.get_or_init(auth::oidc::random_token);
        output::say!("Open the console:\n  http://{listen}/console/login/demo?token={token}");
    } else {
        let data = output::shell_quote(&running.hub.config.hub.data);
        output::say!(
            "The console is at http://{listen}/console. Other machines can reach it, so first create an account with \
             `civilhub console user add <name> --role administrator --division 220000 --data {data}`."
        );
    }
}
