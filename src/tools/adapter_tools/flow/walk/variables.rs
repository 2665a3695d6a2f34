//! Tracks variables during analysis: assignments write them and queries read them.

use vrl::{
    parser::ast::{Assignment, AssignmentTarget, Node, Query, QueryTarget},
    path::{OwnedSegment, OwnedValuePath, PathPrefix},
};

use super::{META, ROW, Variables, Walker, range};
use crate::flow::{ANY, Shape};

impl Walker {
    pub(super) fn variable(&self, name: &str) -> Shape {
        self.variables.get(name).cloned().unwrap_or_default()
    }

    /// Merges the script variables of another branch, such as an `else`, into the current variables. Each variable is then
    /// described as having the value from either branch.
    pub(super) fn merge(&mut self, other: Variables) {
        for (name, shape) in other {
            match self.variables.get_mut(&name) {
                Some(mine) if *mine != shape => mine.join(&shape),
                Some(_) => {}
                None => drop(self.variables.insert(name, shape)),
            }
        }
    }

    pub(super) fn assignment(&mut self, assignment: Assignment) -> Shape {
        let (target, error, op, expr) = match assignment {
            Assignment::Single { target, op, expr } => (target, None, op, expr),
            Assignment::Infallible { ok, err, op, expr } => (ok, Some(err), op, expr),
        };
        let mut shape = self.expr(*expr);
        self.attribute_to_conditions(&mut shape);
        if let Some(error) = error {
            self.assign(error, Shape::derived(shape.all()));
        }
        if op == vrl::parser::ast::AssignmentOp::Merge {
            let mut old = assignment_target(target.as_ref()).map(|(name, path)| self.at(&name, &path)).unwrap_or_default();
            old.join(&shape);
            shape = old;
        }
        self.assign(target, shape.clone());
        shape
    }

    fn assign(&mut self, target: Node<AssignmentTarget>, shape: Shape) {
        let span = range(&target);
        if let Some((name, path)) = assignment_target(target.as_ref()) {
            self.variables.entry(name).or_default().set(&path, shape, &span);
        }
    }

    fn at(&self, name: &str, path: &[String]) -> Shape {
        descend(self.variable(name), path)
    }

    pub(super) fn query(&mut self, query: Query) -> Shape {
        let path = names(query.path.as_ref());
        let target = match query.target.into_inner() {
            QueryTarget::Internal(name) => self.variable(&name),
            QueryTarget::External(PathPrefix::Event) => self.variable(ROW),
            QueryTarget::External(PathPrefix::Metadata) => self.variable(META),
            QueryTarget::FunctionCall(call) => self.call(call, &(0..0)),
            QueryTarget::Container(container) => self.container(container),
        };
        descend(target, &path)
    }
}

pub(super) fn descend(mut shape: Shape, path: &[String]) -> Shape {
    for part in path {
        shape = if part == ANY { shape.item() } else { shape.field(part) };
    }
    shape
}

fn names(path: &OwnedValuePath) -> Vec<String> {
    let name = |segment: &OwnedSegment| match segment {
        OwnedSegment::Field(name) => name.to_string(),
        OwnedSegment::Index(_) => ANY.to_owned(),
    };
    path.segments.iter().map(name).collect()
}

/// Returns the name of the variable that an assignment writes to and the path inside it. Returns `None` for `_` and for
/// unsupported targets.
fn assignment_target(target: &AssignmentTarget) -> Option<(String, Vec<String>)> {
    match target {
        AssignmentTarget::Noop => None,
        AssignmentTarget::Internal(name, path) => Some((name.to_string(), path.as_ref().map(names).unwrap_or_default())),
        AssignmentTarget::External(None) => Some((ROW.to_owned(), vec![])),
        AssignmentTarget::External(Some(path)) => {
            let name = if path.prefix == PathPrefix::Event { ROW } else { META };
            Some((name.to_owned(), names(&path.path)))
        }
        AssignmentTarget::Query(query) => match query.target.as_ref() {
            QueryTarget::Internal(name) => Some((name.to_string(), names(query.path.as_ref()))),
            QueryTarget::External(PathPrefix::Event) => Some((ROW.to_owned(), names(query.path.as_ref()))),
            _ => None,
        },
    }
}
