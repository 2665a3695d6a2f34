//! Analyzes function calls: which parts of their arguments they read, and what they return.

use std::{collections::BTreeSet, ops::Range};

use vrl::parser::ast::{Block, FunctionCall};

use super::{Walker, range, variables::descend};
use crate::flow::{ANY, FieldPath, NameSpan, Shape};

/// Functions whose result has the same inner structure as their argument.
const PASS_THROUGH_FUNCTIONS: &[&str] =
    &["array", "object", "compact", "unique", "flatten", "sort", "filter", "unnest", "del", "reverse", "omit_nulls"];
/// Functions that inspect a value without using its contents.
const INSPECTING_FUNCTIONS: &[&str] =
    &["length", "is_null", "is_array", "is_object", "is_string", "exists", "is_nullish", "is_empty"];

impl Walker {
    pub(super) fn call(&mut self, call: FunctionCall, span: &Range<usize>) -> Shape {
        let name = call.ident.to_string();
        let mut arguments = Vec::new();
        for argument in call.arguments {
            let span = range(&argument);
            let argument = argument.into_inner();
            let shape = self.expr(argument.expr);
            arguments.push((argument.ident.map(|ident| ident.to_string()), shape, span));
        }
        if let Some(closure) = call.closure {
            let closure = closure.into_inner();
            let names = closure.variables.iter().map(|name| name.as_ref().to_string()).collect();
            return self.closure(&name, &arguments, names, closure.block.into_inner());
        }
        self.note_call(&name, &arguments, span);
        result(&name, &arguments)
    }

    /// Records in the data flow analysis which source fields are passed to the VRL function `name`. They also count as read,
    /// unless the function only inspects them or passes them on. For the function `code`, it also records the code list that
    /// translates them.
    fn note_call(&mut self, name: &str, arguments: &[Argument], span: &Range<usize>) {
        let list = (name == "code").then(|| argument(arguments, "list", 0)).flatten();
        if let Some((_, list, list_span)) = list {
            let named = list.texts.iter().map(|text| NameSpan { name: text.clone(), span: list_span.clone() });
            self.flow.lists_named.extend(named);
        }
        let lists: BTreeSet<String> = list.map(|(_, list, _)| list.texts.clone()).unwrap_or_default();
        let passing = PASS_THROUGH_FUNCTIONS.contains(&name)
            || INSPECTING_FUNCTIONS.contains(&name)
            || matches!(name, "push" | "append" | "merge");
        for (_, shape, _) in arguments {
            if !passing {
                self.use_all(shape, span);
            }
            for path in shape.all() {
                self.flow.calls.entry(path.clone()).or_default().insert(name.to_owned());
                if !lists.is_empty() {
                    self.flow.lists.entry(path).or_default().extend(lists.iter().cloned());
                }
            }
        }
    }

    /// Analyzes a call of the VRL function `name` with a closure, such as `for_each`, and returns the shape of its result. The
    /// closure's `block` runs for each item or field of the first argument, and `names` are its parameters.
    fn closure(&mut self, name: &str, arguments: &[Argument], names: Vec<String>, block: Block) -> Shape {
        let collection = arguments.first().map(|(_, shape, _)| shape.clone()).unwrap_or_default();
        let value = if collection.items.is_empty() { collection.field(ANY) } else { collection.item() };
        let shadowed: Vec<_> = names.iter().map(|name| (name.clone(), self.variables.remove(name))).collect();
        let (mut mapped, every) = (Shape::default(), FieldPath::row(vec![ANY.to_owned()]));
        let was_read = self.flow.reads.contains_key(&every);
        // Run twice, because one iteration can leave values for the next.
        for _ in 0..2 {
            let before = self.variables.clone();
            if let Some(last) = names.last() {
                self.variables.insert(last.clone(), value.clone());
            }
            if let (2, Some(first)) = (names.len(), names.first()) {
                self.variables.insert(first.clone(), Shape::derived(collection.from.clone()));
            }
            let result = self.block(block.clone());
            mapped.join(&result);
            self.merge(before);
        }
        for (name, shape) in shadowed {
            self.variables.remove(&name);
            self.variables.extend(shape.map(|shape| (name, shape)));
        }
        match name {
            "map_values" => {
                // Transforming every field, such as trimming them all, does not count as using any.
                if !was_read {
                    self.flow.reads.remove(&every);
                }
                let mut shape = collection;
                shape.push(mapped);
                shape
            }
            "for_each" => Shape::default(),
            _ => {
                self.use_all(&collection, &(0..0));
                collection
            }
        }
    }
}

type Argument = (Option<String>, Shape, Range<usize>);

/// Returns the argument of a VRL call that is passed with the keyword `name`, or else the argument at index `position`.
fn argument<'a>(arguments: &'a [Argument], name: &str, position: usize) -> Option<&'a Argument> {
    arguments.iter().find(|(keyword, ..)| keyword.as_deref() == Some(name)).or_else(|| arguments.get(position))
}

/// Returns what is statically known about the result of calling the VRL function `name` with these arguments.
fn result(name: &str, arguments: &[Argument]) -> Shape {
    let first = arguments.first().map(|(_, shape, _)| shape.clone()).unwrap_or_default();
    let second = arguments.get(1).map(|(_, shape, _)| shape.clone()).unwrap_or_default();
    match name {
        name if PASS_THROUGH_FUNCTIONS.contains(&name) => first,
        // The length of an array is not derived from its contents.
        name if INSPECTING_FUNCTIONS.contains(&name) => Shape::derived(first.from),
        "push" => {
            let mut list = first;
            list.push(second);
            list
        }
        "append" | "merge" => {
            let mut both = first;
            both.join(&second);
            both
        }
        "get" => descend(first, &literal_path(&second).unwrap_or_else(|| vec![ANY.to_owned()])),
        "set" => set_result(first, &second, arguments),
        "remove" => first,
        _ => Shape::derived_from(arguments.iter().map(|(_, shape, _)| shape)),
    }
}

fn set_result(mut object: Shape, path: &Shape, arguments: &[Argument]) -> Shape {
    let (value, span) = arguments.get(2).map(|(_, shape, span)| (shape.clone(), span.clone())).unwrap_or_default();
    match literal_path(path) {
        Some(path) => object.set(&path, value, &span),
        None => {
            object.open = true;
            object.from.extend(value.all());
            object.from.extend(path.all());
        }
    }
    object
}

/// Returns the path argument of `get` or `set`, such as `["a", "b"]`, if it is a literal.
fn literal_path(path: &Shape) -> Option<Vec<String>> {
    let one = |item: &Shape| if item.texts.len() == 1 { item.texts.first().cloned() } else { None };
    if path.items.is_empty() { None } else { path.items.iter().map(one).collect() }
}
