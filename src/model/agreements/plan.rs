//! Projects a record to the fields of an agreement in a single pass ([`ProjectionPlan`]).
//!
//! The projection is an allow-list. It copies only listed leaves that are scalars or lists of scalars. An object is never
//! copied whole, so a field that a later schema version adds is withheld until an agreement lists it.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Map, Value};

use super::masking::{self, FieldKind, Form, MaskingContext};

/// Why a field is not delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WithholdReason {
    /// The agreement does not list it.
    NotListed,
    /// The agreement lists it, but it holds an object: its inner fields must be listed one by one.
    Structure,
    /// The value cannot be converted to the form. For example, only dates, divisions and amounts can be coarse.
    NoSuchForm,
    /// The source deleted the record: only its key is delivered.
    Deleted,
}

impl WithholdReason {
    /// Returns a readable reason that completes "the field is withheld, because …".
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NotListed => "the agreement does not list it",
            Self::Structure => "it holds an object, whose inner fields must be listed",
            Self::NoSuchForm => "the value cannot be converted to this form",
            Self::Deleted => "the object is deleted, so only its key is delivered",
        }
    }
}

/// The maximum number of withheld fields listed per record, which bounds memory for a hostile record.
const MAX_WITHHELD: usize = 256;

/// The withheld fields of one record, by dotted name, each once.
pub(super) type Withheld = Vec<(String, WithholdReason)>;

/// The fields of an agreement and their forms, as a tree.
#[derive(Debug, Clone, Default)]
pub(super) struct ProjectionPlan {
    root: FxHashMap<String, Node>,
    leaves: FxHashSet<String>,
    key: FxHashSet<String>,
}

#[derive(Debug, Clone)]
enum Node {
    Leaf { form: Form, kind: FieldKind, path: String },
    Branch(FxHashMap<String, Node>),
}

impl ProjectionPlan {
    /// Builds the plan from an agreement's dotted field names and their disclosure forms. `key` lists the top-level fields that
    /// a delete event carries.
    pub fn new(fields: &BTreeMap<String, Form>, key: &[String]) -> Self {
        let mut plan = Self { key: key.iter().cloned().collect(), ..Self::default() };
        for (path, form) in fields {
            plan.leaves.insert(path.clone());
            insert(&mut plan.root, path, path, *form);
        }
        plan
    }

    /// Returns the top-level fields that a delete event carries.
    pub fn key(&self) -> impl Iterator<Item = &str> {
        self.key.iter().map(String::as_str)
    }

    /// Returns the record as the partner may see it, and the withheld fields with their reasons. If `deleted` is set, only the
    /// key fields are kept.
    pub fn project(&self, record: &Value, deleted: bool, context: &MaskingContext<'_>) -> (Value, Withheld) {
        let mut withheld = Withheld::new();
        let Value::Object(fields) = record else { return (Value::Object(Map::new()), withheld) };
        let mut walk = Walk { context, withheld: &mut withheld, key: deleted.then_some(&self.key) };
        let shown = walk.object(&self.root, fields, "");
        (Value::Object(shown), withheld)
    }

    /// Removes from `copy`, a record already built for a partner, every field that this plan does not list. Also removes values
    /// that do not look like the plan's disclosure form, such as a plain value that must now be masked. Returns the removed
    /// fields' names and reasons.
    pub fn narrow(&self, copy: &mut Value) -> Withheld {
        let mut withheld = Withheld::new();
        narrow(&self.root, copy, "", &mut withheld);
        withheld
    }

    /// Returns whether the partner receives `field`, so that a data quality remark about it may be delivered too. `field` is
    /// dotted or a JSON pointer, with or without indexes.
    pub fn shows(&self, field: &str, withheld: &Withheld) -> bool {
        if self.leaves.contains(field) {
            return !withheld.iter().any(|(name, _)| name == field);
        }
        let separators: &[char] = &['.', '/', '[', ']'];
        let is_name = |part: &&str| !part.is_empty() && !part.bytes().all(|byte| byte.is_ascii_digit());
        let name = field.split(separators).filter(is_name).collect::<Vec<_>>().join(".");
        self.leaves.contains(&name) && !withheld.iter().any(|(other, _)| *other == name)
    }
}

