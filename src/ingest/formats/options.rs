//! Parses the options of sources and formats. All unknown names are reported at once, each with the closest known name.

use serde::de::DeserializeOwned;

use errors::{Code, Fault, nearest, without_value};
use model::clock;

/// An option is not known to this kind or format.
pub const UNKNOWN_OPTION: Code = Code::new(2003);
/// An option is missing, or its value has the wrong type or range.
pub const BAD_OPTION: Code = Code::new(2004);

/// Deserializes options into `T`, a struct with `deny_unknown_fields`.
///
/// # Errors
/// Returns an error for each unknown option, and one for the first value of the wrong type.
pub fn read<T: DeserializeOwned>(table: &toml::Table) -> Result<T, Vec<Fault>> {
    let mut rest = table.clone();
    let mut faults = Vec::new();
    loop {
        let error = match toml::Value::Table(rest.clone()).try_into::<T>() {
            Ok(read) if faults.is_empty() => return Ok(read),
            Ok(_) => return Err(faults),
            Err(error) => error,
        };
        // Serde stops at the first unknown field. Record it, remove it and try again.
        let message = error.message().to_owned();
        let mut quoted = message.split('`').skip(1).step_by(2);
        match quoted.next().filter(|name| message.starts_with("unknown field") && rest.contains_key(*name)) {
            Some(name) => {
                faults.push(unknown_name(UNKNOWN_OPTION, "option", name, &quoted.collect::<Vec<_>>()));
                rest.remove(name);
            }
            None => {
                // Use the full error text, which names the option. The short message does not.
                faults.push(Fault::new(BAD_OPTION, without_value(error.to_string().trim()).replace('\n', " ")));
                return Err(faults);
            }
        }
    }
}

/// Builds the error for an invalid value of an option.
pub fn invalid_option(option: &str, message: impl AsRef<str>) -> Fault {
    Fault::new(BAD_OPTION, format!("option `{option}`: {}", message.as_ref()))
}

/// Builds the error "unknown `kind` `name`", where `kind` is a noun such as "option" or "column". It lists the `known` names
/// and suggests the closest.
pub fn unknown_name(code: Code, kind: &str, name: &str, known: &[&str]) -> Fault {
    let fault = Fault::new(code, format!("unknown {kind} `{name}`")).expected(format!("one of `{}`", known.join("`, `")));
    match nearest(name, known) {
        Some(near) => fault.hint(format!("did you mean `{near}`?")),
        None => fault,
    }
}

/// An option that is either one string or a list of strings.
#[derive(Debug, Clone, serde::Deserialize)]
#[serde(untagged)]
pub enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl OneOrMany {
    pub fn into_vec(self) -> Vec<String> {
        match self {
            Self::One(one) => vec![one],
            Self::Many(many) => many,
        }
    }
}

/// Parses a duration such as `300`, `"2s"`, `"5m"`, `"1h"` or `"500ms"` into milliseconds. A bare number means seconds.
pub fn parse_duration_millis(text: &str) -> Option<i64> {
    let time = clock::duration(text).or_else(|| clock::duration(&format!("{text}s")))?;
    i64::try_from(time.as_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Sample {
        encoding: String,
        #[allow(dead_code, reason = "only its name matters here")]
        delimiter: Option<String>,
    }

    #[test]
    fn every_unknown_option_is_named_with_the_nearest_known_one() {
        let table = "encodng = 'x'\nencoding = 'y'\nzzz = 1".parse::<toml::Table>().unwrap();
        let faults = read::<Sample>(&table).unwrap_err();
        assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [UNKNOWN_OPTION; 2]);
        assert_eq!(faults[0].hint.as_deref(), Some("did you mean `encoding`?"));
        assert_eq!(faults[1].hint, None);
        assert_eq!(read::<Sample>(&"encoding = 'y'".parse().unwrap()).unwrap().encoding, "y");
    }

    #[test]
    fn missing_and_invalid_values_are_rejected() {
        assert_eq!(read::<Sample>(&toml::Table::new()).unwrap_err()[0].code, BAD_OPTION);
        assert_eq!(read::<Sample>(&"encoding = 1".parse().unwrap()).unwrap_err()[0].code, BAD_OPTION);
    }

    /// The value may be a secret, so the error must not contain it.
    #[test]
    fn type_error_names_the_option_but_not_its_value() {
        for (text, expected) in [
            ("parameters = [88776655]", "invalid type: integer, expected a string in `parameters`"),
            ("parameters = 'a, expected password=s3cret'", "invalid type: string, expected a sequence in `parameters`"),
        ] {
            let faults = read::<std::collections::BTreeMap<String, Vec<String>>>(&text.parse().unwrap()).unwrap_err();
            assert_eq!(faults[0].message, expected);
        }
    }

    #[test]
    fn durations_are_parsed_with_units() {
        let read = ["300", "2s", "5m", "1h", "500ms", "1d"].map(|text| parse_duration_millis(text).unwrap());
        assert_eq!(read, [300_000, 2_000, 300_000, 3_600_000, 500, 86_400_000]);
        assert_eq!((parse_duration_millis("5x"), parse_duration_millis("m"), parse_duration_millis("")), (None, None, None));
        assert_eq!(
            parse_duration_millis("9999999d"),
            Some(365_000 * clock::DAY_MS),
            "huge durations are capped, so subtracting them from today cannot overflow"
        );
    }
}
