//! Size and nesting limits for mapping scripts. The VRL compiler and interpreter are recursive, and a stack overflow aborts
//! the process.
//!
//! Nesting is counted before compilation, and the count restarts at each statement. It includes brackets, chained operators
//! and keywords (`1 + 1 + …`, `!!…`, `a = b = …`, `else if …`), and each `{{ name }}` in a string, which compiles to a
//! concatenation. The existing adapters reach a depth of 25. A 2 MB stack holds more than 200.

/// Maximum script length in bytes. This also bounds compile time.
const MAX_SCRIPT_BYTES: usize = 128 * 1024;
/// Maximum nesting of brackets, operators and keywords around one value.
const MAX_NESTING: usize = 128;
/// Maximum number of path segments in one statement. Compile time is quadratic in the length of a path.
const MAX_PATH_SEGMENTS: usize = 400;

const PAIRS: [&[u8; 2]; 8] = [b"||", b"&&", b"??", b"==", b"!=", b"<=", b">=", b"->"];
const SINGLES: &[u8] = b"+-*/%|!=<>?&";
const KEYWORDS: [&[u8]; 4] = [b"if", b"else", b"return", b"abort"];

/// Rejects a mapping script that is too long or too deeply nested, before the recursive VRL compiler can overflow the stack on
/// it.
///
/// # Errors
/// A message that names the exceeded limit.
pub fn check(text: &str) -> Result<(), String> {
    if text.len() > MAX_SCRIPT_BYTES {
        return Err(format!("the program is longer than {MAX_SCRIPT_BYTES} bytes"));
    }
    let mut scan = NestingScanner::of(text);
    while scan.at < scan.bytes.len() {
        scan.token();
        if scan.depth + scan.levels.len() > MAX_NESTING {
            return Err(format!("the program is nested deeper than {MAX_NESTING} brackets and operators"));
        }
        if scan.levels.last().is_some_and(|level| level.parts > MAX_PATH_SEGMENTS) {
            return Err(format!("a path in the program has more than {MAX_PATH_SEGMENTS} segments"));
        }
    }
    Ok(())
}

/// The operator and path segment counts of the current statement within one pair of brackets.
#[derive(Default)]
struct Level {
    operators: usize,
    parts: usize,
}

struct NestingScanner<'a> {
    bytes: &'a [u8],
    at: usize,
    levels: Vec<Level>,
    /// The total number of operators and keywords on all open levels.
    depth: usize,
    /// Whether the last token needs an operand after it.
    needs_operand: bool,
}

impl<'a> NestingScanner<'a> {
    fn of(text: &'a str) -> Self {
        Self { bytes: text.as_bytes(), at: 0, levels: vec![Level::default()], depth: 0, needs_operand: false }
    }

