//! The mapping functions that add data quality remarks: `warn`, `fixed`, `id_number`, `clean_name`, and their companions
//! `remarks` and `omit_nulls`.
//!
//! A script runs on one thread from start to end, so the remarks of the current row are a thread-local list.

use std::cell::RefCell;

use vrl::compiler::{prelude::*, state::TypeState};

use super::{
    calls::{UnaryCall, with_text},
    numbers,
};
use crate::invisible_chars::ScriptText;
use model::china::{resident_id::ResidentId, text::nfkc};

thread_local! {
    static REMARKS: RefCell<Vec<Value>> = const { RefCell::new(Vec::new()) };
}

/// Returns the remarks that the script has added, and clears them.
pub(crate) fn take() -> Vec<Value> {
    REMARKS.take()
}

fn add(level: &str, rule: Value, field: Value) {
    let remark = ObjectMap::from([("rule".into(), rule), ("level".into(), level.into()), ("field".into(), field)]);
    REMARKS.with_borrow_mut(|remarks| remarks.push(Value::Object(remark)));
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemarkFunction {
    Warn,
    Fixed,
    IdNumber,
    CleanName,
    Remarks,
    OmitNulls,
}

impl RemarkFunction {
    pub const ALL: [Self; 6] = [Self::Warn, Self::Fixed, Self::IdNumber, Self::CleanName, Self::Remarks, Self::OmitNulls];
}

const RULE: Parameter = Parameter::required("rule", kind::ANY, "The name of the rule.");
const FIELD: Parameter = Parameter::required("field", kind::ANY, "The field of the record.");
const VALUE: Parameter = Parameter::required("value", kind::ANY, "The value.");

impl Function for RemarkFunction {
    fn identifier(&self) -> &'static str {
        match self {
            Self::Warn => "warn",
            Self::Fixed => "fixed",
            Self::IdNumber => "id_number",
            Self::CleanName => "clean_name",
            Self::Remarks => "remarks",
            Self::OmitNulls => "omit_nulls",
        }
    }
    fn description(&self) -> &'static str {
        "See the manual's page on mapping."
    }
    fn category(&self) -> &'static str {
        "Hub"
    }
    fn return_kind(&self) -> u16 {
        kind::ANY
    }
    fn pure(&self) -> bool {
        *self == Self::OmitNulls
    }
    fn warn_on_unused_result(&self) -> bool {
        !matches!(self, Self::Warn | Self::Fixed)
    }
    fn examples(&self) -> &'static [Example] {
        &[]
    }
    fn parameters(&self) -> &'static [Parameter] {
        match self {
            Self::Warn | Self::Fixed => &[RULE, FIELD],
            Self::IdNumber | Self::CleanName => &[VALUE, FIELD],
            Self::Remarks => &[],
            Self::OmitNulls => &[VALUE],
        }
    }
    fn compile(&self, _: &TypeState, ctx: &mut FunctionCompileContext, arguments: ArgumentList) -> Compiled {
        let aborts_on_error =
            ctx.get_external_context::<ScriptText>().is_some_and(|text| text.aborts_on_error(ctx.span().start()));
        let arguments = self.parameters().iter().map(|parameter| arguments.required(parameter.keyword)).collect();
        Ok(RemarkCall { function: *self, arguments, aborts_on_error }.into())
    }
}

#[derive(Debug, Clone)]
struct RemarkCall {
    function: RemarkFunction,
    arguments: Vec<Box<dyn Expression>>,
    aborts_on_error: bool,
}

impl FunctionExpression for RemarkCall {
    fn resolve(&self, ctx: &mut Context) -> Resolved {
        let mut argument = |index: usize| self.arguments.get(index).map_or(Ok(Value::Null), |argument| argument.resolve(ctx));
        let (mut first, field) = (argument(0)?, argument(1)?);
        let written = || with_text(&first, |text| nfkc(text).into_owned()).unwrap_or_default();
        match self.function {
            RemarkFunction::Warn => add("warn", first, field),
            RemarkFunction::Fixed => add("fix", first, field),
            RemarkFunction::IdNumber => {
                let parse = |text: &str| Ok(ResidentId::parse(text)?.as_str().to_owned());
                let number = UnaryCall::apply(parse, &first, self.aborts_on_error, ctx)?;
                if written().chars().count() < 18 {
                    add("fix", "id-number-upgraded".into(), field);
                }
                return Ok(number);
            }
            RemarkFunction::CleanName => {
                let written = written();
                let name = numbers::strip_from_name(&written);
                if name != written {
                    add("fix", "numbers-cleared".into(), field);
                }
                return Ok(name.into());
            }
            RemarkFunction::Remarks => return Ok(Value::Array(REMARKS.with_borrow(Clone::clone))),
            RemarkFunction::OmitNulls => {
                omit_nulls(&mut first);
                return Ok(first);
            }
        }
        Ok(Value::Null)
    }

    fn type_def(&self, _: &TypeState) -> TypeDef {
        match self.function {
            RemarkFunction::Warn | RemarkFunction::Fixed => TypeDef::null(),
            RemarkFunction::IdNumber => TypeDef::bytes().fallible(),
            RemarkFunction::CleanName => TypeDef::bytes(),
            RemarkFunction::Remarks => TypeDef::array(Collection::any()),
            RemarkFunction::OmitNulls => TypeDef::any(),
        }
    }
}

/// Removes the null members of all objects in `value`. It does not recurse, because a script can nest values deeply.
fn omit_nulls(value: &mut Value) {
    let mut pending = vec![value];
    while let Some(value) = pending.pop() {
        match value {
            Value::Object(members) => {
                members.retain(|_, member| !member.is_null());
                pending.extend(members.values_mut());
            }
            Value::Array(items) => pending.extend(items),
            _ => {}
        }
    }
}
