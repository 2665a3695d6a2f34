//! Finds the columns that a mapping program needs from its source.
//!
//! VRL reads a missing column as `null`, so a renamed column would go unnoticed. Sources that know their columns check them against
//! this list. The compiler's own list of queries ends at the first variable, so this module walks the syntax tree and follows rows
//! through variables and closures. A value that it cannot follow requires nothing.

use std::collections::{BTreeMap, BTreeSet};

use vrl::{
    parser::ast::{
        Assignment, AssignmentOp, AssignmentTarget, Container, Expr, FunctionCall, IfStatement, Literal, Node, Opcode, Predicate,
        Query, QueryTarget, RootExpr, Unary,
    },
    path::{OwnedSegment, OwnedValuePath, PathPrefix},
};

/// The name under which the row is kept among the variables.
const ROW: &str = ".";
/// A column of a child table is the deepest part of a row that has a fixed name.
const MAX_DEPTH: usize = 2;

/// The path of a column of the row, such as `["IS_DEL"]`, or of a child table, such as `["MEMBERS", "NAME"]`.
pub type Column = Vec<String>;

/// Returns the columns that the VRL script `program` reads when it maps rows of the source object named `object`.
///
/// Each item lists alternatives: `.A` gives one column, and `.A || .B` gives two. A column that the script tests with `exists`
/// is optional and is left out, and so is a column that is only read in a branch for another `%object`.
pub fn columns(program: &str, object: &str) -> BTreeSet<BTreeSet<Column>> {
    let parsed = super::bounds::check(program).ok().and_then(|()| vrl::parser::parse(program).ok());
    let row = Value { paths: BTreeSet::from([Column::new()]), ..Value::default() };
    let variables = BTreeMap::from([(ROW.to_owned(), row)]);
    let mut walker = Walker { object, variables, required: BTreeSet::new(), optional: BTreeSet::new() };
    for root in parsed.into_iter().flat_map(|program| program.0) {
        if let RootExpr::Expr(expr) = root.into_inner() {
            walker.expr(expr);
        }
    }
    let Walker { mut required, optional, .. } = walker;
    required.retain(|alternatives| !alternatives.is_empty() && alternatives.is_disjoint(&optional));
    required
}

#[derive(Debug, Clone, PartialEq)]
enum Constant {
    Text(String),
    Bool(bool),
}

/// The result of static analysis for one value. A list is not distinguished from its items.
#[derive(Debug, Clone, Default)]
struct Value {
    /// The parts of the row that the value may be.
    paths: BTreeSet<Column>,
    /// Members that the program has set itself.
    assigned: BTreeSet<String>,
    /// The value may also come from somewhere else, and have any member.
    is_unknown: bool,
    constant: Option<Constant>,
}

impl Value {
    fn unknown() -> Self {
        Self { is_unknown: true, ..Self::default() }
    }

    fn constant(constant: Constant) -> Self {
        Self { constant: Some(constant), ..Self::default() }
    }

    fn truth(&self) -> Option<bool> {
        if let Some(Constant::Bool(truth)) = self.constant { Some(truth) } else { None }
    }

    fn union(mut self, other: Self) -> Self {
        self.paths.extend(other.paths);
        self.assigned.extend(other.assigned);
        self.is_unknown |= other.is_unknown;
        self.constant.take_if(|constant| Some(&*constant) != other.constant.as_ref());
        self
    }

    fn member(self, name: &str) -> Self {
        if self.is_unknown || self.assigned.contains(name) {
            return Self::unknown();
        }
        let paths = self.paths.into_iter().map(|path| [path, vec![name.to_owned()]].concat());
        Self { paths: paths.collect(), ..Self::default() }
    }

    fn columns(&self) -> impl Iterator<Item = Column> {
        self.paths.iter().filter(|path| !path.is_empty()).map(|path| path.iter().take(MAX_DEPTH).cloned().collect())
    }
}

struct Walker<'a> {
    object: &'a str,
    variables: BTreeMap<String, Value>,
    required: BTreeSet<BTreeSet<Column>>,
    optional: BTreeSet<Column>,
}

