//! Finds settings that have no effect because of another setting, where their author would be misled about where records go
//! or how they are stored. These are warnings. The loader of partner files rejects those that would disclose records. Settings that
//! fail visibly or only tune performance are not reported.

use std::sync::Arc;

use adapter::spec::AdapterSpec;
use community::partners::{PLATFORM, WORK};
use errors::{Code, Fault};
use model::agreements::partner::{Partner, QueryEndpoint, Transport};
use settings::{BusKind, Config, ignored_tls::parameters};
use sources::secrets;

/// A setting has no effect because of another.
pub const NO_EFFECT: Code = Code::new(8267);

/// The permissions that a partner file's `may` can grant.
const PERMISSIONS: [&str; 4] = ["settlement", "verification", WORK, PLATFORM];

/// Returns a warning for each ineffective setting of the hub, its adapters and its partners. Values are never quoted, because
/// they may contain passwords.
pub fn ineffective_settings(config: &Config, adapters: &[Arc<AdapterSpec>], partners: &[Partner]) -> Vec<Fault> {
    let mut found = of_hub(config);
    found.extend(adapters.iter().flat_map(|spec| of_adapter(config, spec)));
    for partner in partners {
        found.extend(of_partner(partner).into_iter().map(|fault| fault.in_file(format!("{}.toml", partner.slug))));
    }
    found
}

fn no_effect_warning(setting: &str, reason: &str, hint: &str) -> Fault {
    Fault::new(NO_EFFECT, format!("{setting} has no effect: {reason}")).hint(format!("{hint}, or remove the setting"))
}

/// Builds a warning for each rule that applies. A rule is (applies, setting, actual behaviour, remedy).
fn warnings_for_rules(rules: &[(bool, &str, &str, &str)]) -> Vec<Fault> {
    rules
        .iter()
        .filter(|(applies, ..)| *applies)
        .map(|(_, setting, reason, hint)| no_effect_warning(setting, reason, hint))
        .collect()
}

fn of_hub(config: &Config) -> Vec<Fault> {
    let (bus, tls, retention) = (&config.bus, &config.tls, &config.retention);
    let is_embedded = bus.kind == BusKind::Embedded;
    // `partners_only` is not checked: the chart's pods share one file, and only the pods of one role have the TLS address.
    let has_files = [&tls.certificate, &tls.key, &tls.client_ca].iter().any(|file| !file.as_os_str().is_empty());
    let mut found = warnings_for_rules(&[
        (is_embedded && !bus.url.is_empty(), "`bus.url`", "the hub runs on the embedded bus", "set `bus.kind` to `rabbitmq`"),
        (has_files && tls.listen.is_empty(), "`[tls]`", "the hub serves plain HTTP only", "set `tls.listen`"),
        (
            retention.receipts.is_some() && retention.ledger.is_none(),
            "`retention.receipts`",
            "no more ledger rows are archived, so their receipts are kept",
            "set `retention.ledger`",
        ),
    ]);
    found.extend(schema_parameters("`store.url`", &config.store.url));
    found
}

fn of_adapter(config: &Config, spec: &AdapterSpec) -> Vec<Fault> {
    let mut source = spec.source.clone();
    source.retain(|name, _| name == "url");
    let source = secrets::resolve(&source, &config.env).unwrap_or_default();
    let found = schema_parameters("`url`", source.get("url").and_then(toml::Value::as_str).unwrap_or_default());
    found.into_iter().map(|fault| fault.in_file(spec.dir.join("adapter.toml").display().to_string())).collect()
}

/// Warns about URL parameters that select a schema in other PostgreSQL clients but that sqlx ignores.
fn schema_parameters(setting: &str, url: &str) -> Vec<Fault> {
    let is_schema = |(name, value): &(&str, &str)| {
        url.starts_with("postgres")
            && matches!(name.to_lowercase().as_str(), "currentschema" | "search_path" | "schema")
            && *value != "public"
    };
    let reason = "tables are resolved through the user's own search path";
    let hint = "use `options=-csearch_path%3DNAME` once the tables are in that schema";
    parameters(url)
        .filter(is_schema)
        .map(|(name, _)| no_effect_warning(&format!("`{name}` in {setting}"), reason, hint))
        .collect()
}

fn of_partner(partner: &Partner) -> Vec<Fault> {
    let query = partner.query.as_ref().filter(|query| !query.url.is_empty());
    let is_off_sftp = |endpoint: &QueryEndpoint| endpoint.sftp.is_some() && !endpoint.url.starts_with("sftp:");
    let files_are_off_sftp = matches!(&partner.transport, Transport::Files(files) if is_off_sftp(&files.folder));
    let mut found = warnings_for_rules(&[
        (
            partner.persons_per_day.is_some() && !partner.may("settlement"),
            "`persons_per_day`",
            "it limits settlement calls only",
            "limit lookups with the agreement's `questions_per_day`",
        ),
        (query.is_some() && partner.answers.is_none(), "`[query]`", "no verification queries this partner", "add `[provider]`"),
        (query.is_some_and(is_off_sftp), "`host_key` of `[query]`", "`url` is not an SFTP folder", "use an `sftp://` URL"),
        (files_are_off_sftp, "`host_key` of `[transport]`", "files are written to a local folder", "use an `sftp://` URL"),
    ]);
    found.extend(unknown_permissions(&partner.may));
    found
}

