//! A small abstract interpreter that walks a parsed script, using shapes as values.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use vrl::parser::{
    Program,
    ast::{Block, Container, Expr, IfStatement, Literal, Node, Opcode, Predicate, RootExpr},
    template_string::StringSegment,
};

use super::{DataFlow, FieldPath, Output, Shape};

mod call;
mod variables;

/// The variable names that hold the row and its metadata.
const ROW: &str = ".";
const META: &str = "%";

type Variables = BTreeMap<String, Shape>;

/// Interprets a parsed mapping script abstractly, and returns which source fields it reads and which outputs it may produce.
pub(super) fn walk(program: Program) -> DataFlow {
    let mut walker = Walker { flow: DataFlow::default(), variables: Variables::new(), control: Vec::new() };
    walker.variables.insert(ROW.to_owned(), Shape::source(FieldPath::default()));
    walker.variables.insert(META.to_owned(), Shape::source(FieldPath { meta: true, parts: vec![] }));
    for root in program.0 {
        if let RootExpr::Expr(expr) = root.into_inner() {
            walker.expr(expr);
        }
    }
    walker.end()
}

struct Walker {
    flow: DataFlow,
    variables: Variables,
    /// The fields in the conditions that enclose the current block.
    control: Vec<BTreeSet<FieldPath>>,
}

impl Walker {
    fn end(mut self) -> DataFlow {
        let result = self.variables.get(ROW).cloned().unwrap_or_default();
        let outputs = if result.items.is_empty() { vec![result] } else { result.items.clone() };
        for shape in outputs.into_iter().filter(|shape| shape.fields.contains_key("record")) {
            self.use_all(&shape, &(0..0));
            self.flow.outputs.push(Output { datasets: shape.field("dataset").texts, shape });
        }
        self.flow
    }

    fn expr(&mut self, expr: Node<Expr>) -> Shape {
        let span = range(&expr);
        match expr.into_inner() {
            Expr::Literal(literal) => self.literal(literal.into_inner(), &span),
            Expr::Container(container) => self.container(container.into_inner()),
            Expr::IfStatement(statement) => self.branch(statement.into_inner()),
            Expr::Op(op) => {
                let op = op.into_inner();
                self.op(*op.0, op.1.into_inner(), *op.2)
            }
            Expr::Assignment(assignment) => self.assignment(assignment.into_inner()),
            Expr::Query(query) => self.query(query.into_inner()),
            Expr::FunctionCall(call) => self.call(call.into_inner(), &span),
            Expr::Variable(name) => self.variable(&name),
            Expr::Unary(unary) => {
                let vrl::parser::ast::Unary::Not(not) = unary.into_inner();
                let shape = self.used(*not.into_inner().take().1);
                Shape::derived_from([&shape])
            }
            Expr::Abort(abort) => {
                if let Some(message) = abort.into_inner().message {
                    self.used(*message);
                }
                Shape::default()
            }
            Expr::Return(value) => {
                let shape = self.expr(*value.into_inner().expr);
                self.variables.entry(ROW.to_owned()).or_default().join(&shape);
                Shape::default()
            }
            Expr::Break(_) => Shape::default(),
        }
    }

    /// Analyzes a VRL expression and returns the shape (static description) of its value. Source fields that the value copies
    /// are marked as read by the script.
    fn used(&mut self, expr: Node<Expr>) -> Shape {
        let span = range(&expr);
        let shape = self.expr(expr);
        self.use_all(&shape, &span);
        shape
    }

    fn use_all(&mut self, shape: &Shape, span: &Range<usize>) {
        for path in &shape.copy_of {
            self.flow.reads.entry(path.clone()).or_insert_with(|| span.clone());
        }
        for member in shape.fields.values() {
            self.use_all(&member.shape, span);
        }
        for item in &shape.items {
            self.use_all(item, span);
        }
    }

    fn literal(&mut self, literal: Literal, span: &Range<usize>) -> Shape {
        let template = match literal {
            Literal::String(template) => template,
            Literal::RawString(text) => return Shape::text(&text),
            _ => return Shape::default(),
        };
        if let Some(text) = template.as_literal_string() {
            return Shape::text(text);
        }
        let mut from = BTreeSet::new();
        for segment in &template.0 {
            if let StringSegment::Template(name, _) = segment {
                let shape = self.variable(name.trim());
                self.use_all(&shape, span);
                from.extend(shape.all());
            }
        }
        Shape::derived(from)
    }

    fn container(&mut self, container: Container) -> Shape {
        match container {
            Container::Group(group) => self.expr(group.into_inner().into_inner()),
            Container::Block(block) => self.block(block.into_inner()),
            Container::Array(array) => {
                let mut shape = Shape::default();
                for item in array.into_inner() {
                    let item = self.expr(item);
                    shape.push(item);
                }
                shape
            }
            Container::Object(object) => {
                let mut shape = Shape::default();
                for (key, value) in object.into_inner() {
                    let span = range(&key);
                    let value = self.expr(value);
                    shape.set(&[key.into_inner()], value, &span);
                }
                shape
            }
        }
    }

    fn block(&mut self, block: Block) -> Shape {
        let mut last = Shape::default();
        for expr in block.into_inner() {
            last = self.expr(expr);
        }
        last
    }

    fn branch(&mut self, statement: IfStatement) -> Shape {
        let conditions = match statement.predicate.into_inner() {
            Predicate::One(one) => vec![*one],
            Predicate::Many(many) => many,
        };
        let mut control = BTreeSet::new();
        for condition in conditions {
            control.extend(self.used(condition).all());
        }
        self.control.push(control);
        let before = self.variables.clone();
        let mut shape = self.block(statement.if_node.into_inner());
        let after = std::mem::replace(&mut self.variables, before);
        if let Some(otherwise) = statement.else_node {
            let other = self.block(otherwise.into_inner());
            shape.join(&other);
        }
        self.merge(after);
        self.attribute_to_conditions(&mut shape);
        self.control.pop();
        shape
    }

    /// If `shape` describes a constant, records that the source fields in the enclosing `if` conditions choose it
    /// (`chosen_by`). For example, in `if .SEX == "1" { "male" }`, the field `.SEX` chooses `"male"`.
    fn attribute_to_conditions(&self, shape: &mut Shape) {
        if shape.from.is_empty() && shape.fields.is_empty() && shape.items.is_empty() {
            shape.chosen_by.extend(self.control.iter().flatten().cloned());
        }
    }

    fn op(&mut self, left: Node<Expr>, op: Opcode, right: Node<Expr>) -> Shape {
        // For these operators, the right operand is one of the possible results.
        let choice = matches!(op, Opcode::Err | Opcode::Or | Opcode::Merge);
        let (mut left, right) = if choice { (self.expr(left), self.expr(right)) } else { (self.used(left), self.used(right)) };
        if choice {
            left.join(&right);
            return left;
        }
        Shape::derived_from([&left, &right])
    }
}

fn range<T>(node: &Node<T>) -> Range<usize> {
    node.start()..node.end()
}
