//! Implements VRL's function traits for the hub's own mapping functions.

use std::cell::RefCell;

use vrl::compiler::{prelude::*, state::TypeState};

use super::{HMAC_SECRET, InfallibleFunction, lookups::FILLER_DATE};
use crate::{convert, invisible_chars};
use model::china::{InvalidValue, keyed_hash::KeyedHash};

/// Calls `use_text` with a scalar value as a string. Numbers and booleans are formatted, and timestamps become RFC 3339.
/// Returns `None` for values without a string form.
pub(super) fn with_text<T>(value: &Value, use_text: impl FnOnce(&str) -> T) -> Option<T> {
    match value {
        Value::String(text) => Some(use_text(text)),
        Value::Bytes(bytes) => std::str::from_utf8(bytes).ok().map(use_text),
        Value::Integer(integer) => Some(use_text(&integer.to_string())),
        Value::Float(float) => Some(use_text(&float.to_string())),
        Value::Boolean(value) => Some(use_text(if *value { "true" } else { "false" })),
        Value::Timestamp(moment) => {
            convert::timestamp(moment.timestamp(), moment.timestamp_subsec_millis()).ok().map(|text| use_text(&text))
        }
        // An element of XML with attributes, such as `xsi:type`.
        Value::Object(members) if members.keys().all(|name| name.starts_with(['@', '#'])) => match members.get("#text")? {
            Value::String(text) => Some(use_text(text)),
            Value::Bytes(bytes) => std::str::from_utf8(bytes).ok().map(use_text),
            _ => None,
        },
        _ => None,
    }
}

pub(super) fn not_text_error(value: &Value) -> ExpressionError {
    let problem = if value.is_null() { "the value is missing" } else { "the value is neither text nor a number" };
    format!("{problem}; expected text or a number").into()
}

const VALUE: &[Parameter] = &[Parameter::required("value", kind::ANY, "The value.")];

/// The definition of a hub function as registered with VRL.
#[derive(Debug, Clone, Copy)]
pub(super) struct HubFunction {
    pub(super) name: &'static str,
    pub(super) usage: &'static str,
    pub(super) form: FunctionForm,
}