    fn token(&mut self) {
        let rest = &self.bytes[self.at..];
        match rest[0] {
            b'#' => self.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len()),
            quote @ (b'"' | b'\'') => self.literal(quote),
            b'\n' => self.line(),
            b',' | b';' => {
                self.at += 1;
                self.end_statement();
            }
            bracket @ (b'(' | b'[' | b'{') => {
                self.at += 1;
                // An index is a path segment, like a field name.
                self.levels.last_mut().iter_mut().for_each(|level| level.parts += usize::from(bracket == b'['));
                self.levels.push(Level::default());
                self.needs_operand = false;
            }
            b')' | b']' | b'}' => self.close(),
            b'.' => {
                self.at += 1;
                self.levels.last_mut().iter_mut().for_each(|level| level.parts += 1);
                self.needs_operand = false;
            }
            _ if PAIRS.iter().any(|pair| rest.starts_with(*pair)) => self.operator(2),
            byte if SINGLES.contains(&byte) => self.operator(1),
            byte if byte.is_ascii_alphanumeric() || byte == b'_' => self.word(),
            byte => {
                self.at += 1;
                self.needs_operand &= byte.is_ascii_whitespace();
            }
        }
    }

    fn literal(&mut self, quote: u8) {
        self.at += 1;
        while let Some(byte) = self.bytes.get(self.at) {
            if quote == b'"' && self.bytes[self.at..].starts_with(b"{{") {
                self.operator(2);
                continue;
            }
            self.at += if *byte == b'\\' { 2 } else { 1 };
            if *byte == quote {
                break;
            }
        }
        self.at = self.at.min(self.bytes.len());
        self.needs_operand = false;
    }

    fn word(&mut self) {
        let rest = &self.bytes[self.at..];
        let end = rest.iter().position(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_').unwrap_or(rest.len());
        if KEYWORDS.contains(&&rest[..end]) {
            return self.operator(end);
        }
        self.at += end;
        self.needs_operand = false;
    }

    fn operator(&mut self, length: usize) {
        self.at += length;
        self.depth += 1;
        self.levels.last_mut().iter_mut().for_each(|level| level.operators += 1);
        self.needs_operand = true;
    }

    fn close(&mut self) {
        self.at += 1;
        let level = if self.levels.len() > 1 { self.levels.pop() } else { self.levels.last_mut().map(std::mem::take) };
        self.depth -= level.map_or(0, |level| level.operators);
        self.needs_operand = false;
    }

    /// Handles a newline. It ends the statement unless the token before or after it continues the expression.
    fn line(&mut self) {
        let rest = self.bytes[self.at..].trim_ascii_start();
        self.at += 1;
        let continues =
            rest.starts_with(b"else") || rest.starts_with(b"#") || rest.first().is_some_and(|byte| b"|&?+*/=<>".contains(byte));
        if !self.needs_operand && !continues {
            self.end_statement();
        }
    }

    fn end_statement(&mut self) {
        let level = self.levels.last_mut().map(std::mem::take);
        self.depth -= level.map_or(0, |level| level.operators);
        self.needs_operand = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MapContext, Mapper, PROGRAM_INVALID};

    /// Returns each nesting construct, repeated `times` times.
    fn forms(times: usize) -> Vec<(&'static str, String)> {
        vec![
            ("plus", format!("x = {}1", "1 + ".repeat(times))),
            ("lines", format!("x = {}1", "1 +\n".repeat(times))),
            ("not", format!("x = {}true", "!".repeat(times))),
            ("assign", format!("{}1", "x = ".repeat(times))),
            ("else if", format!("if false {{ 1 }}{}", " else if false { 1 }".repeat(times / 2))),
            ("else if on lines", format!("if false {{ 1 }}{}", "\nelse if false { 1 }".repeat(times / 2))),
            ("return", format!("{}1", "return ".repeat(times))),
            ("or", format!("x = {}false", "false || ".repeat(times))),
            ("template", format!("a = to_string!(.a)\nx = \"{}\"", "{{a}},".repeat(times))),
            ("brackets", format!("x = {}1{}", "[".repeat(times), "]".repeat(times))),
            ("sums in brackets", format!("x = {}1{}", "(1 + ".repeat(times / 2), ")".repeat(times / 2))),
        ]
    }

    #[test]
    fn rejects_scripts_that_would_overflow_the_stack() {
        for (name, text) in forms(50_000 / 4) {
            assert!(check(&text).is_err(), "{name}");
            assert_eq!(Mapper::compile(&text, "p.vrl", &MapContext::default()).unwrap_err()[0].code, PROGRAM_INVALID, "{name}");
        }
        assert!(check(&format!("x = .a{}", ".a".repeat(20_000))).unwrap_err().contains("path"));
        assert!(check(&format!("x = .a{}", "[0]".repeat(20_000))).unwrap_err().contains("path"));
        assert!(check(&"#".repeat(MAX_SCRIPT_BYTES + 1)).is_err());
    }

    #[test]
    fn accepted_scripts_fit_a_worker_stack() {
        let work = || {
            for (name, text) in forms(MAX_NESTING - 6) {
                assert_eq!(check(&text), Ok(()), "{name}");
                // Some have type errors, but none may crash the process.
                let _ = Mapper::compile(&text, "p.vrl", &MapContext::default());
            }
        };
        std::thread::Builder::new().stack_size(2 << 20).spawn(work).unwrap().join().unwrap();
    }

    #[test]
    fn statements_strings_and_comments_do_not_add_to_the_depth() {
        let many = "x = 1 + 2 # a || b || c\n".repeat(500) + &"y = {\"a\": 1 + 1, \"b\": -1}\n".repeat(100);
        assert_eq!(check(&many), Ok(()));
        assert_eq!(check(&format!("x = \"{}\"\ny = r'{}'", "(".repeat(1000), "+\\'".repeat(1000))), Ok(()));
        assert_eq!(check(")))\n'"), Ok(()));
    }
}
