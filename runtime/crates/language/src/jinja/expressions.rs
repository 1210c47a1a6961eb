//! Evaluates the expressions of a template.

use std::rc::Rc;

use minijinja::machinery::ast::{self, BinOpKind, CallArg, CompareOpKind, Expr, UnaryOpKind};
use minijinja::value::ValueKind;

use super::object::{Dict, JinjaArguments, JinjaResult, JinjaValue, OMITTED_ELSE_NAME};
use super::statements::{Interpreter, JinjaScope};
use super::{filters, methods, operators, predicates};

/// Name under which a `filter` or `set` block passes its text to its filters.
pub(super) const BLOCK_TEXT_VARIABLE: &str = "";

/// Maximum number of elements of `range`.
const MAX_RANGE_ELEMENTS: usize = 1 << 20;

impl<'t> Interpreter<'t> {
    pub(super) fn evaluate(
        &mut self,
        expression: &'t Expr<'t>,
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult {
        self.step(expression.span())?;
        let value = self.compute(expression, scope)?;
        Ok(if matches!(expression, Expr::List(_) | Expr::Map(_)) {
            self.note_literal(value)
        } else {
            value
        })
    }

    /// Returns a value as a call gets or returns it. Ansible copies the template's own lists and
    /// dictionaries there, so later changes of them do not reach the copy. Those of variables stay
    /// shared.
    pub(super) fn copy_for_call(&self, value: &JinjaValue) -> JinjaResult {
        value.copy(&|part| self.is_literal(part))
    }

    fn is_literal(&self, value: &JinjaValue) -> bool {
        value.address().is_some_and(|address| self.literals.contains_key(&address))
    }

    fn note_literal(&mut self, value: JinjaValue) -> JinjaValue {
        self.literals.extend(value.address().map(|address| (address, value.clone())));
        value
    }

    fn argument(&mut self, expression: &'t Expr<'t>, scope: &Rc<JinjaScope>) -> JinjaResult {
        self.evaluate(expression, scope).and_then(|value| self.copy_for_call(&value))
    }

    fn compute(&mut self, expression: &'t Expr<'t>, scope: &Rc<JinjaScope>) -> JinjaResult {
        let mut value = |expression: &'t Expr<'t>| self.evaluate(expression, scope);
        match expression {
            Expr::Var(variable) => Ok(scope
                .get(variable.id)
                .unwrap_or_else(|| JinjaValue::Undefined(variable.id.into()))),
            Expr::Const(constant) => self.constant(constant),
            Expr::List(list) => list.items.iter().map(value).collect(),
            Expr::Tuple(tuple) => {
                tuple.items.iter().map(value).collect::<JinjaResult<_>>().map(JinjaValue::Tuple)
            }
            Expr::Map(map) => {
                let pairs = map
                    .keys
                    .iter()
                    .zip(&map.values)
                    .map(|(key, member)| Ok((value(key)?, value(member)?)));
                Dict::of(pairs.collect::<JinjaResult<Vec<_>>>()?).map(JinjaValue::from)
            }
            Expr::GetAttr(attribute) => {
                let object = value(&attribute.expr)?;
                methods::reject_uncalled_method(&object, attribute.name)?;
                object.member(&attribute.name.into())
            }
            Expr::GetItem(item) => value(&item.expr)?.member(&value(&item.subscript_expr)?),
            Expr::Slice(slice) => {
                let object = value(&slice.expr)?;
                let mut bound = |bound: &'t Option<Expr<'t>>| match bound
                    .as_ref()
                    .map(&mut value)
                    .transpose()?
                {
                    None | Some(JinjaValue::None) => Ok(None),
                    Some(number) => number.integer().map(Some),
                };
                operators::slice(
                    &object,
                    bound(&slice.start)?,
                    bound(&slice.stop)?,
                    bound(&slice.step)?.unwrap_or(1),
                )
            }
            Expr::UnaryOp(unary) => match (&unary.op, value(&unary.expr)?) {
                (UnaryOpKind::Not, operand) => Ok((!operand.is_true()?).into()),
                (UnaryOpKind::Neg, JinjaValue::Float(number)) => Ok((-number).into()),
                (UnaryOpKind::Neg, operand) => {
                    operators::binary(BinOpKind::Sub, &JinjaValue::Integer(0), &operand)
                }
            },
            Expr::BinOp(sum)
                if matches!(sum.op, BinOpKind::Add)
                    && (is_html(&sum.left) || is_html(&sum.right)) =>
            {
                Err("`+` would escape its other operand for HTML: write `~`".to_owned())
            }
            Expr::BinOp(binary) => match (binary.op, value(&binary.left)?) {
                (BinOpKind::ScAnd, left) => {
                    if left.is_true()? {
                        value(&binary.right)
                    } else {
                        Ok(left)
                    }
                }
                (BinOpKind::ScOr, left) => {
                    if left.is_true()? {
                        Ok(left)
                    } else {
                        value(&binary.right)
                    }
                }
                (operator, left) => {
                    let right = value(&binary.right)?;
                    let result = operators::binary(operator, &left, &right)?;
                    Ok(if self.is_literal(&left) && self.is_literal(&right) {
                        self.note_literal(result)
                    } else {
                        result
                    })
                }
            },
            Expr::Compare(chain) => {
                let mut left = value(&chain.expr)?;
                for comparison in &chain.ops {
                    let right = value(&comparison.expr)?;
                    let (operator, expected) = binary_operator(comparison.op);
                    if operators::binary(operator, &left, &right)?.is_true()? != expected {
                        return Ok(false.into());
                    }
                    left = right;
                }
                Ok(true.into())
            }
            Expr::IfExpr(choice) => {
                match (value(&choice.test_expr)?.is_true()?, &choice.false_expr) {
                    (true, _) => value(&choice.true_expr),
                    (false, Some(otherwise)) => value(otherwise),
                    (false, None) => Ok(JinjaValue::Undefined(OMITTED_ELSE_NAME.into())),
                }
            }
            Expr::Filter(filter) => {
                let input = filter.expr.as_ref().map_or_else(
                    || Ok(scope.get(BLOCK_TEXT_VARIABLE).unwrap_or(JinjaValue::None)),
                    value,
                )?;
                filters::apply(
                    filter.name,
                    &self.copy_for_call(&input)?,
                    &self.arguments(&filter.args, scope)?,
                )
            }
            Expr::Test(test) => {
                let input = value(&test.expr)?;
                predicates::test(test.name, &input, &self.arguments(&test.args, scope)?)
                    .map(JinjaValue::from)
            }
            Expr::Call(call) => self.call(call, None, scope),
        }
    }

    fn constant(&self, constant: &ast::Spanned<ast::Const>) -> JinjaResult {
        let value = &constant.value;
        let span = constant.span();
        if let Some(text) = value.as_str() {
            let source = self
                .source_from(span)
                .get(..(span.end_offset - span.start_offset) as usize)
                .unwrap_or_default();
            let source = source.replace("\\\\", "");
            // The parser reads these escapes unlike Python.
            let escape = ["\\/", "\\a", "\\v", "\\N", "\\U", "\\\n"]
                .into_iter()
                .find(|escape| source.contains(escape));
            return escape.map_or_else(
                || Ok(text.into()),
                |escape| Err(format!("write `{escape}` with two backslashes")),
            );
        }
        let unsupported = |_| "the number is too large".to_owned();
        match value.kind() {
            ValueKind::Bool => Ok(value.is_true().into()),
            ValueKind::Number if value.is_integer() => {
                i64::try_from(value.clone()).map(JinjaValue::from).map_err(unsupported)
            }
            ValueKind::Number => {
                f64::try_from(value.clone()).map(JinjaValue::from).map_err(unsupported)
            }
            _ => Ok(JinjaValue::None),
        }
    }

    fn arguments(
        &mut self,
        written: &'t [CallArg<'t>],
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult<JinjaArguments> {
        let mut arguments = JinjaArguments::default();
        for argument in written {
            match argument {
                CallArg::Pos(value) => arguments.positional.push(self.argument(value, scope)?),
                CallArg::PosSplat(values) => {
                    arguments.positional.extend(self.argument(values, scope)?.items()?)
                }
                CallArg::Kwarg(name, value) => {
                    arguments.named.push(((*name).to_owned(), self.argument(value, scope)?))
                }
                CallArg::KwargSplat(values) => {
                    for (name, value) in self.argument(values, scope)?.dict()?.pairs() {
                        arguments.named.push((name.text()?.to_owned(), value));
                    }
                }
            }
        }
        Ok(arguments)
    }

    /// Calls a macro, method or function. `caller` is the body of a `call` block.
    pub(super) fn call(
        &mut self,
        call: &'t ast::Call<'t>,
        caller: Option<JinjaValue>,
        scope: &Rc<JinjaScope>,
    ) -> JinjaResult {
        let (receiver, name) = match &call.expr {
            Expr::GetAttr(attribute) => {
                (Some(self.evaluate(&attribute.expr, scope)?), attribute.name)
            }
            Expr::Var(variable) => (None, variable.id),
            _ => return Err("only a name can be called".to_owned()),
        };
        let mut arguments = self.arguments(&call.args, scope)?;
        arguments.named.extend(caller.map(|caller| ("caller".to_owned(), caller)));
        let callee = match &receiver {
            Some(module @ JinjaValue::Namespace(_)) => Some(module.member(&name.into())?),
            Some(_) => None,
            None => scope.get(name),
        };
        if let Some(JinjaValue::Macro(index)) = callee {
            return self.call_macro(index, arguments);
        }
        if let Some(undefined) =
            receiver.as_ref().filter(|object| !object.is_defined()).or(arguments.undefined())
        {
            return Ok(undefined.clone());
        }
        match (receiver, name) {
            (Some(receiver), _) => {
                let receiver = if matches!(name, "items" | "values") {
                    self.copy_for_call(&receiver)?
                } else {
                    receiver
                };
                let result = methods::call(&receiver, name, &arguments)
                    .map_err(|error| format!("`{name}`: {error}"))?;
                self.copy_for_call(&result)
            }
            (None, "dict") => arguments.to_dict().map(JinjaValue::from),
            (None, "namespace") => arguments.to_dict().map(JinjaValue::namespace),
            (None, "range") => range(&arguments),
            (None, "lookup" | "query" | "q") => {
                Err(format!("`{name}` is not supported: pass its result as a variable"))
            }
            (None, _) => Err(format!("the function `{name}` is not supported")),
        }
    }
}

fn is_html(expression: &Expr<'_>) -> bool {
    matches!(expression, Expr::Filter(filter) if matches!(filter.name, "e" | "escape" | "safe" | "tojson"))
}

/// Returns the operator of a comparison, and the result that makes the comparison true.
fn binary_operator(comparison: CompareOpKind) -> (BinOpKind, bool) {
    match comparison {
        CompareOpKind::Eq => (BinOpKind::Eq, true),
        CompareOpKind::Ne => (BinOpKind::Ne, true),
        CompareOpKind::Lt => (BinOpKind::Lt, true),
        CompareOpKind::Lte => (BinOpKind::Lte, true),
        CompareOpKind::Gt => (BinOpKind::Gt, true),
        CompareOpKind::Gte => (BinOpKind::Gte, true),
        CompareOpKind::In => (BinOpKind::In, true),
        CompareOpKind::NotIn => (BinOpKind::In, false),
    }
}

fn range(arguments: &JinjaArguments) -> JinjaResult {
    let [first, second, step] = arguments.bind(["start", "stop", "step"])?;
    let (start, stop) = if second.is_defined() {
        (first.integer()?, second.integer()?)
    } else {
        (0, first.integer()?)
    };
    let numbers: Vec<i64> = operators::stepped_range(start, stop, step.or(1_i64).integer()?)?
        .take(MAX_RANGE_ELEMENTS + 1)
        .collect();
    if numbers.len() > MAX_RANGE_ELEMENTS {
        return Err(format!("the range has more than {MAX_RANGE_ELEMENTS} numbers"));
    }
    Ok(numbers.into_iter().collect())
}
