//! The URLs of the lake and of its tables, from the setting and the names of datasets.

use url::Url;

use super::{
    error::{Error, LOCATION, SCHEMA},
    storage::{self, check_folder_name},
};
use errors::{Fault, Faults};

fn fault(message: String) -> Error {
    let fault = Fault::new(LOCATION, message).expected("a folder, or `s3://<bucket>/<folder>`");
    Error::from(Faults(vec![fault.hint("set `lake.url`")]))
}

/// Parses `lake.url`, which is a URL or the path of a folder.
pub(super) fn parse(root: &str) -> Result<Url, Error> {
    if root.contains("://") {
        return Url::parse(root).map_err(|error| fault(format!("`{root}` is not a URL: {error}")));
    }
    let path = std::path::absolute(root).map_err(|error| fault(format!("`{root}` is not a folder: {error}")))?;
    Url::from_directory_path(&path).map_err(|()| fault(format!("`{root}` is not a folder")))
}

/// Returns the lake's root as a URL with a trailing slash. Creates a local directory if it is missing.
pub(super) fn location(root: &str) -> Result<Url, Error> {
    storage::register();
    let url = parse(root)?;
    if url.scheme() == "file" {
        let path = url.to_file_path().map_err(|()| fault(format!("`{root}` is not a folder")))?;
        if let Some(misread) = check_folder_name(&path) {
            return Err(Faults(vec![misread]).into());
        }
        std::fs::create_dir_all(&path).map_err(|error| fault(format!("`{root}` cannot be created: {error}")))?;
        return Url::from_directory_path(path).map_err(|()| fault(format!("`{root}` is not a folder")));
    }
    if !deltalake_core::logstore::object_store_factories().iter().any(|factory| factory.key().scheme() == url.scheme()) {
        return Err(fault(format!("this build has no storage for `{}`", url.scheme())));
    }
    let mut url = url;
    if !url.path().ends_with('/') {
        url.set_path(&format!("{}/", url.path()));
    }
    Ok(url)
}

pub(super) fn table_url(root: &Url, dataset: &str) -> Result<Url, Error> {
    let plain =
        !dataset.is_empty() && dataset.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let fault = || {
        Faults(vec![
            Fault::new(SCHEMA, format!("`{dataset}` is not a valid dataset name")).expected("lower-case letters, digits and -"),
        ])
    };
    if !plain {
        return Err(fault().into());
    }
    let url = root.join(&format!("{dataset}/")).map_err(|_| fault())?;
    if let (true, Ok(path)) = (url.scheme() == "file", url.to_file_path()) {
        std::fs::create_dir_all(path).map_err(|error| Error::reason(dataset, error))?;
    }
    Ok(url)
}
