//! Values of a template. They behave and print as those of Python.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::fmt::Write as _;
use std::rc::Rc;

use indexmap::IndexMap;

/// A result, or the reason why the template cannot be rendered.
pub(super) type JinjaResult<T = JinjaValue> = Result<T, String>;

/// Name of the undefined result of `a if b` without `else`. It acts as an empty string.
pub(super) const OMITTED_ELSE_NAME: &str = "if without else";

#[derive(Debug, Clone)]
pub(super) enum JinjaValue {
    /// A variable or member of this name that does not exist. Most uses of it are errors.
    Undefined(Rc<str>),
    None,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(Rc<str>),
    List(Rc<RefCell<Vec<JinjaValue>>>),
    Tuple(Rc<[JinjaValue]>),
    Dict(Rc<RefCell<Dict>>),
    /// An object with attributes: `namespace()`, `loop`, or an imported template.
    Namespace(Rc<RefCell<Dict>>),
    /// Index of a macro in the interpreter.
    Macro(usize),
}

/// Keys and values in the order of insertion, by [`JinjaValue::hash_key`].
#[derive(Debug, Clone, Default)]
pub(super) struct Dict(IndexMap<String, (JinjaValue, JinjaValue)>);

impl Dict {
    pub(super) fn of(
        pairs: impl IntoIterator<Item = (JinjaValue, JinjaValue)>,
    ) -> JinjaResult<Self> {
        let mut dict = Self::default();
        pairs.into_iter().try_for_each(|(key, value)| dict.insert(key, value))?;
        Ok(dict)
    }

    pub(super) fn get(&self, key: &JinjaValue) -> JinjaResult<Option<JinjaValue>> {
        Ok(self.0.get(&key.hash_key()?).map(|(_, value)| value.clone()))
    }

    pub(super) fn insert(&mut self, key: JinjaValue, value: JinjaValue) -> JinjaResult<()> {
        self.0.entry(key.hash_key()?).or_insert((key, JinjaValue::None)).1 = value;
        Ok(())
    }

    pub(super) fn remove(&mut self, key: &JinjaValue) -> JinjaResult<Option<JinjaValue>> {
        Ok(self.0.shift_remove(&key.hash_key()?).map(|(_, value)| value))
    }

    pub(super) fn pairs(&self) -> Vec<(JinjaValue, JinjaValue)> {
        self.0.values().cloned().collect()
    }
}

macro_rules! conversions {
    ($($type:ty => $make:expr),* $(,)?) => {
        $(impl From<$type> for JinjaValue {
            fn from(value: $type) -> Self {
                ($make)(value)
            }
        })*
    };
}

conversions! {
    bool => Self::Bool,
    i64 => Self::Integer,
    usize => |count: usize| Self::Integer(i64::try_from(count).unwrap_or(i64::MAX)),
    f64 => Self::Float,
    &str => |text: &str| Self::Text(text.into()),
    String => |text: String| Self::Text(text.into()),
    Vec<JinjaValue> => |items| Self::List(Rc::new(RefCell::new(items))),
    (JinjaValue, JinjaValue) => |(first, second)| Self::Tuple([first, second].into()),
    Dict => |dict| Self::Dict(Rc::new(RefCell::new(dict))),
}

impl<T: Into<JinjaValue>> FromIterator<T> for JinjaValue {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        items.into_iter().map(Into::into).collect::<Vec<Self>>().into()
    }
}

impl JinjaValue {
    pub(super) fn namespace(attributes: Dict) -> Self {
        Self::Namespace(Rc::new(RefCell::new(attributes)))
    }

    pub(super) fn is_defined(&self) -> bool {
        !matches!(self, Self::Undefined(_))
    }

    pub(super) fn is_omitted(&self) -> bool {
        matches!(self, Self::Undefined(name) if &**name == OMITTED_ELSE_NAME)
    }

    /// Returns the identity of a list or dictionary.
    pub(super) fn address(&self) -> Option<*const ()> {
        match self {
            Self::List(items) => Some(Rc::as_ptr(items).cast()),
            Self::Dict(dict) => Some(Rc::as_ptr(dict).cast()),
            _ => None,
        }
    }

    /// Returns the object with copies of those lists and dictionaries in it that `is_copied`
    /// selects.
    pub(super) fn copy(&self, is_copied: &dyn Fn(&Self) -> bool) -> JinjaResult {
        let items = || {
            self.items()?.iter().map(|item| item.copy(is_copied)).collect::<JinjaResult<Vec<_>>>()
        };
        Ok(match self {
            Self::Tuple(_) => Self::Tuple(items()?.into()),
            Self::List(_) if is_copied(self) => items()?.into(),
            Self::Dict(dict) if is_copied(self) => {
                let pairs = dict
                    .borrow()
                    .pairs()
                    .into_iter()
                    .map(|(key, value)| Ok((key, value.copy(is_copied)?)));
                Dict::of(pairs.collect::<JinjaResult<Vec<_>>>()?)?.into()
            }
            _ => self.clone(),
        })
    }

