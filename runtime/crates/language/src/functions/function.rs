//! Definition of a function: its name, parameters, documentation and implementation.

use runtime_model::node_query::NodeQuery;

use super::digests::DigestFormat;
use crate::value::{MAX_WEIGHT, Value, ValueData, ValueError};

/// Result of a function: a value, or an error message that quotes no value.
pub type FunctionResult = Result<Value, String>;

#[derive(Debug)]
pub struct Function {
    pub name: &'static str,
    pub parameters: &'static [&'static str],
    /// Number of parameters that are required.
    pub required: usize,
    /// Name for any number of further arguments.
    pub rest: Option<&'static str>,
    /// Description in Markdown, one or more sentences.
    pub doc: &'static str,
    pub run: FunctionBody,
}

/// Implementation of a function.
#[derive(Debug)]
pub enum FunctionBody {
    /// Takes known values and returns a known value.
    Pure(fn(&FunctionArguments<'_>) -> FunctionResult),
    /// Like `Pure`, but each byte of the arguments costs more.
    Pattern(fn(&FunctionArguments<'_>) -> FunctionResult),
    /// Like `Pure`, but each call costs [`SLOW_STEPS`].
    Slow(fn(&FunctionArguments<'_>) -> FunctionResult),
    /// Implemented by the evaluator.
    Special(SpecialFunction),
}

/// Steps of evaluation that a slow function costs: it takes about 50 ms.
pub const SLOW_STEPS: u64 = 100_000;

/// Functions that need more than the values of their arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecialFunction {
    /// Returns the first argument that evaluates without an error.
    Try,
    /// Returns true if the argument evaluates without an error.
    Can,
    /// Marks a value as sensitive.
    Sensitive,
    /// Removes the sensitive mark.
    Nonsensitive,
    /// Returns a secret of the node.
    Secret(&'static str),
    /// Returns true if a value is sensitive.
    IsSensitive,
    IsGenerated,
    /// Returns the text of a file.
    File,
    /// Returns the digest or another form of a file's bytes.
    FileForm(DigestFormat),
    /// Returns true if a file exists.
    FileExists,
    /// Returns the files that match a pattern.
    FileSet,
    /// Renders a template file.
    TemplateFile,
    /// Renders a template from a string.
    TemplateString,
    /// Renders a Jinja template file.
    JinjaFile,
    /// Returns the facts of another host.
    HostFacts,
    /// Asks the node a question.
    Query(NodeQuery),
}

impl SpecialFunction {
    /// Returns true if only the controller can call the function, because it reads a file or parses
    /// a template.
    pub fn needs_controller(self) -> bool {
        use SpecialFunction::{
            File, FileExists, FileForm, FileSet, HostFacts, JinjaFile, TemplateFile, TemplateString,
        };
        matches!(
            self,
            File | FileForm(_)
                | FileExists
                | FileSet
                | HostFacts
                | TemplateFile
                | TemplateString
                | JinjaFile
        )
    }
}

impl Function {
    /// Creates a pure function whose parameters are all required.
    pub(super) const fn new(
        name: &'static str,
        parameters: &'static [&'static str],
        doc: &'static str,
        run: fn(&FunctionArguments<'_>) -> FunctionResult,
    ) -> Self {
        Self {
            name,
            parameters,
            required: parameters.len(),
            rest: None,
            doc,
            run: FunctionBody::Pure(run),
        }
    }

    /// Creates a function whose cost depends on each byte of its arguments.
    pub(super) const fn pattern(
        name: &'static str,
        parameters: &'static [&'static str],
        doc: &'static str,
        run: fn(&FunctionArguments<'_>) -> FunctionResult,
    ) -> Self {
        Self { run: FunctionBody::Pattern(run), ..Self::new(name, parameters, doc, run) }
    }

    /// Creates a function that takes long on purpose.
    pub(super) const fn slow(
        name: &'static str,
        parameters: &'static [&'static str],
        doc: &'static str,
        run: fn(&FunctionArguments<'_>) -> FunctionResult,
    ) -> Self {
        Self { run: FunctionBody::Slow(run), ..Self::new(name, parameters, doc, run) }
    }

    /// Creates a function that the evaluator implements.
    pub(super) const fn special(
        name: &'static str,
        parameters: &'static [&'static str],
        doc: &'static str,
        special: SpecialFunction,
    ) -> Self {
        Self {
            name,
            parameters,
            required: parameters.len(),
            rest: None,
            doc,
            run: FunctionBody::Special(special),
        }
    }

    /// Makes the last `count` parameters optional.
    pub(super) const fn optional(mut self, count: usize) -> Self {
        self.required -= count;
        self
    }

    /// Allows any number of further arguments.
    pub(super) const fn rest(mut self, name: &'static str) -> Self {
        self.rest = Some(name);
        self
    }

    /// Calls a function that needs only the values of its arguments, which must be known.
    pub fn apply(&'static self, values: &[Value]) -> FunctionResult {
        self.check_count(values.len(), false)
            .map_err(|expected| format!("`{}` expects {expected}", self.name))?;
        match self.run {
            FunctionBody::Pure(run) | FunctionBody::Pattern(run) | FunctionBody::Slow(run) => {
                run(&FunctionArguments { function: self, values })
            }
            FunctionBody::Special(_) => Err(format!("`{}` is not available here", self.name)),
        }
    }

    /// Returns the signature, such as `lookup(object, key, [default])`.
    pub fn signature(&self) -> String {
        let optional = |index| index >= self.required;
        let mut parts: Vec<String> = Vec::new();
        for (index, name) in self.parameters.iter().enumerate() {
            parts.push(if optional(index) { format!("[{name}]") } else { (*name).to_owned() });
        }
        parts.extend(self.rest.map(|rest| format!("{rest}...")));
        format!("{}({})", self.name, parts.join(", "))
    }

    /// Checks the number of arguments. With `expand`, the last one can expand to any number.
    ///
    /// # Errors
    /// The expected number, as text.
    pub fn check_count(&self, count: usize, expand: bool) -> Result<(), String> {
        let most = self.rest.map_or(self.parameters.len(), |_| usize::MAX);
        let enough = count >= self.required || (expand && count > 0);
        if enough && (count <= most || expand && count <= most.saturating_add(1)) {
            return Ok(());
        }
        let words = |count: usize| {
            if count == 1 { "1 argument".to_owned() } else { format!("{count} arguments") }
        };
        Err(match (self.required, most) {
            (least, usize::MAX) => format!("at least {}", words(least)),
            (least, most) if least == most => words(most),
            (least, most) => format!("{least} to {}", words(most)),
        })
    }
}

/// Arguments of a call. All of them are known, and their number is valid.
pub struct FunctionArguments<'a> {
    function: &'static Function,
    values: &'a [Value],
}

impl<'a> FunctionArguments<'a> {
    pub(super) fn function_name(&self) -> &'static str {
        self.function.name
    }

    pub(super) fn count(&self) -> usize {
        self.values.len()
    }

    /// Returns one argument. Their number was checked before.
    pub(super) fn value(&self, index: usize) -> Result<&'a Value, String> {
        self.values.get(index).ok_or_else(|| format!("missing argument `{}`", self.name(index)))
    }

    /// Returns the arguments from `index` on.
    pub(super) fn from(&self, index: usize) -> &'a [Value] {
        self.values.get(index..).unwrap_or_default()
    }

    pub(super) fn name(&self, index: usize) -> &'static str {
        self.function.parameters.get(index).copied().or(self.function.rest).unwrap_or("argument")
    }