fn unknown_permissions(may: &[String]) -> Vec<Fault> {
    let (unknown, all) = (
        may.iter().filter(|permission| !PERMISSIONS.contains(&permission.as_str())),
        format!("the permissions are {}", PERMISSIONS.join(", ")),
    );
    unknown
        .map(|permission| {
            Fault::new(NO_EFFECT, "an item of `may` has no effect: there is no such permission").suggest_closest(
                permission,
                PERMISSIONS,
                &all,
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    fn settings(found: &[Fault]) -> Vec<&str> {
        found.iter().map(|fault| fault.message.split_once(" has no effect").unwrap().0).collect()
    }

    /// A broker URL or a certificate alone does not enable RabbitMQ or TLS.
    #[test]
    fn hub_settings_are_reported_until_their_feature_is_enabled() {
        let mut config = Config::load(None, None).unwrap();
        assert!(of_hub(&config).is_empty());
        config.bus.url = "amqp://u:geheim@a/v".to_owned();
        config.tls.client_ca = "partners.pem".into();
        config.retention.ledger = None;
        let found = ineffective_settings(&config, &[], &[]);
        assert_eq!(settings(&found), ["`bus.url`", "`[tls]`", "`retention.receipts`"]);
        assert!(!format!("{found:?}").contains("geheim"));
        config.bus.kind = BusKind::Rabbitmq;
        config.tls.listen = "127.0.0.1:8443".to_owned();
        config.retention.ledger = config.retention.receipts;
        assert!(of_hub(&config).is_empty());
    }

    #[test]
    fn a_misspelt_permission_is_reported_with_a_suggestion() {
        let found = unknown_permissions(&["settlement".to_owned(), "service-wrk".to_owned()]);
        assert_eq!(found.iter().map(|fault| fault.hint.as_deref()).collect::<Vec<_>>(), [Some("did you mean `service-work`?")]);
    }

    #[test]
    fn a_source_url_is_checked_after_resolving_variables() {
        let mut config = Config::load(None, None).unwrap();
        let mut spec = AdapterSpec::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters/funeral")).unwrap();
        spec.source.insert("url".to_owned(), "${MOOT_URL}".into());
        assert!(of_adapter(&config, &spec).is_empty());
        config.env.insert("MOOT_URL".to_owned(), "postgres://u@a/b?currentSchema=hub".to_owned());
        assert_eq!(settings(&ineffective_settings(&config, &[Arc::new(spec)], &[])), ["`currentSchema` in `url`"]);
    }

    #[test]
    fn reports_partner_settings_without_effect() {
        let (dir, mailbox) = (tempfile::tempdir().unwrap(), "kind = 'mailbox'");
        let folder = |url: &str| format!("kind = 'file'\nurl = '{url}'\nkey_file = 'k'\nhost_key = 'h'");
        let (disk, server) = (folder("file:///out"), folder("sftp://u@a/out"));
        let called = "[query]\nurl = 'https://a/q'\nkey_file = 'k'\nhost_key = 'h'";
        for (top, transport, terms, expected) in [
            ("", mailbox, "authorisation = true\nwhen = 'requested'", vec![]),
            ("persons_per_day = 5", mailbox, "", vec!["`persons_per_day`"]),
            ("codes = ['1']\npersons_per_day = 5\nmay = ['settlement']", mailbox, "", vec![]),
            ("codes = ['1']", mailbox, "own = 'name'", vec![]),
            (called, mailbox, "", vec!["`[query]`", "`host_key` of `[query]`"]),
            ("", disk.as_str(), "", vec!["`host_key` of `[transport]`"]),
            ("", server.as_str(), "", vec![]),
        ] {
            let text = format!(
                "slug = 'bank'\nname = 'Bank'\n{top}\n[transport]\n{transport}\n[[agreement]]\nid = 'a'\ndataset = 'person'\n\
                 purpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-01-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n\
                 {terms}\n[agreement.fields]\nname = 'plain'\n"
            );
            fs::write(dir.path().join("bank.toml"), &text).unwrap();
            let read = Agreements::load(dir.path(), &AgreementKeys::new([1; 32])).unwrap();
            assert_eq!(settings(&of_partner(&read.partners()[0])), expected, "{text}");
        }
    }
}
