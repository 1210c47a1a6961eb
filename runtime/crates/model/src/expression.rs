//! Expressions of the manifest language as data.
//!
//! The controller evaluates a manifest as such trees. Parts that only the node can evaluate travel
//! in the catalog in the same form, with all known values as literals. `language/` creates and
//! evaluates the trees. docs/formats/expression.md describes the JSON form.

pub mod json;

use std::fmt;
use std::sync::Arc;

use serde_json::Value as Json;

use super::ids::{ResourceId, SecretSlot};
use super::kind::kind_of;
use super::secret::SecretValue;

/// Maximum depth of an expression, in nodes. The nesting of a literal's JSON counts too.
pub const MAX_EXPRESSION_DEPTH: usize = 64;

/// Expression with its position in the source.
///
/// Its JSON form rejects unknown node kinds, a wrong number of members, and more levels than
/// [`MAX_EXPRESSION_DEPTH`]. It also rejects variables and locals, which the controller evaluates.
#[derive(Debug, Clone, PartialEq, Hash)]
pub struct Expression {
    pub kind: ExpressionKind,
    pub span: SourceSpan,
}

/// Range in a source file, for messages.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourceSpan {
    /// File path relative to the manifest's directory, separated by `/`.
    pub file: Arc<str>,
    /// Line number, from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
    /// Length on that line, in characters.
    pub length: u32,
}

impl fmt::Display for SourceSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

/// Node of an expression. Debug output shows its name and no value.
#[derive(Clone, PartialEq, Hash)]
pub enum ExpressionKind {
    /// A constant value.
    Literal(Json),
    /// Parts joined to one string. Numbers and booleans become text, anything else is an error.
    Template(Vec<Expression>),
    /// `var.NAME`. Never in a catalog.
    Variable(String),
    /// `local.NAME`. Never in a catalog.
    Local(String),
    /// `facts.A.B`. The path is never empty.
    Fact(Vec<String>),
    /// `TYPE.NAME.ATTRIBUTE`: an exported attribute of another resource.
    Export { resource: ResourceId, attribute: String },
    /// `TYPE.NAME`: the address of a resource, for attributes that accept addresses. Never in a
    /// catalog.
    Address(ResourceId),
    /// `TYPE.NAME` of a resource with `for_each`: its instances by key. Never in a catalog.
    Group(ResourceId),
    /// `each.key` or `each.value`. Never in a catalog.
    Each(EachPart),
    /// Variable of an enclosing `for` expression, or a variable passed to a template.
    Iterator(String),
    /// `OF.NAME`.
    Get { of: Box<Expression>, name: String },
    /// `OF[KEY]`.
    Index {
        /// List or object.
        of: Box<Expression>,
        /// Number or string.
        key: Box<Expression>,
    },
    /// `OF[*].…`: applies `each` to every item of a list. Null counts as an empty list, any other
    /// value as a list of one item.
    Splat {
        /// List to iterate over.
        of: Box<Expression>,
        /// Name of the variable that `each` reads the item from.
        name: String,
        /// Expression for one item.
        each: Box<Expression>,
    },
    /// `NAME(ARGUMENTS)`.
    Call {
        name: String,
        arguments: Vec<Expression>,
        /// True if the last argument is a list to expand into arguments (`...`).
        expand: bool,
    },
    /// `CONDITION ? THEN : OTHERWISE`. Only one branch is evaluated.
    If { condition: Box<Expression>, then: Box<Expression>, otherwise: Box<Expression> },
    /// `!OF`.
    Not(Box<Expression>),
    /// `-OF`.
    Negate(Box<Expression>),
    /// Operator with two operands.
    Binary {
        operator: Operator,
        left: Box<Expression>,
        /// Right operand. `&&` and `||` evaluate it only if the left one does not decide.
        right: Box<Expression>,
    },
    /// `[…]`.
    List(Vec<Expression>),
    /// `{…}`: pairs of key and value.
    Object(Vec<(Expression, Expression)>),
    /// `[for …]`, `{for …}` or `%{ for … }`.
    For(Box<ForExpression>),
    /// Sensitive value that the controller knows. In a catalog it becomes
    /// [`ExpressionKind::Secret`].
    Hidden(SecretValue),
    /// Sensitive value in the bundle's secrets layer.
    Secret(SecretSlot),
    /// Deferred error. The controller found it in a part that may never be evaluated. Evaluation
    /// fails with this message.
    Fail(String),
    /// Part that could not be parsed and whose error is already reported. Evaluation fails without
    /// another message. Never in a catalog.
    Hole,
}

