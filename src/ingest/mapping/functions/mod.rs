//! The functions available to mapping scripts: the hub's own, and the deterministic, bounded part of VRL's standard library.
//!
//! A fallible function is called with `!`, or its error is captured: `number, error = resident_id(.SFZH)`. Error messages
//! name the expected format and never the value.

use std::sync::LazyLock;

use vrl::compiler::prelude::Function;

mod calls;
mod figure;
mod filler;
mod lookups;
mod numbers;
mod placeholder;
pub(crate) mod remarks;

use calls::{FunctionForm, HubFunction};
use errors::Code;
use lookups::LOOKUPS;
use model::{
    china::{
        InvalidValue, bank, certificate, codes, date, division, mojibake, money, phone, placeholder_name,
        resident_id::{self, ResidentId},
        text, uscc,
    },
    clock,
};

/// The name of the VRL secret that holds the key for `hmac`. Scripts cannot read it.
pub(super) const HMAC_SECRET: &str = "hmac";

/// VRL functions that scripts may not call. Random and clock-dependent functions would give a row a different id on each
/// read. `log` would write personal data. Decompressors and YAML aliases can expand without bound.
const DISABLED_FUNCTIONS: &[&str] = &[
    "now",
    "random_bool",
    "random_bytes",
    "random_float",
    "random_int",
    "uuid_v4",
    "uuid_v7",
    "log",
    "decode_gzip",
    "decode_lz4",
    "decode_snappy",
    "decode_zlib",
    "decode_zstd",
    "parse_yaml",
    // These take the year from the clock.
    "parse_klog",
    "parse_linux_authorization",
    "parse_syslog",
];

/// A fallible mapping function from one string to a string, with its error code.
struct UnaryFunction {
    name: &'static str,
    usage: &'static str,
    code: Code,
    call: fn(&str) -> Result<String, InvalidValue>,
}

/// All fallible functions of one string.
const UNARY: &[UnaryFunction] = &[
    UnaryFunction {
        name: "resident_id",
        usage: "The 18 characters of a valid identity number; 15 digits are upgraded.",
        code: resident_id::RESIDENT_ID,
        call: |x| Ok(ResidentId::parse(x)?.as_str().to_owned()),
    },
    UnaryFunction {
        name: "resident_id_upgrade",
        usage: "The same as `resident_id`, but documents that 15 digits are expected.",
        code: resident_id::RESIDENT_ID,
        call: |x| Ok(ResidentId::parse(x)?.as_str().to_owned()),
    },
    UnaryFunction {
        name: "resident_id_birth",
        usage: "The birth date in an identity number, `yyyy-mm-dd`.",
        code: resident_id::RESIDENT_ID,
        call: |x| Ok(clock::iso_date(ResidentId::parse(x)?.birth_date())),
    },
    UnaryFunction {
        name: "resident_id_sex",
        usage: "The sex in an identity number, `1` or `2`.",
        code: resident_id::RESIDENT_ID,
        call: |x| Ok(ResidentId::parse(x)?.sex().to_owned()),
    },
    UnaryFunction { name: "uscc", usage: "A valid unified social credit code.", code: uscc::USCC, call: uscc::uscc },
    UnaryFunction {
        name: "organisation_code",
        usage: "A valid organisation code of nine characters.",
        code: uscc::USCC,
        call: uscc::organisation_code,
    },
    UnaryFunction { name: "cnaps", usage: "A valid bank line number.", code: bank::BANK_NUMBER, call: bank::cnaps },
    UnaryFunction { name: "bank_card", usage: "A valid bank card number.", code: bank::BANK_NUMBER, call: bank::card },
    UnaryFunction {
        name: "disability_no",
        usage: "A valid number of a disability certificate.",
        code: certificate::CERTIFICATE,
        call: |x| Ok(certificate::disability(x)?.number),
    },
    UnaryFunction { name: "mobile", usage: "A mobile number of 11 digits.", code: phone::MOBILE, call: phone::mobile },
    UnaryFunction {
        name: "division_name",
        usage: "The division's full name, from the province down.",
        code: division::DIVISION,
        call: division::full_name,
    },
    UnaryFunction {
        name: "cn_date",
        usage: "A date in any usual form, as `yyyy-mm-dd`.",
        code: date::DATE,
        call: |x| Ok(clock::iso_date(date::cn_date(x)?)),
    },
    UnaryFunction {
        name: "cn_time",
        usage: "A time in any usual form, as RFC 3339 with +08:00.",
        code: date::DATE,
        call: |x| Ok(clock::rfc3339(date::cn_time(x)?)),
    },
    UnaryFunction {
        name: "unix",
        usage: "Seconds since 1970, or before it, as RFC 3339 with +08:00.",
        code: date::DATE,
        call: |x| Ok(clock::rfc3339(date::since_1970(x, 1000)?)),
    },
    UnaryFunction {
        name: "unix_ms",
        usage: "Milliseconds since 1970, or before it, as RFC 3339 with +08:00.",
        code: date::DATE,
        call: |x| Ok(clock::rfc3339(date::since_1970(x, 1)?)),
    },
    UnaryFunction { name: "yyyymm", usage: "A month in any usual form, as `yyyymm`.", code: date::DATE, call: date::yyyymm },
    UnaryFunction { name: "fen", usage: "Whole fen as yuan with two decimals.", code: money::MONEY, call: money::fen },
    UnaryFunction { name: "yuan", usage: "Yuan with two decimals.", code: money::MONEY, call: money::yuan },
    UnaryFunction {
        name: "mojibake_repair",
        usage: "Repairs text that was decoded with the wrong character set.",
        code: mojibake::MOJIBAKE,
        call: |x| Ok(mojibake::repair(x)?.into_owned()),
    },
];