impl Walker<'_> {
    fn expr(&mut self, expr: Node<Expr>) -> Value {
        match expr.into_inner() {
            Expr::Literal(literal) => match literal.into_inner() {
                Literal::String(text) => {
                    Value { constant: text.as_literal_string().map(|text| Constant::Text(text.to_owned())), ..Value::default() }
                }
                _ => Value::default(),
            },
            Expr::Container(container) => self.container(container.into_inner()),
            Expr::IfStatement(statement) => self.branch(statement.into_inner()),
            Expr::Op(op) => {
                let op = op.into_inner();
                self.op(*op.0, op.1.into_inner(), *op.2)
            }
            Expr::Assignment(assignment) => self.assignment(assignment.into_inner()),
            Expr::Query(query) => {
                let value = self.query(query.into_inner());
                self.require(value)
            }
            Expr::FunctionCall(call) => self.call(call.into_inner()),
            Expr::Variable(name) => self.variable(&name),
            Expr::Unary(unary) => {
                let Unary::Not(not) = unary.into_inner();
                let truth = self.expr(*not.into_inner().take().1).truth();
                Value { constant: truth.map(|truth| Constant::Bool(!truth)), ..Value::default() }
            }
            Expr::Return(value) => self.expr(*value.into_inner().expr),
            Expr::Abort(_) | Expr::Break(_) => Value::default(),
        }
    }

    fn require(&mut self, value: Value) -> Value {
        self.required.extend(value.columns().map(|column| BTreeSet::from([column])));
        value
    }

    fn variable(&self, name: &str) -> Value {
        self.variables.get(name).cloned().unwrap_or_else(Value::unknown)
    }

    fn block(&mut self, block: Vec<Node<Expr>>) -> Value {
        block.into_iter().fold(Value::default(), |_, expr| self.expr(expr))
    }

    /// Collects the columns read in a script block that may or may not run, and returns the block's possible values.
    /// Afterwards, the analysis assumes that each variable has either its old value or the one assigned in the block.
    fn conditional_block(&mut self, block: Vec<Node<Expr>>) -> Value {
        let ends_program = block.last().is_some_and(|last| matches!(last.inner(), Expr::Return(_) | Expr::Abort(_)));
        let before = self.variables.clone();
        let value = self.block(block);
        let mut after = std::mem::replace(&mut self.variables, before);
        for (name, old) in self.variables.iter_mut().filter(|_| !ends_program) {
            *old = std::mem::take(old).union(after.remove(name).unwrap_or_default());
        }
        value
    }

    fn container(&mut self, container: Container) -> Value {
        match container {
            Container::Group(group) => self.expr(group.into_inner().into_inner()),
            Container::Block(block) => self.block(block.into_inner().0),
            Container::Array(array) => {
                array.into_inner().into_iter().map(|item| self.expr(item)).reduce(Value::union).unwrap_or_default()
            }
            Container::Object(object) => {
                let mut value = Value::default();
                for (name, member) in object.into_inner() {
                    self.expr(member);
                    value.assigned.insert(name.into_inner());
                }
                value
            }
        }
    }

    fn branch(&mut self, statement: IfStatement) -> Value {
        let condition = self.block(match statement.predicate.into_inner() {
            Predicate::One(one) => vec![*one],
            Predicate::Many(many) => many,
        });
        let then = statement.if_node.into_inner().0;
        let otherwise = statement.else_node.map(|block| block.into_inner().0).unwrap_or_default();
        match condition.truth() {
            Some(true) => self.block(then),
            Some(false) => self.block(otherwise),
            None => self.conditional_block(then).union(self.conditional_block(otherwise)),
        }
    }

    fn op(&mut self, left: Node<Expr>, op: Opcode, right: Node<Expr>) -> Value {
        if op == Opcode::Or {
            let mut alternatives = BTreeSet::new();
            let value = self.either(left, right, &mut alternatives);
            self.required.insert(alternatives);
            return value;
        }
        let left = self.expr(left);
        if op == Opcode::And && left.truth() == Some(false) {
            return left;
        }
        let right = self.expr(right);
        match (op, &left.constant, &right.constant) {
            (Opcode::Err | Opcode::Merge, ..) => left.union(right),
            (Opcode::Eq | Opcode::Ne, Some(a), Some(b)) => Value::constant(Constant::Bool((a == b) == (op == Opcode::Eq))),
            _ => Value::default(),
        }
    }

    /// Collects the columns read in the script expression `left || right`, and returns its possible values. An operand that is
    /// a plain column is added to `alternatives`, because a file needs only one of those columns.
    fn either(&mut self, left: Node<Expr>, right: Node<Expr>, alternatives: &mut BTreeSet<Column>) -> Value {
        let left = self.operand(left, alternatives);
        if left.truth() == Some(true) {
            return left;
        }
        let right = self.operand(right, alternatives);
        if left.truth() == Some(false) { right } else { left.union(right) }
    }

    fn operand(&mut self, operand: Node<Expr>, alternatives: &mut BTreeSet<Column>) -> Value {
        match operand.inner() {
            Expr::Query(query) => {
                let value = self.query(query.inner().clone());
                alternatives.extend(value.columns());
                value
            }
            Expr::Op(op) if *op.1.inner() == Opcode::Or => self.either((*op.0).clone(), (*op.2).clone(), alternatives),
            _ => self.expr(operand),
        }
    }

    fn assignment(&mut self, assignment: Assignment) -> Value {
        let (Assignment::Single { target, op, expr } | Assignment::Infallible { ok: target, op, expr, .. }) = assignment;
        let value = self.expr(*expr);
        let (name, path) = match target.into_inner() {
            AssignmentTarget::Noop => return value,
            AssignmentTarget::Internal(name, path) => (name.to_string(), path),
            AssignmentTarget::External(path) => (ROW.to_owned(), path.map(|path| path.path)),
            AssignmentTarget::Query(query) => match query.target.into_inner() {
                QueryTarget::Internal(name) => (name.to_string(), Some(query.path.into_inner())),
                _ => (ROW.to_owned(), Some(query.path.into_inner())),
            },
        };
        let variable = self.variables.entry(name).or_default();
        match path.as_ref().filter(|path| !path.segments.is_empty()).map(|path| fields(path).next()) {
            None if op == AssignmentOp::Merge => *variable = std::mem::take(variable).union(value.clone()),
            None => variable.clone_from(&value),
            Some(Some(member)) => drop(variable.assigned.insert(member.to_owned())),
            Some(None) => *variable = Value::unknown(),
        }
        value
    }

    fn query(&mut self, query: Query) -> Value {
        let path = query.path.into_inner();
        let target = match query.target.into_inner() {
            QueryTarget::Internal(name) => self.variable(&name),
            QueryTarget::External(PathPrefix::Event) => self.variable(ROW),
            QueryTarget::External(PathPrefix::Metadata) if fields(&path).eq(["object"]) => {
                return Value::constant(Constant::Text(self.object.to_owned()));
            }
            QueryTarget::External(PathPrefix::Metadata) => Value::unknown(),
            QueryTarget::FunctionCall(call) => self.call(call),
            QueryTarget::Container(container) => self.container(container),
        };
        fields(&path).fold(Value { constant: None, ..target }, Value::member)
    }

    fn call(&mut self, call: FunctionCall) -> Value {
        let name = call.ident.to_string();
        let arguments: Vec<Value> = call.arguments.into_iter().map(|argument| self.expr(argument.into_inner().expr)).collect();
        let mut arguments = arguments.into_iter();
        let first = Value { constant: None, ..arguments.next().unwrap_or_default() };
        let second = arguments.next().unwrap_or_default();
        let is_row = first.paths.contains(&Column::new());
        let mapped = call.closure.map(|closure| {
            let closure = closure.into_inner();
            // When a closure iterates over the row itself, the script names no particular column.
            let item = if is_row || name == "map_keys" { Value::unknown() } else { first.clone() };
            self.closure(closure.variables.iter().map(ToString::to_string).collect(), item, closure.block.into_inner().0)
        });
        match (name.as_str(), &second.constant) {
            ("exists", _) => {
                self.optional.extend(first.columns());
                Value::default()
            }
            ("get", Some(Constant::Text(member))) => self.require(first.member(member)),
            ("map_values", _) if !is_row => mapped.unwrap_or_default(),
            ("array" | "object" | "compact" | "del" | "filter" | "map_values" | "reverse" | "slice" | "unique", _) => first,
            ("append" | "merge" | "push", _) => first.union(second),
            _ => Value::unknown(),
        }
    }

    /// Collects the columns read in the body of a script closure, and returns the body's possible values. During the analysis,
    /// the closure's last parameter has the value `item`, and the index parameter has an unknown value.
    fn closure(&mut self, parameters: Vec<String>, mut item: Value, block: Vec<Node<Expr>>) -> Value {
        let mut shadowed = Vec::new();
        for name in parameters.into_iter().rev() {
            let old = self.variables.insert(name.clone(), std::mem::replace(&mut item, Value::unknown()));
            shadowed.push((name, old));
        }
        let value = self.conditional_block(block);
        for (name, old) in shadowed.into_iter().rev() {
            self.variables.remove(&name);
            self.variables.extend(old.map(|old| (name, old)));
        }
        value
    }
}

