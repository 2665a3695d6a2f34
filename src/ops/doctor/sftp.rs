//! Checks the SFTP servers of sources and partners: host key, login and folder listing.

use std::time::Duration;

use super::{Category, Check, Finding};
use errors::Fault;
use exchange::file_transport;
use model::agreements::partner::{Partner, QueryEndpoint, Transport};
use sources::file::sftp::{RemoteConnection, RemoteFolder, SFTP_UNREACHABLE};

/// Total timeout for the handshake, login and listings.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the checks of the SFTP folders in which partners receive deliveries or queries.
pub(super) fn checks(partners: &[Partner]) -> Vec<Check> {
    let mut checks = Vec::new();
    for partner in partners {
        if let Transport::Files(files) = &partner.transport {
            checks.extend(check(format!("the folder of partner `{}`", partner.slug), &files.folder));
        }
        if let Some(query) = partner.query.as_ref().filter(|_| partner.answers.is_some()) {
            checks.extend(check(format!("the query folder of `{}`", partner.slug), query));
        }
    }
    checks
}

fn check(description: String, endpoint: &QueryEndpoint) -> Option<Check> {
    let endpoint = endpoint.url.starts_with("sftp:").then(|| endpoint.clone())?;
    Some(Check::new(Category::Partners, description.clone(), TIMEOUT.as_secs() + 5, async move {
        match file_transport::server(&endpoint) {
            Ok(target) => vec![probe_server(Category::Partners, &description, &target, &["out", "in"]).await],
            Err(faults) => faults.iter().map(|fault| failed(Category::Partners, &description, fault)).collect(),
        }
    }))
}

/// Logs in to an SFTP server as the hub would, lists `folders` under its base path, and returns the outcome as a finding. No
/// file is downloaded or uploaded.
pub(super) async fn probe_server(category: Category, description: &str, target: &RemoteFolder, folders: &[&str]) -> Finding {
    let description = format!("{description} at {}:{}", target.host, target.port);
    match tokio::time::timeout(TIMEOUT, Box::pin(list(target, folders))).await {
        Ok(Ok(())) => Finding::ok(category, format!("{description} accepts the hub's login")),
        Ok(Err(fault)) => failed(category, &description, &fault),
        Err(_) => {
            let message = format!("{description}: the SFTP server did not respond within {} s", TIMEOUT.as_secs());
            Finding::fail(category, SFTP_UNREACHABLE, message, "check the address and the network, and that it is an SSH server")
        }
    }
}

async fn list(target: &RemoteFolder, folders: &[&str]) -> Result<(), Fault> {
    let connection = RemoteConnection::open(target).await.map_err(sources::Error::fault)?;
    let listed = async {
        for folder in folders {
            let path = format!("{}/{folder}", target.path.trim_end_matches('/'));
            let named = |error: sources::Error| {
                let fault = error.fault();
                Fault { message: format!("{} (`{path}`)", fault.message), ..fault }
            };
            connection.list(&path, |_| false).await.map_err(named)?;
        }
        Ok(())
    };
    let listed = listed.await;
    connection.close().await;
    listed
}

fn failed(category: Category, description: &str, fault: &Fault) -> Finding {
    let finding = Finding::fault(category, fault);
    Finding { message: format!("{description}: {}", finding.message), ..finding }
}