/// Infallible functions of one value. Null and structured values count as an empty string.
const PLAIN: &[(&str, &str, InfallibleFunction)] = &[
    (
        "nfkc",
        "Normalized text: NFKC, no spaces, middle dots as U+00B7, and private-use characters replaced by their standard \
         equivalents.",
        InfallibleFunction::Text(|x| text::nfkc(x).into_owned()),
    ),
    (
        "figure",
        "A number in plain form, for `to_int` and `to_float`. Two separate numbers are not joined.",
        InfallibleFunction::Text(figure::figure),
    ),
    ("mask", "The masked form of a number or name.", InfallibleFunction::Text(text::mask)),
    ("hmac", "Keyed hash, 64 hex digits; empty for empty text.", InfallibleFunction::Hmac),
    ("blank", "Whether it is null, empty, or nothing but spaces.", InfallibleFunction::Is(text::is_blank)),
    (
        "placeholder",
        "Whether it is blank or a placeholder for no value: a dash, 无, 停发, NULL, 0000-00-00.",
        InfallibleFunction::Is(placeholder::is_placeholder),
    ),
    (
        "filler_number",
        "Whether it is a dummy document number: no digits, one repeated digit, or 123456789.",
        InfallibleFunction::Is(filler::is_dummy_number),
    ),
    (
        "unnamed",
        "Whether it is empty or a placeholder for an unknown name: 无名氏, 弃婴, 不详.",
        InfallibleFunction::Is(|x| placeholder_name::unnamed(x).is_some()),
    ),
    (
        "nameless",
        "Like `unnamed`, but also matches phrases such as 走失老人 or 待确认. The list may grow, so no key may depend on it.",
        InfallibleFunction::Is(|x| placeholder_name::nameless(x).is_some()),
    ),
];

#[derive(Debug, Clone, Copy)]
enum InfallibleFunction {
    Text(fn(&str) -> String),
    Hmac,
    /// A predicate that is also true for null and for empty values.
    Is(fn(&str) -> bool),
}

/// Iterates over the functions that the hub adds to VRL for mapping scripts, such as `resident_id` and `cn_date`.
fn hub_functions() -> impl Iterator<Item = HubFunction> {
    let unary = UNARY.iter().map(|one| HubFunction { name: one.name, usage: one.usage, form: FunctionForm::Unary(one.call) });
    let plain = PLAIN.iter().map(|&(name, usage, plain)| HubFunction { name, usage, form: FunctionForm::Plain(plain) });
    unary.chain(plain).chain(LOOKUPS)
}

static ALL: LazyLock<Vec<Box<dyn Function>>> = LazyLock::new(|| {
    let mut all: Vec<Box<dyn Function>> =
        vrl::stdlib::all().into_iter().filter(|function| !DISABLED_FUNCTIONS.contains(&function.identifier())).collect();
    all.extend(hub_functions().map(|function| Box::new(function) as Box<dyn Function>));
    all.extend(remarks::RemarkFunction::ALL.map(|function| Box::new(function) as Box<dyn Function>));
    all
});

/// Returns all functions that a script may call.
pub(super) fn all() -> &'static [Box<dyn Function>] {
    &ALL
}

/// Returns whether a VRL standard function is disabled for scripts.
pub(super) fn is_disabled(function: &str) -> bool {
    DISABLED_FUNCTIONS.contains(&function)
}

/// Returns the error code under which failures of one of the hub's own mapping functions are reported, or `None` for an
/// infallible or standard VRL function.
pub(super) fn code_of(function: &str) -> Option<Code> {
    match function {
        "code" => Some(codes::CODE_VALUE),
        "id_number" => Some(resident_id::RESIDENT_ID),
        "division" | "township" => Some(division::DIVISION),
        name => UNARY.iter().find(|unary| unary.name == name).map(|unary| unary.code),
    }
}

/// Returns the name and description of every function that the hub adds to VRL, sorted by name, for the documentation.
pub fn catalogue() -> Vec<(&'static str, &'static str)> {
    let mut all: Vec<_> = hub_functions().map(|function| (function.name, function.usage)).collect();
    all.sort_unstable();
    all
}