impl fmt::Debug for ExpressionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Literal(json) => write!(f, "literal {}", kind_of(json)),
            _ => f.debug_tuple(self.name()).finish_non_exhaustive(),
        }
    }
}

/// Member of `each`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EachPart {
    Key,
    /// Value of the instance. For a list it is the same as the key.
    Value,
}

/// A `for` expression.
#[derive(Debug, Clone, PartialEq, Hash)]
pub struct ForExpression {
    /// Name of the variable for the key or index.
    pub key: Option<String>,
    /// Name of the variable for the value.
    pub value: String,
    /// List or object to iterate over.
    pub of: Expression,
    /// Filter: items for which it is false are left out.
    pub condition: Option<Expression>,
    /// Type of the result.
    pub form: ForForm,
    /// Expression for one item.
    pub body: Expression,
}

/// Type of the result of a `for` expression.
#[derive(Debug, Clone, PartialEq, Hash)]
pub enum ForForm {
    /// A list.
    List,
    /// The bodies joined to one string.
    Text,
    /// An object.
    Object {
        /// Expression for the key of an item, a string.
        key: Expression,
        /// True if a key may occur several times and collects its values in a list (`...`).
        group: bool,
    },
}

/// Operators with two operands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operator {
    /// `==`. Values of different types are not equal.
    Equal,
    /// `!=`.
    NotEqual,
    /// `<`, of numbers.
    Less,
    /// `<=`, of numbers.
    LessOrEqual,
    /// `>`, of numbers.
    Greater,
    /// `>=`, of numbers.
    GreaterOrEqual,
    /// `+`, of numbers.
    Add,
    /// `-`, of numbers.
    Subtract,
    /// `*`, of numbers.
    Multiply,
    /// `/`, of numbers.
    Divide,
    /// `%`, of numbers.
    Remainder,
    /// `&&`, of booleans.
    And,
    /// `||`, of booleans.
    Or,
}

impl Operator {
    pub const ALL: [Operator; 13] = [
        Self::Equal,
        Self::NotEqual,
        Self::Less,
        Self::LessOrEqual,
        Self::Greater,
        Self::GreaterOrEqual,
        Self::Add,
        Self::Subtract,
        Self::Multiply,
        Self::Divide,
        Self::Remainder,
        Self::And,
        Self::Or,
    ];

    /// Returns the operator as written in a manifest.
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::And => "&&",
            Self::Or => "||",
        }
    }
}

impl Expression {
    /// Returns the value of a condition, if its unknown parts cannot change it. They may still
    /// fail.
    pub fn known_boolean(&self) -> Option<bool> {
        match &self.kind {
            ExpressionKind::Literal(json) => json.as_bool(),
            ExpressionKind::Not(of) => of.known_boolean().map(|flag| !flag),
            ExpressionKind::If { then, otherwise, .. } => {
                then.known_boolean().filter(|flag| otherwise.known_boolean() == Some(*flag))
            }
            ExpressionKind::Binary {
                operator: operator @ (Operator::And | Operator::Or),
                left,
                right,
            } => {
                let deciding = Some(*operator == Operator::Or);
                let operands = [left.known_boolean(), right.known_boolean()];
                if operands.contains(&deciding) { deciding } else { operands[0].and(operands[1]) }
            }
            _ => None,
        }
    }

    pub fn new(kind: ExpressionKind, span: &SourceSpan) -> Self {
        Self { kind, span: span.clone() }
    }

    /// Returns the direct subexpressions.
    pub fn children(&self) -> Vec<&Expression> {
        match &self.kind {
            ExpressionKind::Literal(_)
            | ExpressionKind::Variable(_)
            | ExpressionKind::Local(_)
            | ExpressionKind::Fact(_)
            | ExpressionKind::Export { .. }
            | ExpressionKind::Address(_)
            | ExpressionKind::Group(_)
            | ExpressionKind::Each(_)
            | ExpressionKind::Iterator(_)
            | ExpressionKind::Fail(_)
            | ExpressionKind::Hidden(_)
            | ExpressionKind::Secret(_)
            | ExpressionKind::Hole => Vec::new(),
            ExpressionKind::Template(parts) | ExpressionKind::List(parts) => parts.iter().collect(),
            ExpressionKind::Call { arguments, .. } => arguments.iter().collect(),
            ExpressionKind::Get { of, .. }
            | ExpressionKind::Not(of)
            | ExpressionKind::Negate(of) => vec![of],
            ExpressionKind::Index { of, key } => vec![of, key],
            ExpressionKind::Splat { of, each, .. } => vec![of, each],
            ExpressionKind::If { condition, then, otherwise } => vec![condition, then, otherwise],
            ExpressionKind::Binary { left, right, .. } => vec![left, right],
            ExpressionKind::Object(members) => {
                members.iter().flat_map(|(key, value)| [key, value]).collect()
            }
            ExpressionKind::For(each) => {
                let mut children = vec![&each.of];
                children.extend(&each.condition);
                if let ForForm::Object { key, .. } = &each.form {
                    children.push(key);
                }
                children.push(&each.body);
                children
            }
        }
    }

