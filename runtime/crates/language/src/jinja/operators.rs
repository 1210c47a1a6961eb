//! Operators, members and slices, as Python has them.

use minijinja::machinery::ast::BinOpKind;

use super::object::{JinjaResult, JinjaValue};
use super::{formats, methods};

impl JinjaValue {
    /// Returns `object[key]`. A missing member is undefined, and so is each member of that.
    pub(super) fn member(&self, key: &Self) -> JinjaResult {
        let found = match (self, key) {
            (undefined @ Self::Undefined(_), _) | (_, undefined @ Self::Undefined(_)) => {
                return Ok(undefined.clone());
            }
            (Self::Dict(dict) | Self::Namespace(dict), _) => {
                dict.borrow().get(key).unwrap_or_default()
            }
            (Self::List(items), Self::Integer(index)) => element(&items.borrow(), *index),
            (Self::Text(_) | Self::Tuple(_), Self::Integer(index)) => {
                element(&self.items()?, *index)
            }
            // A result of `groupby`.
            (Self::Tuple(pair), Self::Text(name)) if pair.len() == 2 => ["grouper", "list"]
                .iter()
                .position(|field| *field == &**name)
                .map(|index| pair[index].clone()),
            _ => None,
        };
        if let (None, Self::Text(name)) = (&found, key) {
            methods::reject_uncalled_method(self, name)?;
        }
        found.map_or_else(|| Ok(Self::Undefined(key.string()?.into())), Ok)
    }
}

/// Returns the position of an index, which counts from the end if it is negative.
pub(super) fn position_in(length: usize, index: i64) -> Option<usize> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    if index < 0 {
        length.checked_sub(distance)
    } else {
        Some(distance).filter(|position| *position < length)
    }
}

fn element(items: &[JinjaValue], index: i64) -> Option<JinjaValue> {
    position_in(items.len(), index).map(|position| items[position].clone())
}

/// Returns the numbers from `start` up to, but not including, `stop`.
pub(super) fn stepped_range(
    start: i64,
    stop: i64,
    step: i64,
) -> JinjaResult<impl Iterator<Item = i64>> {
    if step == 0 {
        return Err("the step cannot be 0".to_owned());
    }
    let numbers = std::iter::successors(Some(start), move |number| number.checked_add(step));
    Ok(numbers.take_while(move |number| if step > 0 { *number < stop } else { *number > stop }))
}

pub(super) fn slice(
    object: &JinjaValue,
    start: Option<i64>,
    stop: Option<i64>,
    step: i64,
) -> JinjaResult {
    if !object.is_defined() {
        return Ok(object.clone());
    }
    let items = object.items()?;
    let length = JinjaValue::from(items.len()).integer()?;
    let (lowest, highest) = if step > 0 { (0, length) } else { (-1, length - 1) };
    let bound = |index: i64| {
        if index < 0 { index.saturating_add(length) } else { index }.clamp(lowest, highest)
    };
    let (first, end) = if step > 0 { (lowest, highest) } else { (highest, lowest) };
    let indices = stepped_range(start.map_or(first, bound), stop.map_or(end, bound), step)?;
    sequence_like(object, indices.filter_map(|index| element(&items, index)).collect())
}

/// Returns a string, tuple or list like `model`, with these elements.
fn sequence_like(model: &JinjaValue, items: Vec<JinjaValue>) -> JinjaResult {
    match model {
        JinjaValue::Text(_) => {
            Ok(items.iter().map(JinjaValue::text).collect::<JinjaResult<String>>()?.into())
        }
        JinjaValue::Tuple(_) => Ok(JinjaValue::Tuple(items.into())),
        JinjaValue::List(_) => Ok(items.into()),
        _ => model.type_error("a string or list"),
    }
}

pub(super) fn binary(operator: BinOpKind, left: &JinjaValue, right: &JinjaValue) -> JinjaResult {
    use BinOpKind as Op;
    use JinjaValue as O;
    Ok(match (operator, left, right) {
        (Op::Eq, ..) => left.equals(right)?.into(),
        (Op::Ne, ..) => (!left.equals(right)?).into(),
        (Op::Lt, ..) => left.compare(right)?.is_lt().into(),
        (Op::Lte, ..) => left.compare(right)?.is_le().into(),
        (Op::Gt, ..) => left.compare(right)?.is_gt().into(),
        (Op::Gte, ..) => left.compare(right)?.is_ge().into(),
        (Op::In, ..) => right.contains(left)?.into(),
        (Op::Concat, ..) | (Op::Add, O::Text(_), O::Text(_)) => {
            (left.string()? + &right.string()?).into()
        }
        (Op::Add, O::List(_), O::List(_)) | (Op::Add, O::Tuple(_), O::Tuple(_)) => {
            sequence_like(left, [left.items()?, right.items()?].concat())?
        }
        (Op::Mul, sequence @ (O::Text(_) | O::List(_) | O::Tuple(_)), count)
        | (Op::Mul, count, sequence @ (O::Text(_) | O::List(_) | O::Tuple(_))) => match sequence {
            O::Text(text) => text.repeat(count.count()?).into(),
            _ => sequence_like(sequence, vec![sequence.items()?; count.count()?].concat())?,
        },
        (Op::Rem, O::Text(format), _) => formats::format_percent(format, right)?.into(),
        (Op::Div | Op::FloorDiv | Op::Rem, ..) if right.float()? == 0.0 => {
            return Err("division by zero".to_owned());
        }
        (Op::Div, ..) => (left.float()? / right.float()?).into(),
        (_, O::Float(_), _) | (_, _, O::Float(_)) | (Op::Pow, _, O::Integer(..0)) => {
            float_operation(operator, left.float()?, right.float()?).into()
        }
        _ => integer_operation(operator, left.integer()?, right.integer()?)
            .ok_or("the number is too large")?
            .into(),
    })
}

fn float_operation(operator: BinOpKind, left: f64, right: f64) -> f64 {
    // In Python, a remainder has the sign of the divisor.
    let remainder = if left % right != 0.0 && (left < 0.0) != (right < 0.0) {
        left % right + right
    } else {
        left % right
    };
    match operator {
        BinOpKind::Add => left + right,
        BinOpKind::Sub => left - right,
        BinOpKind::Mul => left * right,
        BinOpKind::Pow => left.powf(right),
        BinOpKind::FloorDiv => ((left - remainder) / right).round(),
        _ => remainder.copysign(right),
    }
}

fn integer_operation(operator: BinOpKind, left: i64, right: i64) -> Option<i64> {
    let remainder = || left.checked_rem(right)?.checked_add(right)?.checked_rem(right);
    match operator {
        BinOpKind::Add => left.checked_add(right),
        BinOpKind::Sub => left.checked_sub(right),
        BinOpKind::Mul => left.checked_mul(right),
        BinOpKind::Pow => left.checked_pow(right.try_into().ok()?),
        BinOpKind::FloorDiv => left.checked_sub(remainder()?)?.checked_div(right),
        _ => remainder(),
    }
}