    /// Returns the object, or `default` if it is undefined.
    pub(super) fn or(&self, default: impl Into<Self>) -> Self {
        if self.is_defined() { self.clone() } else { default.into() }
    }

    /// Returns `None` for an argument that is omitted or `None`.
    pub(super) fn non_null(&self) -> Option<&Self> {
        (!matches!(self, Self::Undefined(_) | Self::None)).then_some(self)
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Undefined(_) => "undefined",
            Self::None => "NoneType",
            Self::Bool(_) => "bool",
            Self::Integer(_) => "int",
            Self::Float(_) => "float",
            Self::Text(_) => "str",
            Self::List(_) => "list",
            Self::Tuple(_) => "tuple",
            Self::Dict(_) => "dict",
            Self::Namespace(_) => "Namespace",
            Self::Macro(_) => "Macro",
        }
    }

    /// Returns the error for an object that is not `expected`.
    pub(super) fn type_error<T>(&self, expected: &str) -> JinjaResult<T> {
        Err(match self {
            Self::Undefined(name) => format!("`{name}` is undefined"),
            _ => format!("expected {expected}, found `{}`", self.type_name()),
        })
    }

    pub(super) fn is_true(&self) -> JinjaResult<bool> {
        Ok(match self {
            Self::Undefined(_) if !self.is_omitted() => return self.type_error("a value"),
            Self::Undefined(_) | Self::None => false,
            Self::Bool(_) | Self::Integer(_) | Self::Float(_) => self.float()? != 0.0,
            Self::Namespace(_) | Self::Macro(_) => true,
            _ => self.length()? > 0,
        })
    }

    /// Returns the truth of an argument that is false if it is omitted.
    pub(super) fn flag(&self) -> JinjaResult<bool> {
        self.or(false).is_true()
    }

    pub(super) fn integer(&self) -> JinjaResult<i64> {
        match self {
            Self::Bool(flag) => Ok(i64::from(*flag)),
            Self::Integer(number) => Ok(*number),
            _ => self.type_error("a whole number"),
        }
    }

    /// Returns a whole number as a count. Negative ones are 0.
    pub(super) fn count(&self) -> JinjaResult<usize> {
        Ok(usize::try_from(self.integer()?).unwrap_or(0))
    }

    pub(super) fn float(&self) -> JinjaResult<f64> {
        match self {
            Self::Float(number) => Ok(*number),
            _ => {
                self.integer().map(|number| number as f64).or_else(|_| self.type_error("a number"))
            }
        }
    }

    pub(super) fn text(&self) -> JinjaResult<&str> {
        if let Self::Text(text) = self { Ok(text) } else { self.type_error("a string") }
    }

    /// Returns a copy of the dictionary.
    pub(super) fn dict(&self) -> JinjaResult<Dict> {
        if let Self::Dict(dict) = self {
            Ok(dict.borrow().clone())
        } else {
            self.type_error("a dictionary")
        }
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(self, Self::List(_) | Self::Tuple(_))
    }

    pub(super) fn length(&self) -> JinjaResult<usize> {
        Ok(match self {
            Self::Text(text) => text.chars().count(),
            Self::List(items) => items.borrow().len(),
            Self::Tuple(items) => items.len(),
            Self::Dict(dict) => dict.borrow().0.len(),
            _ => return self.type_error("a string, list or dictionary"),
        })
    }

    /// Returns the elements of a list, the keys of a dictionary, or the characters of a string.
    pub(super) fn items(&self) -> JinjaResult<Vec<Self>> {
        Ok(match self {
            Self::Text(text) => text.chars().map(|c| c.to_string().into()).collect(),
            Self::List(items) => items.borrow().clone(),
            Self::Tuple(items) => items.to_vec(),
            Self::Dict(dict) => dict.borrow().0.values().map(|(key, _)| key.clone()).collect(),
            _ => return self.type_error("a string, list or dictionary"),
        })
    }

    /// Returns a text that equal keys of a dictionary share.
    pub(super) fn hash_key(&self) -> JinjaResult<String> {
        Ok(match self {
            Self::Text(text) => format!("'{text}"),
            Self::None => String::new(),
            Self::Bool(_) | Self::Integer(_) => self.integer()?.to_string(),
            Self::Float(number) => number.to_string(),
            Self::Tuple(items) => {
                format!("{:?}", items.iter().map(Self::hash_key).collect::<JinjaResult<Vec<_>>>()?)
            }
            _ => return self.type_error("a key of a dictionary"),
        })
    }

    pub(super) fn equals(&self, other: &Self) -> JinjaResult<bool> {
        Ok(match (self, other) {
            (undefined @ Self::Undefined(_), _) | (_, undefined @ Self::Undefined(_)) => {
                return undefined.type_error("a value");
            }
            (Self::None, Self::None) => true,
            (Self::Text(left), Self::Text(right)) => left == right,
            (Self::List(_), Self::List(_)) | (Self::Tuple(_), Self::Tuple(_)) => {
                self.length()? == other.length()? && first_difference(self, other)?.is_none()
            }
            (Self::Dict(left), Self::Dict(right)) => {
                for (key, value) in left.borrow().pairs() {
                    if !right.borrow().get(&key)?.map_or(Ok(false), |other| value.equals(&other))? {
                        return Ok(false);
                    }
                }
                self.length()? == other.length()?
            }
            (Self::Namespace(left), Self::Namespace(right)) => Rc::ptr_eq(left, right),
            _ => {
                self.float().is_ok()
                    && other.float().is_ok()
                    && self.compare(other).is_ok_and(Ordering::is_eq)
            }
        })
    }

    pub(super) fn compare(&self, other: &Self) -> JinjaResult<Ordering> {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => Ok(left.cmp(right)),
            (Self::Integer(left), Self::Integer(right)) => Ok(left.cmp(right)),
            (Self::List(_), Self::List(_)) | (Self::Tuple(_), Self::Tuple(_)) => {
                match first_difference(self, other)? {
                    Some((left, right)) => left.compare(&right),
                    None => Ok(self.length()?.cmp(&other.length()?)),
                }
            }
            _ => self
                .float()?
                .partial_cmp(&other.float()?)
                .ok_or_else(|| "`nan` has no order".to_owned()),
        }
    }

    pub(super) fn contains(&self, item: &Self) -> JinjaResult<bool> {
        match self {
            Self::Text(text) => Ok(text.contains(item.text()?)),
            Self::Dict(dict) => Ok(dict.borrow().get(item)?.is_some()),
            _ => Ok(position(&self.items()?, item)?.is_some()),
        }
    }

    /// Returns Python's `str(object)`.
    pub(super) fn string(&self) -> JinjaResult<String> {
        match self {
            Self::Text(text) => Ok(text.to_string()),
            _ if self.is_omitted() => Ok(String::new()),
            _ => self.repr(),
        }
    }

    /// Returns the text of `{{ object }}`. Ansible prints tuples as lists.
    pub(super) fn printed(&self) -> JinjaResult<String> {
        if let Self::Text(text) = self { Ok(text.to_string()) } else { self.repr_with(false) }
    }

    /// Returns Python's `repr(object)`.
    pub(super) fn repr(&self) -> JinjaResult<String> {
        self.repr_with(true)
    }

    fn repr_with(&self, has_tuples: bool) -> JinjaResult<String> {
        let repr = |item: &Self| item.repr_with(has_tuples);
        let listed = || {
            Ok::<_, String>(
                self.items()?.iter().map(repr).collect::<JinjaResult<Vec<_>>>()?.join(", "),
            )
        };
        Ok(match self {
            Self::None => "None".to_owned(),
            Self::Bool(flag) => if *flag { "True" } else { "False" }.to_owned(),
            Self::Integer(number) => number.to_string(),
            Self::Float(number) => float_repr(*number),
            Self::Text(text) => text_repr(text),
            Self::Tuple(items) if has_tuples => {
                format!("({}{})", listed()?, if items.len() == 1 { "," } else { "" })
            }
            Self::List(_) | Self::Tuple(_) => format!("[{}]", listed()?),
            Self::Dict(dict) => {
                let pairs = dict
                    .borrow()
                    .pairs()
                    .into_iter()
                    .map(|(key, value)| Ok(format!("{}: {}", repr(&key)?, repr(&value)?)));
                format!("{{{}}}", pairs.collect::<JinjaResult<Vec<_>>>()?.join(", "))
            }
            _ => return self.type_error("a value that can be printed"),
        })
    }
}

