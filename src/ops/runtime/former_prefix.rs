//! Works out, once after an upgrade, which `dataschema` prefix each existing partner has been receiving.
//!
//! Version 0.2 did not store the prefix. It computed it at every start from the `[http]` settings and from the `envelope` key of the
//! partner file, so this module repeats that computation before anything is delivered.

use std::{collections::BTreeMap, path::Path};

use control::dataschema;
use db::{Error, Store};
use files::text_file;
use model::agreements::last_known_good::LastKnownGood;
use settings::{ANY_HOST, Config};

/// The variable that gives the hub's URL under version 0.2, for an operator who changes `[http]` together with the upgrade.
const FORMER_URL: &str = "CIVILHUB_FORMER_URL";

/// The last good copies of the partner files, which show what the previous version ran with.
pub struct FormerFiles(BTreeMap<String, String>);

impl FormerFiles {
    /// Reads the last known good copies of the partner files from the data folder. Call this before the partners are loaded,
    /// because loading overwrites the copies.
    pub fn read(config: &Config) -> Self {
        let files = text_file::tomls(LastKnownGood::in_data(&config.hub.data).folder()).unwrap_or_default();
        let entry = |file: &Path| Some((file.file_stem()?.to_str()?.to_owned(), text_file::read(file).ok()?));
        Self(files.iter().filter_map(|file| entry(file)).collect())
    }

    /// Stores the URL prefix that version 0.2 put in the CloudEvents `dataschema` attribute, for every partner that received
    /// events before the upgrade. Later calls change nothing.
    ///
    /// # Errors
    /// The database failed.
    pub async fn store_prefixes(&self, config: &Config, store: &Store) -> Result<(), Error> {
        for partner in dataschema::unresolved(store).await? {
            let prefix = if self.had_bare_names(config, &partner) { String::new() } else { former_url(config) };
            dataschema::resolve(store, &partner, &prefix).await?;
        }
        Ok(())
    }

    /// Returns whether version 0.2 sent this partner `dataschema` values without a URL prefix, because its partner file lacked
    /// `envelope = "standard"`. The file's last known good copy is preferred to the current file. If neither is readable the
    /// result is false, as it is for all shipped partner files.
    fn had_bare_names(&self, config: &Config, partner: &str) -> bool {
        let current = || text_file::read(config.paths.partners.join(format!("{partner}.toml"))).ok();
        let file = self.0.get(partner).cloned().or_else(current).and_then(|text| text.parse::<toml::Table>().ok());
        file.is_some_and(|file| file.get("envelope").and_then(toml::Value::as_str).map(str::trim) != Some("standard"))
    }
}

/// Returns the URL prefix of the CloudEvents `dataschema` attribute as version 0.2 computed it. This must not follow later
/// changes of [`Config::schemas_url`].
fn former_url(config: &Config) -> String {
    let http = &config.http;
    let configured = config.variable(FORMER_URL).filter(|url| !url.is_empty()).unwrap_or_else(|| http.url.clone());
    let origin = match http.hosts.iter().find(|host| *host != ANY_HOST) {
        _ if !configured.is_empty() => configured.trim_end_matches('/').to_owned(),
        Some(host) => format!("https://{host}"),
        None => format!("http://{}", http.listen),
    };
    format!("{origin}/v1/schemas")
}