/// The signature and implementation of a hub function.
#[derive(Debug, Clone, Copy)]
pub(super) enum FunctionForm {
    /// A fallible function of one string.
    Unary(fn(&str) -> Result<String, InvalidValue>),
    Plain(InfallibleFunction),
    /// A function with its own parameter list and compile step.
    Lookup(&'static [Parameter], Compile),
}

type Compile = fn(&TypeState, &mut FunctionCompileContext, ArgumentList) -> Compiled;

impl Function for HubFunction {
    fn identifier(&self) -> &'static str {
        self.name
    }
    fn description(&self) -> &'static str {
        self.usage
    }
    fn category(&self) -> &'static str {
        "Hub"
    }
    fn return_kind(&self) -> u16 {
        if matches!(self.form, FunctionForm::Plain(InfallibleFunction::Is(_))) || self.name == FILLER_DATE {
            kind::BOOLEAN
        } else {
            kind::BYTES
        }
    }
    fn examples(&self) -> &'static [Example] {
        &[]
    }
    fn parameters(&self) -> &'static [Parameter] {
        match self.form {
            FunctionForm::Unary(_) | FunctionForm::Plain(_) => VALUE,
            FunctionForm::Lookup(parameters, _) => parameters,
        }
    }
    fn compile(&self, state: &TypeState, ctx: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
        match self.form {
            FunctionForm::Unary(call) => {
                let aborts_on_error = ctx
                    .get_external_context::<invisible_chars::ScriptText>()
                    .is_some_and(|calls| calls.aborts_on_error(ctx.span().start()));
                Ok(UnaryCall { value: arguments.required("value"), call, aborts_on_error }.into())
            }
            FunctionForm::Plain(plain) => Ok(PlainCall { value: arguments.required("value"), plain }.into()),
            FunctionForm::Lookup(_, compile) => compile(state, ctx, arguments),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct UnaryCall {
    pub(super) value: Box<dyn Expression>,
    pub(super) call: fn(&str) -> Result<String, InvalidValue>,
    /// Whether the call is written with `!`, so that a failure rejects the row.
    pub(super) aborts_on_error: bool,
}

impl UnaryCall {
    pub(super) fn apply(
        call: fn(&str) -> Result<String, InvalidValue>,
        value: &Value,
        aborts_on_error: bool,
        ctx: &Context,
    ) -> Resolved {
        let mut result = with_text(value, call).ok_or_else(|| not_text_error(value))?;
        if result.is_err() && aborts_on_error && ctx.target().get_secret(invisible_chars::LENIENT).is_some() {
            result = with_text(value, |text| call(&text.replace(invisible_chars::REMOVABLE_CHARS, ""))).unwrap_or(result);
        }
        result.map(Value::from).map_err(|invalid| invalid.to_string().into())
    }
}

impl FunctionExpression for UnaryCall {
    fn resolve(&self, ctx: &mut Context) -> Resolved {
        let value = self.value.resolve(ctx)?;
        Self::apply(self.call, &value, self.aborts_on_error, ctx)
    }
    fn type_def(&self, _: &TypeState) -> TypeDef {
        TypeDef::bytes().fallible()
    }
}

#[derive(Debug, Clone)]
pub(super) struct PlainCall {
    pub(super) value: Box<dyn Expression>,
    pub(super) plain: InfallibleFunction,
}

impl FunctionExpression for PlainCall {
    fn resolve(&self, ctx: &mut Context) -> Resolved {
        let value = self.value.resolve(ctx)?;
        Ok(match self.plain {
            InfallibleFunction::Text(call) => with_text(&value, call).unwrap_or_default().into(),
            InfallibleFunction::Hmac => with_text(&value, |text| hmac_hex(ctx, text)).unwrap_or_default().into(),
            InfallibleFunction::Is(predicate) => eval_predicate(&value, predicate).into(),
        })
    }
    fn type_def(&self, _: &TypeState) -> TypeDef {
        if matches!(self.plain, InfallibleFunction::Is(_)) {
            TypeDef::boolean().infallible()
        } else {
            TypeDef::bytes().infallible()
        }
    }
}

fn eval_predicate(value: &Value, predicate: fn(&str) -> bool) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => {
            with_text(value, predicate).unwrap_or_else(|| fields.iter().all(|(name, value)| is_marker(name, value)))
        }
        value => with_text(value, predicate).unwrap_or(false),
    }
}

/// Returns whether an XML attribute only describes its element and carries no data. These are `@type`, `@space`, a boolean
/// `@nil` or `@null`, and a `@class` that names a JSON type.
fn is_marker(name: &str, value: &Value) -> bool {
    let is_one_of =
        |words: &[&str]| value.as_bytes().is_some_and(|text| words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes())));
    match name {
        "@type" | "@space" => true,
        "@nil" | "@null" | "@NULL" => is_one_of(&["true", "1", "false"]),
        "@class" => is_one_of(&["string", "object", "array"]),
        _ => false,
    }
}

fn hmac_hex(ctx: &Context, text: &str) -> String {
    thread_local! {
        /// The most recently used key, in hex and as an initialized hasher. It is cached because initializing costs more than
        /// hashing.
        static CACHED_HASHER: RefCell<Option<(String, KeyedHash)>> = const { RefCell::new(None) };
    }
    // The key is always present, because `MapRuntime` cannot be created without one.
    let Some(key) = ctx.target().get_secret(HMAC_SECRET).filter(|_| !text.is_empty()) else { return String::new() };
    CACHED_HASHER.with_borrow_mut(|ready| {
        if ready.as_ref().is_none_or(|(known, _)| known != key) {
            *ready = hex::decode(key).ok().map(|bytes| (key.to_owned(), KeyedHash::new(&bytes)));
        }
        ready.as_ref().map(|(_, hash)| hash.hex(text)).unwrap_or_default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An empty element with `NULL="TRUE"` must count as blank and not as an invalid date.
    #[test]
    fn null_and_type_attributes_are_blank_but_others_are_not() {
        for (name, value, is_blank) in [
            ("@NULL", "TRUE", true),
            ("@nil", "false", true),
            ("@class", "string", true),
            ("@class", "2", false),
            ("@Type", "DB", false),
        ] {
            let element = Value::Object([(name.into(), Value::from(value))].into());
            assert_eq!(eval_predicate(&element, str::is_empty), is_blank, "{name}={value}");
        }
    }
}