fn first_difference(
    left: &JinjaValue,
    right: &JinjaValue,
) -> JinjaResult<Option<(JinjaValue, JinjaValue)>> {
    for (left, right) in left.items()?.into_iter().zip(right.items()?) {
        if !left.equals(&right)? {
            return Ok(Some((left, right)));
        }
    }
    Ok(None)
}

/// Returns the index of the first element that equals `needle`.
pub(super) fn position(items: &[JinjaValue], needle: &JinjaValue) -> JinjaResult<Option<usize>> {
    let matches = |(index, item): (usize, &JinjaValue)| {
        item.equals(needle).map(|is_equal| is_equal.then_some(index)).transpose()
    };
    items.iter().enumerate().find_map(matches).transpose()
}

pub(super) fn float_repr(number: f64) -> String {
    let scientific = format!("{number:e}");
    match scientific
        .split_once('e')
        .and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?)))
    {
        None => scientific.to_lowercase(),
        Some((_, -4..16)) if number.fract() == 0.0 => format!("{number:.1}"),
        Some((_, -4..16)) => number.to_string(),
        Some((digits, exponent)) => format!("{digits}e{exponent:+03}"),
    }
}

fn text_repr(text: &str) -> String {
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    let mut repr = String::from(quote);
    for c in text.chars() {
        // After a letter, Rust escapes only what Python calls unprintable.
        let is_printable = if c.is_ascii() {
            !c.is_control()
        } else {
            format!("a{c}").escape_debug().count() == 2
        };
        let _ = match (c, u32::from(c)) {
            ('\n' | '\r' | '\t' | '\\', _) => write!(repr, "{}", c.escape_default()),
            _ if c == quote => write!(repr, "\\{c}"),
            _ if is_printable => write!(repr, "{c}"),
            (_, code @ ..=0xff) => write!(repr, "\\x{code:02x}"),
            (_, code @ ..=0xffff) => write!(repr, "\\u{code:04x}"),
            (_, code) => write!(repr, "\\U{code:08x}"),
        };
    }
    repr + &quote.to_string()
}

