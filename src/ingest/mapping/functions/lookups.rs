//! The mapping functions with a second argument: `clear_numbers`, `code`, `division`, `filler_date` and `township`.

use std::sync::Arc;

use vrl::{
    compiler::{prelude::*, state::TypeState},
    diagnostic::Label,
};

use super::{
    InfallibleFunction,
    calls::{FunctionForm, HubFunction, PlainCall, UnaryCall, not_text_error, with_text},
    filler, numbers,
};
use crate::MapContext;
use model::china::{
    codes::{CodeList, CodeLists},
    division,
};

pub(super) const LOOKUPS: [HubFunction; 5] = [
    HubFunction {
        name: "clear_numbers",
        usage: "The text with identity, account and telephone numbers replaced by `***`. With `name: true`, they are removed \
             from a name.",
        form: FunctionForm::Lookup(CLEAR_NUMBERS, compile_clear_numbers),
    },
    HubFunction {
        name: "code",
        usage: "The canonical code of a source value, by a table of the adapter or a code list of the hub.",
        form: FunctionForm::Lookup(CODE, compile_code),
    },
    HubFunction {
        name: "division",
        usage: "The twelve-digit code of a division in a current or former county. `foreign: true` also accepts codes of \
             other provinces.",
        form: FunctionForm::Lookup(DIVISION, compile_division),
    },
    HubFunction {
        name: FILLER_DATE,
        usage: "Whether it is blank or a dummy date, such as 1900-01-01 or 9999-12-31. With `old: true`, 1970-01-01 is a real date.",
        form: FunctionForm::Lookup(FILLER, compile_filler_date),
    },
    HubFunction {
        name: "township",
        usage: "The twelve-digit code of a county's township, by its name.",
        form: FunctionForm::Lookup(TOWNSHIP, compile_township),
    },
];

const CLEAR_NUMBERS: &[Parameter] = &[
    Parameter::required("value", kind::ANY, "Free text."),
    Parameter::optional(
        "name",
        kind::BOOLEAN,
        "Whether the text is a name, from which numbers are removed without replacement. Must be a literal.",
    ),
];

/// Compiles a mapping script's call of `clear_numbers(value, name: false)`, which replaces personal numbers in free text with
/// `***`, or removes them from a name.
fn compile_clear_numbers(state: &TypeState, _: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
    let is_name = arguments.optional_literal("name", state)? == Some(Value::Boolean(true));
    let call = if is_name { numbers::strip_from_name } else { numbers::redact_text };
    Ok(PlainCall { value: arguments.required("value"), plain: InfallibleFunction::Text(call) }.into())
}

/// The name of the only function in this module that returns a boolean.
pub(super) const FILLER_DATE: &str = "filler_date";

const FILLER: &[Parameter] = &[
    Parameter::required("value", kind::ANY, "A date or time."),
    Parameter::optional("old", kind::BOOLEAN, "Whether the date may lie far back, such as a birth date. Must be a literal."),
];

/// Compiles a mapping script's call of `filler_date(value, old: false)`, which tests for a blank or dummy date such as
/// 9999-12-31.
fn compile_filler_date(state: &TypeState, _: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
    let is_old = arguments.optional_literal("old", state)? == Some(Value::Boolean(true));
    let call = if is_old { filler::is_dummy_old_date } else { filler::is_dummy_recent_date };
    Ok(PlainCall { value: arguments.required("value"), plain: InfallibleFunction::Is(call) }.into())
}

const CODE: &[Parameter] = &[
    Parameter::required("list", kind::BYTES, "Name of the list, as a literal."),
    Parameter::required("value", kind::ANY, "The source value: code, name or alias."),
];

/// Compiles a mapping script's call of `code!(list, value)`, which translates a source value to its canonical code. The
/// adapter's code tables take precedence over the hub's lists. An unknown list is a compile error.
fn compile_code(state: &TypeState, ctx: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
    let name = arguments.required_literal("list", state)?;
    let name = with_text(&name, str::to_owned).unwrap_or_default();
    let context = ctx.get_external_context::<Arc<MapContext>>();
    let local = context.and_then(|context| context.codes.get(&name));
    let list = local
        .or_else(|| CodeLists::embedded().get(&name))
        .cloned()
        .ok_or_else(|| UnknownList::boxed(&name, context, ctx.span()))?;
    let codes = list.entries.iter().map(|entry| Value::from(entry.code.as_str())).collect();
    Ok(CodeCall { value: arguments.required("value"), list, codes }.into())
}

