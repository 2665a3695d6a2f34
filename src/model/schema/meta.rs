//! The meta-schema that validates schema files, including the custom keywords.

use jsonschema::Validator;
use serde_json::Value;

use errors::{Code, Fault};

/// A schema file is not valid JSON Schema 2020-12, or uses a keyword wrongly or one that is not allowed.
pub const BAD_SCHEMA: Code = Code::new(4003);

/// Validates schema files. Unknown keywords are rejected, so that a typo cannot silently disable a check.
pub(super) struct MetaSchema(Validator);

impl MetaSchema {
    /// Compiles the built-in meta-schema that validates schema files. Fails only if the binary was built with a broken
    /// meta-schema, which the tests would have found.
    pub(super) fn compile() -> Result<Self, Fault> {
        let broken = |cause: String| Fault::new(BAD_SCHEMA, format!("the built-in meta-schema is broken: {cause}"));
        let schema: Value = serde_json::from_str(include_str!("meta.json")).map_err(|error| broken(error.to_string()))?;
        let validator = jsonschema::options().offline().build(&schema).map_err(|error| broken(error.to_string()))?;
        Ok(Self(validator))
    }

    /// Returns all violations in a schema file. The messages may quote it, because schemas contain no personal data.
    pub(super) fn check(&self, file: &str, schema: &Value) -> Vec<Fault> {
        let errors = self.0.iter_errors(schema);
        errors
            .map(|error| {
                Fault::new(BAD_SCHEMA, error.to_string())
                    .in_file(file)
                    .at_pointer(error.instance_path().as_str())
                    .hint("see the keywords in the documentation of `schemas/`")
            })
            .collect()
    }
}