/// Recursively removes the fields that `tree` does not allow. Returns false if the whole value must be removed.
fn narrow(tree: &FxHashMap<String, Node>, value: &mut Value, prefix: &str, withheld: &mut Withheld) -> bool {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Array(items) => return items.iter_mut().all(|item| narrow(tree, item, prefix, withheld)),
        scalar => return scalar.is_null(),
    };
    fields.retain(|name, value| {
        let is_allowed = match tree.get(name) {
            Some(Node::Leaf { form, kind, .. }) => has_form(*form, *kind, value),
            Some(Node::Branch(inner)) => narrow(inner, value, &join(prefix, name), withheld),
            None => false,
        };
        withheld.extend((!is_allowed).then(|| (join(prefix, name), WithholdReason::NotListed)));
        is_allowed
    });
    true
}

fn has_form(form: Form, kind: FieldKind, value: &Value) -> bool {
    match value {
        Value::Object(_) => false,
        Value::Array(items) => items.iter().all(|item| has_form(form, kind, item)),
        scalar => masking::looks_like(form, kind, scalar),
    }
}

fn insert(tree: &mut FxHashMap<String, Node>, rest: &str, path: &str, form: Form) {
    let Some((head, rest)) = rest.split_once('.') else {
        tree.insert(rest.to_owned(), Node::Leaf { form, kind: FieldKind::of(path), path: path.to_owned() });
        return;
    };
    // The loader rejects a leaf and a branch with the same name. If it happens anyway, the narrower branch wins.
    let node = tree.entry(head.to_owned()).or_insert_with(|| Node::Branch(FxHashMap::default()));
    if matches!(node, Node::Leaf { .. }) {
        *node = Node::Branch(FxHashMap::default());
    }
    if let Node::Branch(inner) = node {
        insert(inner, rest, path, form);
    }
}

/// The state of the projection of one record.
struct Walk<'a> {
    context: &'a MaskingContext<'a>,
    withheld: &'a mut Withheld,
    /// For a delete, the only fields that are delivered.
    key: Option<&'a FxHashSet<String>>,
}

impl Walk<'_> {
    fn object(&mut self, tree: &FxHashMap<String, Node>, fields: &Map<String, Value>, prefix: &str) -> Map<String, Value> {
        let mut shown = Vec::with_capacity(fields.len().min(tree.len()));
        for (name, value) in fields {
            if self.key.is_some_and(|key| prefix.is_empty() && !key.contains(name)) {
                self.withhold(prefix, name, WithholdReason::Deleted);
                continue;
            }
            let result = match tree.get(name) {
                None => Err(WithholdReason::NotListed),
                Some(Node::Leaf { form, kind, path }) => self.leaf(*form, *kind, path, value),
                Some(Node::Branch(inner)) => self.branch(inner, value, &join(prefix, name)),
            };
            match result {
                Ok(value) => shown.push((name.clone(), value)),
                Err(reason) => self.withhold(prefix, name, reason),
            }
        }
        Map::from_iter(shown)
    }

    fn leaf(&self, form: Form, kind: FieldKind, path: &str, value: &Value) -> Result<Value, WithholdReason> {
        match value {
            Value::Object(_) => Err(WithholdReason::Structure),
            Value::Array(items) => items.iter().map(|item| self.leaf(form, kind, path, item)).collect(),
            scalar => masking::apply(form, kind, path, scalar, self.context).ok_or(WithholdReason::NoSuchForm),
        }
    }

    fn branch(&mut self, tree: &FxHashMap<String, Node>, value: &Value, path: &str) -> Result<Value, WithholdReason> {
        match value {
            Value::Object(fields) => Ok(Value::Object(self.object(tree, fields, path))),
            Value::Array(items) => {
                // Elements keep their count and order. An element that is not an object has no listed fields.
                let mut shown = Vec::with_capacity(items.len());
                for item in items {
                    shown.push(self.branch(tree, item, path)?);
                }
                Ok(Value::Array(shown))
            }
            Value::Null => Ok(Value::Null),
            _ => Err(WithholdReason::NotListed),
        }
    }

    fn withhold(&mut self, prefix: &str, name: &str, reason: WithholdReason) {
        if self.withheld.len() == MAX_WITHHELD {
            return;
        }
        let path = join(prefix, name);
        // Only inside lists can a name come twice.
        if prefix.is_empty() || !self.withheld.iter().any(|(other, _)| *other == path) {
            self.withheld.push((path, reason));
        }
    }
}

fn join(prefix: &str, name: &str) -> String {
    if prefix.is_empty() { name.to_owned() } else { format!("{prefix}.{name}") }
}
