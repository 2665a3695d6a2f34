//! Deserializers for lists and durations in settings.

use std::time::Duration;

use serde::Deserialize;

use model::clock;

/// Deserializes a list of names, or a comma-separated string as given in an environment variable.
pub(super) fn names<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Names {
        List(Vec<String>),
        Text(String),
    }
    let split = |text: &str| text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
    Ok(match Names::deserialize(deserializer)? {
        Names::List(list) => list,
        Names::Text(text) => split(&text),
    })
}

pub(super) fn duration<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    as_duration(&String::deserialize(deserializer)?)
}

/// Deserializes a duration. An empty string gives `None`.
pub(super) fn duration_if_any<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(deserializer)?;
    (!text.trim().is_empty()).then(|| as_duration(&text)).transpose()
}

fn as_duration<E: serde::de::Error>(text: &str) -> Result<Duration, E> {
    clock::duration(text).ok_or_else(|| E::custom(format!("`{text}` is not a duration such as 500ms, 20s, 5m or 400d")))
}
