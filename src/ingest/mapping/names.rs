//! Static analysis of which input paths a script reads and which string literals it compares them with. It finds typos, since
//! a misspelled path is just `null` at run time.
//!
//! The syntax tree is interpreted abstractly, with an [`AbstractValue`] in place of each value. A variable may hold anything ever
//! assigned to it. Values that cannot be tracked are ignored, to avoid false positives.

use std::collections::{BTreeMap, BTreeSet};

use vrl::{
    parser::ast::{
        Assignment, AssignmentTarget, Container, Expr, FunctionCall, IfStatement, Literal, Node, Opcode, Predicate, Query,
        QueryTarget, RootExpr, Unary,
    },
    path::{OwnedSegment, PathPrefix},
};

/// The path wildcard for any item of a list or any member of an object.
pub const ANY: &str = "*";
/// The pseudo-variable that stands for the script's input.
const INPUT: &str = ".";
/// Maximum number of paths tracked per value. Each statement could double the number.
const MAX_TRACKED_PATHS: usize = 64;

/// One use of an input path in a script.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InputUse {
    /// The input paths that this use may refer to.
    pub paths: BTreeSet<Vec<String>>,
    /// The string literal that the value is compared with, if this use is a comparison.
    pub text: Option<String>,
}

/// Returns the input paths that the VRL script `text` reads, with the string literals that it compares them with. The script
/// must have compiled, which bounds its nesting.
pub fn mentions(text: &str) -> BTreeSet<InputUse> {
    let Ok(program) = vrl::parser::parse(text) else { return BTreeSet::new() };
    let mut walker = Walker::default();
    walker.variables.insert(INPUT.to_owned(), AbstractValue { paths: BTreeSet::from([Vec::new()]), ..AbstractValue::default() });
    // The first pass only collects variables, because a loop may read a variable that it assigns further down.
    for _ in 0..2 {
        walker.mentions.clear();
        for root in program.0.clone() {
            if let RootExpr::Expr(expr) = root.into_inner() {
                walker.expr(expr);
            }
        }
    }
    walker.mentions
}

/// An abstract value: the input paths and string literals that an expression may evaluate to.
#[derive(Debug, Clone, Default)]
struct AbstractValue {
    paths: BTreeSet<Vec<String>>,
    /// String literals, on their own or as items of a list.
    texts: BTreeSet<String>,
    /// Whether the value may also be something that is not tracked.
    is_open: bool,
}

impl AbstractValue {
    fn open() -> Self {
        Self { is_open: true, ..Self::default() }
    }

    fn text(text: &str) -> Self {
        Self { texts: BTreeSet::from([text.to_owned()]), ..Self::default() }
    }

    fn or(mut self, other: Self) -> Self {
        self.paths.extend(other.paths);
        self.texts.extend(other.texts);
        if self.is_open || other.is_open || self.paths.len() > MAX_TRACKED_PATHS { Self::open() } else { self }
    }

    fn part(self, name: &str) -> Self {
        let longer = |mut path: Vec<String>| {
            path.push(name.to_owned());
            path
        };
        Self { paths: self.paths.into_iter().map(longer).collect(), texts: self.texts, is_open: self.is_open }
    }
}

#[derive(Default)]
struct Walker {
    variables: BTreeMap<String, AbstractValue>,
    mentions: BTreeSet<InputUse>,
}

impl Walker {
    fn expr(&mut self, expr: Node<Expr>) -> AbstractValue {
        match expr.into_inner() {
            Expr::Literal(literal) => match literal.into_inner() {
                Literal::String(text) if text.0.is_empty() => AbstractValue::text(""),
                Literal::String(text) => text.as_literal_string().map_or_else(AbstractValue::open, AbstractValue::text),
                Literal::RawString(text) => AbstractValue::text(&text),
                _ => AbstractValue::default(),
            },
            Expr::Container(container) => self.container(container.into_inner()),
            Expr::IfStatement(statement) => self.branch(statement.into_inner()),
            Expr::Op(op) => {
                let op = op.into_inner();
                let (left, right) = (self.expr(*op.0), self.expr(*op.2));
                match op.1.into_inner() {
                    Opcode::Err | Opcode::Or => left.or(right),
                    Opcode::Eq | Opcode::Ne => self.compare(&left, &right),
                    _ => AbstractValue::open(),
                }
            }
            Expr::Assignment(assignment) => self.assignment(assignment.into_inner()),
            Expr::Query(query) => self.query(query.into_inner()),
            Expr::FunctionCall(call) => self.call(call.into_inner()),
            Expr::Variable(name) => self.variable(&name),
            Expr::Unary(unary) => {
                let Unary::Not(not) = unary.into_inner();
                self.expr(*not.into_inner().take().1);
                AbstractValue::default()
            }
            Expr::Return(value) => self.expr(*value.into_inner().expr),
            Expr::Abort(_) | Expr::Break(_) => AbstractValue::default(),
        }
    }

    fn variable(&self, name: &str) -> AbstractValue {
        self.variables.get(name).cloned().unwrap_or_else(AbstractValue::open)
    }

    fn block(&mut self, block: Vec<Node<Expr>>) -> AbstractValue {
        let mut last = AbstractValue::default();
        for expr in block {
            last = self.expr(expr);
        }
        last
    }

