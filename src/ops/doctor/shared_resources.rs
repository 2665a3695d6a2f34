//! Finds resources that two partners or adapters share by mistake, as when a file was copied and a variable was not renamed.
//! These are warnings, because they may be intended: a gateway may distribute one folder's files by name. The loader of partner
//! files rejects a shared mailbox token.

use std::{collections::BTreeMap, sync::Arc};

use adapter::spec::AdapterSpec;
use errors::{Code, Fault};
use exchange::is_folder;
use model::agreements::partner::{Partner, Transport};
use settings::Config;
use sources::secrets;

/// Error code: two partners share a folder, two adapters remove each other's files, or a partner and an adapter
/// write the same records.
pub const SHARED: Code = Code::new(8268);

/// Returns a warning for each pair of partners that share a folder, of adapters that remove each other's SFTP files, and of a
/// partner and an adapter that write the same records. Values are never quoted, because they may be secrets.
pub fn shared(config: &Config, adapters: &[Arc<AdapterSpec>], partners: &[Partner]) -> Vec<Fault> {
    let mut found = of_partners(partners);
    found.extend(of_adapters(config, adapters));
    found.extend(partners.iter().filter_map(|partner| same_source_warning(partner, adapters)));
    found
}

/// Warns if a partner submits a dataset that an adapter with the same slug also provides. They would overwrite each other's
/// records, since the slug is used as the source system. This is intended when a system migrates from files to submitting
/// batches through the API.
fn same_source_warning(partner: &Partner, adapters: &[Arc<AdapterSpec>]) -> Option<Fault> {
    let (slug, adapter) = (&partner.slug, adapters.iter().find(|spec| spec.slug.as_str() == partner.slug)?);
    let mut datasets = adapter.objects.iter().flat_map(|object| &object.datasets);
    let dataset = datasets.find(|dataset| partner.sends.contains_key(dataset.as_str()))?;
    let message = format!("partner and adapter `{slug}` both provide `{dataset}`, so they overwrite each other's records");
    Some(
        Fault::new(SHARED, message)
            .in_file(format!("{slug}.toml"))
            .hint("unless they are one system, give the partner another slug"),
    )
}

fn of_partners(partners: &[Partner]) -> Vec<Fault> {
    let mut owners: BTreeMap<String, &str> = BTreeMap::new();
    let mut found = Vec::new();
    for partner in partners {
        let (slug, used) = (partner.slug.as_str(), folders(partner));
        if let Some(other) = used.iter().find_map(|value| owners.get(value)) {
            let message = format!("`{other}` and `{slug}` have the same folder: each can read what is meant for the other");
            found.push(Fault::new(SHARED, message).in_file(format!("{slug}.toml")).hint("give each its own folder"));
        }
        owners.extend(used.into_iter().map(|value| (value, slug)));
    }
    found
}

/// Returns the URLs of the folders in which a partner receives verification queries and deliveries. One partner may use the
/// same folder for both, because the file names differ.
fn folders(partner: &Partner) -> Vec<String> {
    let queries = partner.query.as_ref().filter(|query| partner.answers.is_some() && is_folder(query));
    let deliveries = match &partner.transport {
        Transport::Files(files) => Some(&files.folder),
        _ => None,
    };
    queries.into_iter().chain(deliveries).map(|folder| folder.url.trim_end_matches('/').to_owned()).collect()
}

/// The SFTP folder and file patterns that an adapter downloads.
struct SftpFetch<'a> {
    spec: &'a AdapterSpec,
    folder: String,
    /// Patterns of files and archives, in lower case.
    names: Vec<String>,
    removes: bool,
}

impl<'a> SftpFetch<'a> {
    fn of(config: &Config, spec: &'a AdapterSpec) -> Option<Self> {
        let mut source = spec.source.clone();
        source.retain(|name, _| name == "sftp");
        let source = secrets::resolve(&source, &config.env).ok()?;
        let folder = source.get("sftp")?.as_str()?.trim_end_matches('/').to_owned();
        let configured = spec.objects.iter().filter_map(|one| one.options.get("archive").or_else(|| one.options.get("files")));
        let patterns = configured.flat_map(|value| match value {
            toml::Value::Array(list) => list.as_slice(),
            one => std::slice::from_ref(one),
        });
        let names = patterns.filter_map(toml::Value::as_str).map(str::to_lowercase).collect();
        Some(Self { spec, folder, names, removes: spec.source.get("sftp_remove").and_then(toml::Value::as_bool) == Some(true) })
    }

    /// Returns whether two adapters fetch the same files and at least one removes them. If neither removes files, both get
    /// all of them.
    fn competes_with(&self, other: &Self) -> bool {
        (self.removes || other.removes) && self.folder == other.folder && self.names.iter().any(|name| other.names.contains(name))
    }
}

