//! The demo's simulated legacy systems: SQLite databases, loopback servers and webhook senders.

use std::{path::Path, sync::Arc};

use adapter::spec::AdapterSpec;
use simulate::{
    Error,
    serve::{
        mock::MockServer,
        pull::{self, ASSIST_HALL, ELDERCARE, VOLUNTEER},
        push::{self, WEBHOOKS},
        soap::{self, SERVICES},
    },
    systems::{
        disability_subsidy, econ_verify, hotline, marriage, relief_donation, rural_dibao, social_org, temp_aid, urban_dibao,
    },
};

/// The secret shared by the demo's webhook senders and the hub, which both run in this process.
const PUSH_SECRET: &str = "demo-push-secret";

const DATABASES: [(&str, &str); 8] = [
    (urban_dibao::SLUG, urban_dibao::DATABASE),
    (rural_dibao::SLUG, rural_dibao::DATABASE),
    (temp_aid::SLUG, temp_aid::DATABASE),
    (econ_verify::SLUG, econ_verify::DATABASE),
    (marriage::SLUG, marriage::DATABASE),
    (relief_donation::SLUG, relief_donation::DATABASE),
    (disability_subsidy::SLUG, disability_subsidy::DATABASE),
    (social_org::SLUG, social_org::DATABASE),
];

/// Starts mock HTTP and SOAP servers for the simulated source systems in `dir`. Returns the servers, and the names and values
/// of the `${NAME}` variables that the adapter files need.
pub async fn start(dir: &Path) -> Result<(Vec<MockServer>, Vec<(String, String)>), Error> {
    let mut values = Vec::new();
    for (slug, file) in DATABASES {
        let path = dir.join(slug).join(file);
        let path = std::path::absolute(&path).map_err(Error::file(&path))?;
        values.push((variable(slug, "URL"), settings::sqlite::url(&path)));
    }
    let mut mocks = Vec::new();
    for system in [ASSIST_HALL, ELDERCARE, VOLUNTEER] {
        let mock = pull::serve(dir, system, ([127, 0, 0, 1], 0).into()).await?;
        values.push((variable(system.slug, "URL"), format!("http://{}", mock.address)));
        values.push((variable(system.slug, "TOKEN"), pull::TOKEN.to_owned()));
        mocks.push(mock);
    }
    for slug in SERVICES {
        let mock = soap::serve(dir, slug, ([127, 0, 0, 1], 0).into()).await?;
        values.push((variable(slug, "URL"), format!("http://{}/", mock.address)));
        values.push((variable(slug, "USER"), soap::USER.to_owned()));
        values.push((variable(slug, "PASSWORD"), soap::USER.to_owned()));
        mocks.push(mock);
    }
    for webhook in WEBHOOKS {
        values.push((format!("{}_SECRET", webhook.secret), PUSH_SECRET.to_owned()));
    }
    Ok((mocks, values))
}

/// Posts the simulated webhook bodies in `dir` to the hub at the URL `base`, one source system after the other. Skips systems
/// that have no adapter in `adapters`.
pub async fn push(dir: &Path, base: &str, adapters: &[Arc<AdapterSpec>]) -> Result<(), Error> {
    for webhook in WEBHOOKS {
        if adapters.iter().any(|adapter| adapter.slug.as_str() == webhook.slug) {
            push::push(dir, webhook, base, PUSH_SECRET, &|_| {}).await?;
        }
    }
    Ok(())
}

/// Posts only the hotline's webhook bodies in `dir`, like [`push`].
pub async fn push_hotline(dir: &Path, base: &str, adapters: &[Arc<AdapterSpec>]) -> Result<(), Error> {
    let hotline: Vec<_> = adapters.iter().filter(|adapter| adapter.slug.as_str() == hotline::SLUG).cloned().collect();
    push(dir, base, &hotline).await
}

/// Builds a variable name from a system's slug and a suffix: `assist-hall` and `URL` give `ASSIST_HALL_URL`.
fn variable(slug: &str, suffix: &str) -> String {
    format!("{}_{suffix}", slug.replace('-', "_").to_uppercase())
}