    fn container(&mut self, container: Container) -> AbstractValue {
        match container {
            Container::Group(group) => self.expr(group.into_inner().into_inner()),
            Container::Block(block) => self.block(block.into_inner().0),
            Container::Array(array) => {
                let mut items = AbstractValue::default();
                for item in array.into_inner() {
                    items = items.or(self.expr(item));
                }
                if items.paths.is_empty() { items } else { AbstractValue::open() }
            }
            Container::Object(object) => {
                for (_, value) in object.into_inner() {
                    self.expr(value);
                }
                AbstractValue::open()
            }
        }
    }

    fn branch(&mut self, statement: IfStatement) -> AbstractValue {
        self.block(match statement.predicate.into_inner() {
            Predicate::One(one) => vec![*one],
            Predicate::Many(many) => many,
        });
        let then = self.block(statement.if_node.into_inner().0);
        then.or(self.block(statement.else_node.map(|block| block.into_inner().0).unwrap_or_default()))
    }

    fn assignment(&mut self, assignment: Assignment) -> AbstractValue {
        let (Assignment::Single { target, expr, .. } | Assignment::Infallible { ok: target, expr, .. }) = assignment;
        let value = self.expr(*expr);
        // A value that is partly assigned to may have any member afterwards.
        let (name, put) = match target.into_inner() {
            AssignmentTarget::Noop => return value,
            AssignmentTarget::Internal(name, None) => (name.to_string(), value.clone()),
            AssignmentTarget::Internal(name, Some(_)) => (name.to_string(), AbstractValue::open()),
            AssignmentTarget::Query(query) => match query.target.into_inner() {
                QueryTarget::Internal(name) => (name.to_string(), AbstractValue::open()),
                _ => (INPUT.to_owned(), AbstractValue::open()),
            },
            AssignmentTarget::External(_) => (INPUT.to_owned(), AbstractValue::open()),
        };
        let all = self.variables.remove(&name).unwrap_or_default().or(put);
        self.variables.insert(name, all);
        value
    }

    fn query(&mut self, query: Query) -> AbstractValue {
        let mut value = match query.target.into_inner() {
            QueryTarget::Internal(name) => self.variable(&name),
            QueryTarget::External(PathPrefix::Event) => self.variable(INPUT),
            QueryTarget::External(PathPrefix::Metadata) => AbstractValue::open(),
            QueryTarget::FunctionCall(call) => self.call(call),
            QueryTarget::Container(container) => self.container(container),
        };
        for segment in query.path.into_inner().segments {
            value = match segment {
                OwnedSegment::Field(name) => value.part(name.as_str()),
                OwnedSegment::Index(_) => value.part(ANY),
            };
        }
        self.record_use(&value, None);
        value
    }

    fn call(&mut self, call: FunctionCall) -> AbstractValue {
        let mut arguments = Vec::new();
        for argument in call.arguments {
            let argument = argument.into_inner();
            let value = self.expr(argument.expr);
            // A named argument may be in any position.
            arguments.push(if argument.ident.is_some() { AbstractValue::open() } else { value });
        }
        let mut arguments = arguments.into_iter();
        let (first, second) = (arguments.next().unwrap_or_default(), arguments.next().unwrap_or_default());
        let name = call.ident.to_string();
        if let Some(closure) = call.closure {
            let closure = closure.into_inner();
            let is_of_items = matches!(name.as_str(), "filter" | "for_each");
            let (mut value, mut shadowed) =
                (if is_of_items { first.clone().part(ANY) } else { AbstractValue::open() }, Vec::new());
            // The last closure parameter is the item. The one before it is the index or key.
            for variable in closure.variables.iter().rev().map(ToString::to_string) {
                let previous = self.variables.insert(variable.clone(), std::mem::replace(&mut value, AbstractValue::open()));
                shadowed.push((variable, previous));
            }
            self.block(closure.block.into_inner().0);
            for (variable, previous) in shadowed.into_iter().rev() {
                self.variables.remove(&variable);
                self.variables.extend(previous.map(|previous| (variable, previous)));
            }
        }
        match name.as_str() {
            "array" | "object" | "string" | "to_string" | "filter" | "unique" => first,
            "append" => first.or(second),
            "includes" => self.compare(&first.part(ANY), &second),
            _ => AbstractValue::open(),
        }
    }

    /// Analyzes a comparison in the script, given the possible values of its two sides. For `.status == "A"`, adds to
    /// `mentions` that the input path `.status` is compared with `"A"`. Literals that the script itself supplies as a fallback,
    /// as in `string(.a) ?? "none"`, are ignored.
    fn compare(&mut self, left: &AbstractValue, right: &AbstractValue) -> AbstractValue {
        for (value, other) in [(left, right), (right, left)] {
            if other.paths.is_empty() {
                for text in other.texts.difference(&value.texts).filter(|text| !text.is_empty()) {
                    self.record_use(value, Some(text.clone()));
                }
            }
        }
        AbstractValue::default()
    }

    fn record_use(&mut self, value: &AbstractValue, text: Option<String>) {
        if !value.paths.is_empty() {
            self.mentions.insert(InputUse { paths: value.paths.clone(), text });
        }
    }
}