#[derive(Debug, Clone)]
struct CodeCall {
    value: Box<dyn Expression>,
    list: Arc<CodeList>,
    /// The entries' codes as prebuilt VRL values, so that returning one only increments a reference count.
    codes: Arc<[Value]>,
}

impl FunctionExpression for CodeCall {
    fn resolve(&self, ctx: &mut Context) -> Resolved {
        let value = self.value.resolve(ctx)?;
        let index = with_text(&value, |text| self.list.index_of(text)).ok_or_else(|| not_text_error(&value))?;
        index.and_then(|index| self.codes.get(index)).cloned().ok_or_else(|| self.list.not_found_error().to_string().into())
    }
    fn type_def(&self, _: &TypeState) -> TypeDef {
        TypeDef::bytes().fallible()
    }
}

/// The compile error for a script that names an unknown code list.
#[derive(Debug)]
struct UnknownList {
    message: String,
    span: Span,
}

impl UnknownList {
    fn boxed(name: &str, context: Option<&Arc<MapContext>>, span: Span) -> Box<dyn DiagnosticMessage> {
        let local = context.into_iter().flat_map(|context| context.codes.keys().map(String::as_str));
        let known: Vec<&str> = local.chain(CodeLists::embedded().names()).collect();
        let message = format!("there is no code list `{name}`{}", hint(name, &known));
        Box::new(Self { message, span })
    }
}

fn hint(name: &str, known: &[&str]) -> String {
    errors::nearest(name, known).map(|near| format!(", did you mean `{near}`")).unwrap_or_default()
}

impl fmt::Display for UnknownList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for UnknownList {}

impl DiagnosticMessage for UnknownList {
    fn code(&self) -> usize {
        610
    }
    fn labels(&self) -> Vec<Label> {
        vec![Label::primary(self.message.clone(), self.span)]
    }
}

const DIVISION: &[Parameter] = &[
    Parameter::required("value", kind::ANY, "6, 9 or 12 digits."),
    Parameter::optional("foreign", kind::BOOLEAN, "Also accept codes of other provinces. Must be a literal."),
];

/// Compiles a mapping script's call of `division!(value, foreign: false)`, which normalizes an administrative division code to
/// twelve digits.
fn compile_division(state: &TypeState, _: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
    let foreign = arguments.optional_literal("foreign", state)? == Some(Value::Boolean(true));
    let call = if foreign { division::normalise_anywhere } else { division::normalise };
    Ok(UnaryCall { value: arguments.required("value"), call, aborts_on_error: false }.into())
}

const TOWNSHIP: &[Parameter] = &[
    Parameter::required("county", kind::ANY, "6, 9 or 12 digits."),
    Parameter::required("name", kind::ANY, "Name of the township, with or without its type suffix."),
];

/// Compiles a mapping script's call of `township!(county, name)`, which looks up a township's twelve-digit division code by its
/// county and name.
fn compile_township(_: &TypeState, _: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
    Ok(TownshipCall { county: arguments.required("county"), name: arguments.required("name") }.into())
}

#[derive(Debug, Clone)]
struct TownshipCall {
    county: Box<dyn Expression>,
    name: Box<dyn Expression>,
}

impl FunctionExpression for TownshipCall {
    fn resolve(&self, ctx: &mut Context) -> Resolved {
        let (county, name) = (self.county.resolve(ctx)?, self.name.resolve(ctx)?);
        let county = with_text(&county, str::to_owned).ok_or_else(|| not_text_error(&county))?;
        let found = with_text(&name, |name| division::township(&county, name)).ok_or_else(|| not_text_error(&name))?;
        found.map(Value::from).map_err(|invalid| invalid.to_string().into())
    }
    fn type_def(&self, _: &TypeState) -> TypeDef {
        TypeDef::bytes().fallible()
    }
}