    pub(super) fn type_error(&self, index: usize, expected: &str, value: &Value) -> String {
        format!("`{}` must be {expected}, not {}", self.name(index), value.type_name())
    }

    pub(super) fn text(&self, index: usize) -> Result<&'a str, String> {
        match self.value(index)?.data() {
            ValueData::Text(text) => Ok(text),
            _ => Err(self.type_error(index, "a string", self.value(index)?)),
        }
    }

    pub(super) fn number(&self, index: usize) -> Result<f64, String> {
        match self.value(index)?.data() {
            ValueData::Number(number) => Ok(*number),
            _ => Err(self.type_error(index, "a number", self.value(index)?)),
        }
    }

    pub(super) fn integer(&self, index: usize) -> Result<i64, String> {
        let number = self.number(index)?;
        if number.fract() != 0.0 {
            return Err(format!("`{}` must be a whole number", self.name(index)));
        }
        // The value is at most 2^53 in either direction.
        Ok(number as i64)
    }

    pub(super) fn list(&self, index: usize) -> Result<&'a [Value], String> {
        match self.value(index)?.data() {
            ValueData::List(items) => Ok(items),
            _ => Err(self.type_error(index, "a list", self.value(index)?)),
        }
    }

    /// Returns the elements of all arguments, which must be lists.
    pub(super) fn elements(&self) -> Result<Vec<Value>, String> {
        let mut all = Vec::new();
        for index in 0..self.count() {
            all.extend_from_slice(self.list(index)?);
        }
        Ok(all)
    }

    pub(super) fn object(
        &self,
        index: usize,
    ) -> Result<&'a std::collections::BTreeMap<String, Value>, String> {
        match self.value(index)?.data() {
            ValueData::Object(members) => Ok(members),
            _ => Err(self.type_error(index, "an object", self.value(index)?)),
        }
    }
}

impl From<ValueError> for String {
    fn from(error: ValueError) -> Self {
        error.to_string()
    }
}

/// Text that cannot exceed the maximum weight of a value.
#[derive(Debug, Default)]
pub struct BoundedText(String);

impl BoundedText {
    /// Appends text.
    pub fn push(&mut self, text: &str) -> Result<(), ValueError> {
        if (self.0.len() + text.len()) as u64 > MAX_WEIGHT {
            return Err(ValueError::TooLarge);
        }
        self.0.push_str(text);
        Ok(())
    }

    /// Appends `text` several times.
    pub fn repeat(&mut self, text: &str, times: usize) -> Result<(), ValueError> {
        if (text.len() as u64).saturating_mul(times as u64) > MAX_WEIGHT {
            return Err(ValueError::TooLarge);
        }
        self.push(&text.repeat(times))
    }

    /// Converts the text to a value.
    pub fn value(self) -> Result<Value, ValueError> {
        Value::text(self.0)
    }
}

/// Returns a scalar as templates write it, and `None` for null, lists and objects.
pub fn scalar_text(value: &Value) -> Option<String> {
    match value.data() {
        ValueData::Text(text) => Some(text.to_string()),
        ValueData::Number(number) => Some(crate::number::to_text(*number)),
        ValueData::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}