/// Arguments of a filter, test, method or macro.
#[derive(Debug, Clone, Default)]
pub(super) struct JinjaArguments {
    pub(super) positional: Vec<JinjaValue>,
    pub(super) named: Vec<(String, JinjaValue)>,
}

impl JinjaArguments {
    /// Returns the arguments for these parameters. Omitted ones are undefined. Any other argument
    /// is an error.
    pub(super) fn bind<const N: usize>(
        &self,
        parameters: [&str; N],
    ) -> JinjaResult<[JinjaValue; N]> {
        let open = parameters
            .get(self.positional.len()..)
            .ok_or(format!("at most {N} arguments are supported"))?;
        if let Some((name, _)) = self.named.iter().find(|(name, _)| !open.contains(&name.as_str()))
        {
            return Err(format!("the argument `{name}` is not supported"));
        }
        Ok(std::array::from_fn(|index| {
            let named = self
                .named
                .iter()
                .find(|(name, _)| name == parameters[index])
                .map(|(_, value)| value);
            self.positional
                .get(index)
                .or(named)
                .cloned()
                .unwrap_or_else(|| JinjaValue::Undefined(parameters[index].into()))
        }))
    }

    /// Returns `result` if there are no arguments.
    pub(super) fn return_if_empty(&self, result: impl Into<JinjaValue>) -> JinjaResult {
        self.bind([]).map(|[]| result.into())
    }

    /// Returns only the named arguments.
    pub(super) fn options(&self) -> Self {
        Self { positional: Vec::new(), named: self.named.clone() }
    }

    /// Returns the first positional argument, and all others.
    pub(super) fn split_first(&self) -> Option<(&JinjaValue, Self)> {
        let (first, rest) = self.positional.split_first()?;
        Some((first, Self { positional: rest.to_vec(), named: self.named.clone() }))
    }

    pub(super) fn undefined(&self) -> Option<&JinjaValue> {
        self.positional
            .iter()
            .chain(self.named.iter().map(|(_, value)| value))
            .find(|value| !value.is_defined() && !value.is_omitted())
    }

    /// Returns the dictionary that `dict(…)` makes of these arguments.
    pub(super) fn to_dict(&self) -> JinjaResult<Dict> {
        let pair = |item: &JinjaValue| match item.items()?.as_slice() {
            [key, value] => Ok((key.clone(), value.clone())),
            _ => item.type_error("a key and a value"),
        };
        let pairs = match self.positional.as_slice() {
            [] => Vec::new(),
            [JinjaValue::Dict(dict)] => dict.borrow().pairs(),
            [pairs] => pairs.items()?.iter().map(pair).collect::<JinjaResult<_>>()?,
            _ => return Err("expected at most one argument without a name".to_owned()),
        };
        Dict::of(
            pairs.into_iter().chain(
                self.named.iter().map(|(name, value)| (name.as_str().into(), value.clone())),
            ),
        )
    }
}