fn of_adapters(config: &Config, adapters: &[Arc<AdapterSpec>]) -> Vec<Fault> {
    // A disconnected adapter, such as a system's predecessor, fetches nothing.
    let systems = &config.hub.systems;
    let connected = adapters.iter().filter(|spec| systems.is_empty() || systems.iter().any(|name| name == spec.slug.as_str()));
    let all: Vec<SftpFetch<'_>> = connected.filter_map(|spec| SftpFetch::of(config, spec)).collect();
    let mut found = Vec::new();
    for (at, one) in all.iter().enumerate() {
        let Some(other) = all[..at].iter().find(|other| one.competes_with(other)) else { continue };
        let message = format!(
            "`{}` and `{}` fetch the same files from one SFTP folder, so each misses the files that the other removes",
            other.spec.slug, one.spec.slug
        );
        let fault = Fault::new(SHARED, message).in_file(one.spec.dir.join("adapter.toml").display().to_string());
        found.push(fault.hint("give each its own folder or `files` pattern, or remove `sftp_remove` from both"));
    }
    found
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// A copied partner file may keep the original's folder variable.
    #[test]
    fn reports_partners_that_share_a_folder() {
        let (dir, config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let folder = |url: &str| format!("kind = 'file'\nurl = '{url}'");
        let with_query =
            |url: &str| format!("{}\n[query]\nurl = '{url}'\n[provider]\nanswers = ['DEPOSIT']", folder("file:///own"));
        let none = "kind = 'mailbox'".to_owned();
        for (first, second, is_reported) in [
            (folder("file:///out"), folder("file:///out/"), true),
            (folder("file:///out"), with_query("file:///out"), true),
            (folder("file:///out"), with_query("file:///own"), false),
            (none.clone(), none, false),
        ] {
            for (slug, transport) in [("a", &first), ("b", &second)] {
                let text = format!(
                    "slug = '{slug}'\nname = 'P'\n[transport]\n{transport}\n[[agreement]]\nid = 'a'\ndataset = 'asset-query'\n\
                     purpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-01-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n\
                     when = 'requested'\n[agreement.fields]\nquery_no = 'plain'\n"
                );
                fs::write(dir.path().join(format!("{slug}.toml")), text).unwrap();
            }
            let read = Agreements::load(dir.path(), &AgreementKeys::new([1; 32])).unwrap();
            let found = shared(&config, &[], read.partners());
            assert_eq!(found.len(), usize::from(is_reported), "{first} {second}");
            assert!(found.iter().all(|fault| fault.message.starts_with("`a` and `b`")));
            let text = format!("{found:?}");
            assert!(!text.contains("file:/"));
        }
    }

    /// A partner's record would replace the one with the same key in the system of the same name.
    #[test]
    fn reports_a_partner_and_adapter_with_the_same_slug_and_dataset() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let funeral = [Arc::new(AdapterSpec::load(&root.join("adapters/funeral")).unwrap())];
        let read = Agreements::load(&root.join("config/partners"), &AgreementKeys::new([1; 32]).with_lookup(|_| None)).unwrap();
        for (slug, dataset, is_reported) in
            [("funeral", "funeral-record", true), ("funeral", "donation", false), ("a-home", "funeral-record", false)]
        {
            let mut partner = read.partners()[0].clone();
            (partner.slug, partner.sends) = (slug.to_owned(), BTreeMap::from([(dataset.to_owned(), "no".to_owned())]));
            assert_eq!(same_source_warning(&partner, &funeral).is_some(), is_reported, "{slug} {dataset}");
        }
    }

    /// Each adapter would get only the files that it reaches first.
    #[test]
    fn reports_adapters_that_remove_each_others_files() {
        let mut config = Config::load(None, None).unwrap();
        config.env.insert("SHARED_SFTP".to_owned(), "sftp://u@a/out/".to_owned());
        let funeral = AdapterSpec::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters/funeral")).unwrap();
        let adapter = |folder: &str, files: toml::Value, removes: bool| {
            let mut spec = funeral.clone();
            spec.source.insert("sftp".to_owned(), folder.into());
            spec.source.insert("sftp_remove".to_owned(), removes.into());
            spec.objects[0].options.insert("files".to_owned(), files);
            Arc::new(spec)
        };
        let first = adapter("${SHARED_SFTP}", "HH*.DBF".into(), false);
        for (folder, files, removes, is_reported) in [
            ("sftp://u@a/out", "hh*.dbf", true, true),
            ("sftp://u@a/out", "hh*.dbf", false, false),
            ("sftp://u@a/out", "GH*.DBF", true, false),
            ("sftp://v@a/out", "hh*.dbf", true, false),
        ] {
            let both = [Arc::clone(&first), adapter(folder, vec![files].into(), removes)];
            assert_eq!(shared(&config, &both, &[]).len(), usize::from(is_reported), "{folder} {files} {removes}");
        }
        let both = [first, adapter("sftp://u@a/out", "hh*.dbf".into(), true)];
        config.hub.systems = vec!["marriage".to_owned()];
        assert!(shared(&config, &both, &[]).is_empty(), "they are not connected");
    }
}