    /// Returns the expression with `change` applied to every node without subexpressions.
    #[must_use]
    pub fn map_leaves(self, change: &mut dyn FnMut(ExpressionKind) -> ExpressionKind) -> Self {
        let Self { kind, span } = self;
        let mut one = |part: Box<Expression>| Box::new(part.map_leaves(change));
        let kind = match kind {
            ExpressionKind::Get { of, name } => ExpressionKind::Get { of: one(of), name },
            ExpressionKind::Not(of) => ExpressionKind::Not(one(of)),
            ExpressionKind::Negate(of) => ExpressionKind::Negate(one(of)),
            ExpressionKind::Index { of, key } => {
                ExpressionKind::Index { of: one(of), key: one(key) }
            }
            ExpressionKind::Splat { of, name, each } => {
                ExpressionKind::Splat { of: one(of), name, each: one(each) }
            }
            ExpressionKind::If { condition, then, otherwise } => ExpressionKind::If {
                condition: one(condition),
                then: one(then),
                otherwise: one(otherwise),
            },
            ExpressionKind::Binary { operator, left, right } => {
                ExpressionKind::Binary { operator, left: one(left), right: one(right) }
            }
            ExpressionKind::Template(parts) => ExpressionKind::Template(map_all(parts, change)),
            ExpressionKind::List(parts) => ExpressionKind::List(map_all(parts, change)),
            ExpressionKind::Call { name, arguments, expand } => {
                ExpressionKind::Call { name, arguments: map_all(arguments, change), expand }
            }
            ExpressionKind::Object(members) => {
                let mut member =
                    |(key, value): (Self, Self)| (key.map_leaves(change), value.map_leaves(change));
                ExpressionKind::Object(members.into_iter().map(&mut member).collect())
            }
            ExpressionKind::For(each) => ExpressionKind::For(Box::new(each.map_leaves(change))),
            leaf => change(leaf),
        };
        Self { kind, span }
    }

    /// Returns the longest path from here, in nodes.
    pub fn depth(&self) -> usize {
        let beneath = match &self.kind {
            ExpressionKind::Literal(json) => json_depth(json),
            ExpressionKind::Hidden(value) => json_depth(&value.json()),
            _ => self.children().into_iter().map(Self::depth).max().unwrap_or(0),
        };
        beneath + 1
    }

    /// Calls `visit` with this expression and all subexpressions, parents first.
    pub fn walk<'e>(&'e self, visit: &mut dyn FnMut(&'e Expression)) {
        visit(self);
        for child in self.children() {
            child.walk(visit);
        }
    }
}

impl ForExpression {
    fn map_leaves(self, change: &mut dyn FnMut(ExpressionKind) -> ExpressionKind) -> Self {
        let Self { key, value, of, condition, form, body } = self;
        let of = of.map_leaves(change);
        let condition = condition.map(|condition| condition.map_leaves(change));
        let form = match form {
            ForForm::Object { key, group } => {
                ForForm::Object { key: key.map_leaves(change), group }
            }
            plain => plain,
        };
        Self { key, value, of, condition, form, body: body.map_leaves(change) }
    }
}

fn map_all(
    parts: Vec<Expression>,
    change: &mut dyn FnMut(ExpressionKind) -> ExpressionKind,
) -> Vec<Expression> {
    parts.into_iter().map(|part| part.map_leaves(change)).collect()
}

/// Returns the nesting of lists and objects in `json`, 0 for a scalar.
pub fn json_depth(json: &Json) -> usize {
    match json {
        Json::Array(items) => 1 + items.iter().map(json_depth).max().unwrap_or(0),
        Json::Object(members) => 1 + members.values().map(json_depth).max().unwrap_or(0),
        _ => 0,
    }
}