/// The names in a path, without its indexes.
fn fields(path: &OwnedValuePath) -> impl Iterator<Item = &str> {
    path.segments.iter().filter_map(|segment| if let OwnedSegment::Field(name) = segment { Some(name.as_str()) } else { None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_columns_follow_the_program() {
        for (program, expected) in [
            (r#"x = blank(.A); y = ."姓名"; z = %header.B"#, "A 姓名"),
            (r#"x = .A || "0"; y = to_string(.B) ?? """#, "A B"),
            ("x = .A || .B || .C", "A|B|C"),
            ("if exists(.A) { x = .A } else { x = .B }", "B"),
            (r#"if %object == "FULL" { x = .A } else { x = .B }; y = %object != "FULL" && .C == "1""#, "A"),
            (r#"is_delta = %object == "DELTA"; if is_delta { x = .A }"#, ""),
            (r#"state = "new"; if .A == "1" { state = "old" }; if state == "old" { x = .B }"#, "A B"),
            (r#".B = .A; x = .B; . = [{ "key": x }]; y = .[0].key"#, "A"),
            ("if .A == 1 { . = parse_json!(.B); return . }; x = .C", "A B C"),
            (". = merge(., object!(parse_json!(.A))); x = .B", "A"),
            (r#". = map_values(.) -> |cell| { cell }; row = .; x = row.A; y = get!(row, ["B"])"#, "A B"),
            ("family = .F[0]; x = family.A", "F F.A"),
            ("for_each(array(.M) ?? []) -> |_index, row| { row.B = 1; x = [row.A, row.B] }", "M M.A"),
        ] {
            let format_item =
                |alternatives: BTreeSet<Column>| Vec::from_iter(alternatives.iter().map(|path| path.join("."))).join("|");
            assert_eq!(Vec::from_iter(columns(program, "FULL").into_iter().map(format_item)).join(" "), expected, "{program}");
        }
    }
}
