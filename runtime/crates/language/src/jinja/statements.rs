//! Runs the statements of a template.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use minijinja::machinery::Span;
use minijinja::machinery::ast::{self, Expr, Stmt};

use super::object::{Dict, JinjaArguments, JinjaResult, JinjaValue};
use super::{MAX_FUEL, ParsedTemplate};

/// Maximum number of macros and templates that are running at once.
const MAX_CALL_DEPTH: usize = 64;

/// Variables of a template, loop, macro or block.
#[derive(Default)]
pub(super) struct JinjaScope {
    variables: RefCell<BTreeMap<String, JinjaValue>>,
    outer: Option<Rc<JinjaScope>>,
}

impl JinjaScope {
    fn inner(self: &Rc<Self>) -> Rc<Self> {
        Rc::new(Self { outer: Some(Rc::clone(self)), ..Self::default() })
    }

    pub(super) fn get(&self, name: &str) -> Option<JinjaValue> {
        self.variables.borrow().get(name).cloned().or_else(|| self.outer.as_ref()?.get(name))
    }

    fn set(&self, name: &str, value: JinjaValue) {
        self.variables.borrow_mut().insert(name.to_owned(), value);
    }
}

/// Code that can be called, with the name of its template.
#[derive(Clone)]
enum Callable<'t> {
    Macro(&'t str, &'t ast::Macro<'t>, Rc<JinjaScope>),
    /// Definitions of a block. Each is `super()` of the one before it.
    Block(Vec<(&'t str, &'t ast::Block<'t>)>, Rc<JinjaScope>),
}

/// Inheritance of the running template.
#[derive(Default)]
struct TemplateInheritance<'t> {
    blocks: Vec<(&'t str, &'t ast::Block<'t>)>,
    parent: Option<String>,
    top_level: Rc<JinjaScope>,
}

pub(super) struct Interpreter<'t> {
    /// Templates by name. The first one has the empty name.
    templates: &'t BTreeMap<&'t str, Option<ParsedTemplate<'t>>>,
    variables: Rc<JinjaScope>,
    callables: Vec<Callable<'t>>,
    layout: TemplateInheritance<'t>,
    /// Printed values.
    output: Vec<JinjaValue>,
    call_depth: usize,
    /// Lists and dictionaries that the template has written out, by their address.
    pub(super) literals: BTreeMap<*const (), JinjaValue>,
    pub(super) steps: u64,
    /// Name and line of the running template.
    pub(super) position: (&'t str, usize),
    /// Name of the template whose absence stopped the run.
    pub(super) missing_template: Option<String>,
}

impl<'t> Interpreter<'t> {
    pub(super) fn new(
        templates: &'t BTreeMap<&'t str, Option<ParsedTemplate<'t>>>,
        template_variables: JinjaValue,
    ) -> Self {
        let variables = Rc::new(JinjaScope::default());
        variables.set("ansible_managed", "Ansible managed".into());
        for (name, value) in template_variables.dict().unwrap_or_default().pairs() {
            variables.set(name.text().unwrap_or_default(), value);
        }
        let (callables, layout, output, literals) = Default::default();
        Self {
            templates,
            variables,
            callables,
            layout,
            output,
            literals,
            call_depth: 0,
            steps: 0,
            position: ("", 1),
            missing_template: None,
        }
    }

    pub(super) fn render(&mut self) -> JinjaResult {
        let scope = self.variables.inner();
        self.capture(|this| this.run_template("", &scope))
    }

    /// Counts a step at this place of the running template.
    pub(super) fn step(&mut self, span: Span) -> JinjaResult<()> {
        self.position.1 = usize::from(span.start_line);
        self.steps += 1;
        if self.steps > MAX_FUEL {
            Err(format!("the template is out of fuel after {MAX_FUEL} steps"))
        } else {
            Ok(())
        }
    }

    fn source(&self) -> &'t str {
        self.templates[self.position.0].as_ref().map_or("", |template| template.source)
    }

    /// Returns the text of the running template from `span` on.
    pub(super) fn source_from(&self, span: Span) -> &'t str {
        self.source().get(span.start_offset as usize..).unwrap_or_default()
    }

    /// Returns what `run` prints. As in Ansible, a single value keeps its type.
    fn capture(&mut self, run: impl FnOnce(&mut Self) -> JinjaResult<()>) -> JinjaResult {
        let outer = std::mem::take(&mut self.output);
        run(self)?;
        Ok(match std::mem::replace(&mut self.output, outer).as_slice() {
            [] => JinjaValue::None,
            [single] => single.clone(),
            several => {
                several.iter().map(JinjaValue::printed).collect::<JinjaResult<String>>()?.into()
            }
        })
    }

    fn print(&mut self, value: JinjaValue) -> JinjaResult<()> {
        match value {
            JinjaValue::Undefined(_) => self.output.push(value.string()?.into()),
            JinjaValue::None => {}
            value => self.output.push(self.copy_for_call(&value)?),
        }
        Ok(())
    }

    /// Prints a part of the running template.
    fn print_source(&mut self, text: &str) -> JinjaResult<()> {
        let source = self.source();
        let before = source
            .get(..text.as_ptr().addr().wrapping_sub(source.as_ptr().addr()))
            .unwrap_or_default();
        // The parser removes the line break after `{% raw %}`, but Jinja keeps it.
        let tag =
            before.strip_suffix("%}\n").and_then(|before| before.trim_end().strip_suffix("raw"));
        let follows_raw =
            tag.is_some_and(|start| start.trim_end().trim_end_matches(['-', '+']).ends_with("{%"));
        let text = if follows_raw { format!("\n{text}") } else { text.to_owned() };
        self.print(if text.is_empty() { JinjaValue::None } else { text.into() })
    }

    /// Runs code of the template `name`.
    fn in_template<T>(
        &mut self,
        name: &'t str,
        run: impl FnOnce(&mut Self) -> JinjaResult<T>,
    ) -> JinjaResult<T> {
        if self.call_depth == MAX_CALL_DEPTH {
            return Err(format!(
                "macros and templates are nested deeper than {MAX_CALL_DEPTH} levels"
            ));
        }
        let caller = std::mem::replace(&mut self.position, (name, 1));
        self.call_depth += 1;
        let result = run(self)?;
        self.call_depth -= 1;
        self.position = caller;
        Ok(result)
    }

    fn find(&mut self, name: &str) -> JinjaResult<Option<(&'t str, &'t Stmt<'t>)>> {
        let Some((name, template)) = self.templates.get_key_value(name) else {
            self.missing_template = Some(name.to_owned());
            return Err(String::new());
        };
        Ok(template.as_ref().map(|template| (*name, &template.tree)))
    }

    /// Runs a template, and then those that it extends.
    fn run_template(&mut self, name: &str, scope: &Rc<JinjaScope>) -> JinjaResult<()> {
        let layout = TemplateInheritance {
            blocks: Vec::new(),
            parent: Some(name.to_owned()),
            top_level: Rc::clone(scope),
        };
        let outer = std::mem::replace(&mut self.layout, layout);
        while let Some(name) = self.layout.parent.take() {
            let (name, tree) =
                self.find(&name)?.ok_or(format!("the template `{name}` does not exist"))?;
            collect_blocks(name, std::slice::from_ref(tree), &mut self.layout.blocks);
            self.in_template(name, |this| this.statement(tree, scope))?;
        }
        self.layout = outer;
        Ok(())
    }

    fn run(&mut self, body: &'t [Stmt<'t>], scope: &Rc<JinjaScope>) -> JinjaResult<()> {
        body.iter().try_for_each(|statement| self.statement(statement, scope))
    }

    fn statement(&mut self, statement: &'t Stmt<'t>, scope: &Rc<JinjaScope>) -> JinjaResult<()> {
        match statement {
            Stmt::Template(template) => self.run(&template.children, scope),
            // After `extends`, only the parent prints.
            Stmt::EmitRaw(_) | Stmt::EmitExpr(_) | Stmt::Block(_)
                if self.layout.parent.is_some() && self.call_depth == 1 =>
            {
                Ok(())
            }
            Stmt::EmitRaw(text) => self.print_source(text.raw),
            Stmt::EmitExpr(emit) => {
                self.evaluate(&emit.expr, scope).and_then(|value| self.print(value))
            }
            Stmt::IfCond(choice) => {
                let is_true = self.evaluate(&choice.expr, scope)?.is_true()?;
                self.run(if is_true { &choice.true_body } else { &choice.false_body }, scope)
            }
            Stmt::ForLoop(each) => self.run_loop(each, scope),
            Stmt::Set(set) => assign(&set.target, self.evaluate(&set.expr, scope)?, scope),
            Stmt::SetBlock(set) => assign(
                &set.target,
                self.capture_and_filter(&set.body, set.filter.as_ref(), scope)?,
                scope,
            ),
            Stmt::FilterBlock(block) => self
                .capture_and_filter(&block.body, Some(&block.filter), scope)
                .and_then(|text| self.print(text)),
            Stmt::WithBlock(with) => {
                let inner = scope.inner();
                with.assignments.iter().try_for_each(|(target, value)| {
                    assign(target, self.evaluate(value, scope)?, &inner)
                })?;
                self.run(&with.body, &inner)
            }
            Stmt::Do(statement) => self.call(&statement.call, None, scope).map(drop),
            Stmt::Macro(definition) => {
                scope.set(
                    definition.name,
                    self.define(Callable::Macro(self.position.0, definition, Rc::clone(scope))),
                );
                Ok(())
            }
            Stmt::CallBlock(block) => {
                let caller = self.define(Callable::Macro(
                    self.position.0,
                    &block.macro_decl,
                    Rc::clone(scope),
                ));
                self.call(&block.call, Some(caller), scope).and_then(|value| self.print(value))
            }
            Stmt::Block(block) => {
                let definitions: Vec<_> = self
                    .layout
                    .blocks
                    .iter()
                    .copied()
                    .filter(|(_, own)| own.name == block.name)
                    .collect();
                let visible = if self.tag(block.span()).contains("scoped") {
                    scope
                } else {
                    &self.layout.top_level
                };
                self.run_block(&definitions, &Rc::clone(visible))
            }
            Stmt::Extends(extends) if self.call_depth == 1 => {
                self.layout.parent = Some(self.evaluate(&extends.name, scope)?.text()?.to_owned());
                Ok(())
            }
            Stmt::Include(include) => self.include(include, scope),
            Stmt::Import(import) => {
                assign(&import.name, self.import(&import.expr, import.span(), scope)?, scope)
            }
            Stmt::FromImport(import) => {
                let module = self.import(&import.expr, import.span(), scope)?;
                import.names.iter().try_for_each(|(name, alias)| match name {
                    Expr::Var(variable) => assign(
                        alias.as_ref().unwrap_or(name),
                        module.member(&variable.id.into())?,
                        scope,
                    ),
                    _ => Err("expected a name to import".to_owned()),
                })
            }
            Stmt::Extends(_) => {
                Err("`extends` is not supported in an included template".to_owned())
            }
            Stmt::AutoEscape(_) => Err("`autoescape` is not supported".to_owned()),
        }
    }

    /// Returns the words of the tag at `span`. The tree does not have all of them.
    fn tag(&self, span: Span) -> String {
        let tag = self.source_from(span).split("%}").next().unwrap_or_default();
        tag.rsplit(['"', '\''])
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn capture_and_filter(
        &mut self,
        body: &'t [Stmt<'t>],
        filter: Option<&'t Expr<'t>>,
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult {
        let inner = scope.inner();
        let parent = self.layout.parent.take();
        let text = self.capture(|this| this.run(body, &inner))?;
        self.layout.parent = parent;
        let Some(filter) = filter else { return Ok(text) };
        inner.set(super::expressions::BLOCK_TEXT_VARIABLE, text);
        self.evaluate(filter, &inner)
    }

    fn run_loop(&mut self, each: &'t ast::ForLoop<'t>, scope: &Rc<JinjaScope>) -> JinjaResult<()> {
        /// Steps that the variable `loop` of one item costs.
        const ITEM_STEPS: u64 = 12;
        let collection = self.evaluate(&each.iter, scope)?;
        let mut items = Vec::new();
        let all = collection.items()?;
        let original_length = all.len();
        self.steps += ITEM_STEPS * original_length as u64;
        for item in all {
            let inner = scope.inner();
            assign(&each.target, item.clone(), &inner)?;
            if each
                .filter_expr
                .as_ref()
                .map_or(Ok(true), |filter| self.evaluate(filter, &inner)?.is_true())?
            {
                items.push((item, inner));
            }
        }
        for (index, (_, inner)) in items.iter().enumerate() {
            self.step(each.iter.span())?;
            let length = items.len();
            let neighbour = |index: usize| items.get(index).map(|(item, _)| item.clone());
            let numbers = [
                ("index", index + 1),
                ("index0", index),
                ("length", length),
                ("depth", 1),
                ("depth0", 0),
            ];
            let numbers = numbers
                .into_iter()
                .chain([("revindex", length - index), ("revindex0", length - index - 1)]);
            let attributes = numbers.map(|(name, number)| (name, Some(number.into()))).chain([
                ("first", Some((index == 0).into())),
                ("last", Some((index + 1 == length).into())),
                ("previtem", index.checked_sub(1).and_then(neighbour)),
                ("nextitem", neighbour(index + 1)),
            ]);
            inner.set(
                "loop",
                JinjaValue::namespace(Dict::of(
                    attributes.filter_map(|(name, value)| Some((name.into(), value?))),
                )?),
            );
            self.run(&each.body, inner)?;
            if !matches!(collection, JinjaValue::Text(_)) && collection.length()? != original_length
            {
                return Err("the loop changes the length of its own collection".to_owned());
            }
        }
        if items.is_empty() { self.run(&each.else_body, &scope.inner()) } else { Ok(()) }
    }

    fn include(
        &mut self,
        include: &'t ast::Spanned<ast::Include<'t>>,
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult<()> {
        let names = self.evaluate(&include.name, scope)?;
        let visible = if self.tag(include.span()).contains("without context") {
            Rc::default()
        } else {
            scope.inner()
        };
        for name in if names.is_list() { names.items()? } else { vec![names.clone()] } {
            if self.find(name.text()?)?.is_some() {
                return self.run_template(name.text()?, &visible);
            }
        }
        if include.ignore_missing {
            Ok(())
        } else {
            Err(format!("the template {} does not exist", names.repr()?))
        }
    }

    fn import(&mut self, name: &'t Expr<'t>, span: Span, scope: &Rc<JinjaScope>) -> JinjaResult {
        let name = self.evaluate(name, scope)?;
        let module =
            if self.tag(span).contains("with context") { scope.inner() } else { Rc::default() };
        self.capture(|this| this.run_template(name.text()?, &module))?;
        let variables = module.variables.borrow().clone();
        Dict::of(variables.into_iter().map(|(name, value)| (name.into(), value)))
            .map(JinjaValue::namespace)
    }

    fn define(&mut self, callable: Callable<'t>) -> JinjaValue {
        self.callables.push(callable);
        JinjaValue::Macro(self.callables.len() - 1)
    }

    fn run_block(
        &mut self,
        definitions: &[(&'t str, &'t ast::Block<'t>)],
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult<()> {
        let ((template, block), overridden) =
            definitions.split_first().ok_or("the block has no `super()`")?;
        let inner = scope.inner();
        inner.set("super", self.define(Callable::Block(overridden.to_vec(), Rc::clone(scope))));
        self.in_template(template, |this| this.run(&block.body, &inner))
    }

    pub(super) fn call_macro(&mut self, index: usize, arguments: JinjaArguments) -> JinjaResult {
        let (template, definition, scope) = match self.callables[index].clone() {
            Callable::Block(definitions, scope) => {
                return self.capture(|this| this.run_block(&definitions, &scope));
            }
            Callable::Macro(template, definition, scope) => (template, definition, scope.inner()),
        };
        let mut positional = arguments.positional.into_iter();
        let mut named = arguments.named;
        let mut take = |name: &str| {
            named.iter().position(|(keyword, _)| keyword == name).map(|index| named.remove(index).1)
        };
        scope.set(
            "caller",
            take("caller").unwrap_or_else(|| JinjaValue::Undefined("caller".into())),
        );
        let first_default = definition.args.len() - definition.defaults.len();
        self.in_template(template, |this| {
            for (index, parameter) in definition.args.iter().enumerate() {
                let Expr::Var(parameter) = parameter else {
                    return Err("expected the name of a parameter".to_owned());
                };
                let value = match (
                    positional.next().or_else(|| take(parameter.id)),
                    index.checked_sub(first_default),
                ) {
                    (Some(value), _) => value,
                    (None, Some(default)) => {
                        this.evaluate(&definition.defaults[default], &scope)?
                    }
                    (None, None) => JinjaValue::Undefined(parameter.id.into()),
                };
                scope.set(parameter.id, value);
            }
            Ok(())
        })?;
        scope.set("varargs", JinjaValue::Tuple(positional.collect()));
        scope.set("kwargs", JinjaArguments { positional: Vec::new(), named }.to_dict()?.into());
        self.in_template(template, |this| this.capture(|this| this.run(&definition.body, &scope)))
    }
}

fn assign(target: &Expr<'_>, value: JinjaValue, scope: &JinjaScope) -> JinjaResult<()> {
    let targets = match target {
        Expr::Var(variable) => {
            scope.set(variable.id, value);
            return Ok(());
        }
        Expr::GetAttr(attribute) => {
            let object = match &attribute.expr {
                Expr::Var(variable) => scope.get(variable.id),
                _ => None,
            };
            return match object {
                Some(JinjaValue::Namespace(namespace)) => {
                    namespace.borrow_mut().insert(attribute.name.into(), value)
                }
                _ => Err("only a `namespace()` has attributes that can be set".to_owned()),
            };
        }
        Expr::List(list) => &list.items,
        Expr::Tuple(tuple) => &tuple.items,
        _ => return Err("expected a name to assign to".to_owned()),
    };
    let values = value.items()?;
    if values.len() != targets.len() {
        return Err(format!("expected {} values to unpack, found {}", targets.len(), values.len()));
    }
    targets.iter().zip(values).try_for_each(|(target, value)| assign(target, value, scope))
}

fn collect_blocks<'t>(
    template: &'t str,
    body: &'t [Stmt<'t>],
    blocks: &mut Vec<(&'t str, &'t ast::Block<'t>)>,
) {
    for statement in body {
        let bodies: [&[Stmt<'_>]; 2] = match statement {
            Stmt::Template(whole) => [&whole.children, &[]],
            Stmt::IfCond(choice) => [&choice.true_body, &choice.false_body],
            Stmt::ForLoop(each) => [&each.body, &each.else_body],
            Stmt::WithBlock(with) => [&with.body, &[]],
            Stmt::SetBlock(set) => [&set.body, &[]],
            Stmt::FilterBlock(filter) => [&filter.body, &[]],
            Stmt::Block(block) => {
                blocks.push((template, block));
                [&block.body, &[]]
            }
            _ => continue,
        };
        bodies.into_iter().for_each(|body| collect_blocks(template, body, blocks));
    }
}
