//! Filters for lists and dictionaries.

use std::cmp::Ordering;

use minijinja::machinery::ast::BinOpKind;

use super::object::{Dict, JinjaArguments, JinjaResult, JinjaValue, position};
use super::{filters, operators, predicates};

/// Applies the filter `name`. Returns `None` if this module does not have it.
pub(super) fn apply(
    name: &str,
    input: &JinjaValue,
    arguments: &JinjaArguments,
) -> Option<JinjaResult> {
    let filter: fn(&str, &JinjaValue, &JinjaArguments) -> JinjaResult = match name {
        "length" | "count" => |_, input, arguments| arguments.return_if_empty(input.length()?),
        "list" => |_, input, arguments| arguments.return_if_empty(input.items()?),
        "first" | "last" => |name, input, arguments| {
            arguments.return_if_empty(
                JinjaValue::from(input.items()?)
                    .member(&JinjaValue::Integer(if name == "first" { 0 } else { -1 }))?,
            )
        },
        "reverse" => |_, input, arguments| {
            let sequence = if input.text().is_ok() { input.clone() } else { input.items()?.into() };
            arguments.return_if_empty(operators::slice(&sequence, None, None, -1)?)
        },
        "items" => |_, input, arguments| {
            arguments.return_if_empty(JinjaValue::from_iter(input.dict()?.pairs()))
        },
        "join" => join,
        "sort" | "min" | "max" => sort,
        "dictsort" => dictsort,
        "groupby" => group_by,
        "unique" => unique,
        "union" | "intersect" | "difference" | "symmetric_difference" => set_operation,
        "sum" => sum,
        "map" => map,
        "select" | "reject" | "selectattr" | "rejectattr" => select,
        "zip" | "product" => zip,
        "batch" => |_, input, arguments| {
            let [size] = arguments.bind(["linecount"])?;
            Ok(input.items()?.chunks(size.count()?.max(1)).map(<[JinjaValue]>::to_vec).collect())
        },
        "flatten" => |_, input, arguments| {
            let [levels, skips_nulls] = arguments.bind(["levels", "skip_nulls"])?;
            let levels = levels.non_null().map_or(Ok(usize::MAX), JinjaValue::count)?;
            flatten(input, levels, skips_nulls.or(true).is_true()?).map(JinjaValue::from)
        },
        "combine" => combine,
        "dict2items" | "items2dict" => convert_pairs,
        "extract" => |_, key, arguments| {
            let [container, more] = arguments.bind(["container", "morekeys"])?;
            let more = if more.is_list() {
                more.items()?
            } else {
                more.non_null().cloned().into_iter().collect()
            };
            more.iter().try_fold(container.member(key)?, |object, key| object.member(key))
        },
        _ => return None,
    };
    Some(filter(name, input, arguments))
}

/// Returns the member at a path such as `a.0.b`, or the item itself without a path.
fn member_at_path(item: &JinjaValue, path: &JinjaValue) -> JinjaResult {
    let Some(path) = path.non_null() else { return Ok(item.clone()) };
    let step = |object: JinjaValue, name: &str| match name.parse::<usize>() {
        Ok(index) => object.member(&index.into()),
        Err(_) => object.member(&name.into()),
    };
    path.string()?.split('.').try_fold(item.clone(), step)
}

/// Returns the value by which Jinja sorts. By default, it ignores the case of strings.
fn sort_key(value: JinjaValue, is_case_sensitive: &JinjaValue) -> JinjaResult {
    Ok(match &value {
        JinjaValue::Text(text) if !is_case_sensitive.flag()? => text.to_lowercase().into(),
        _ => value,
    })
}

/// Returns the items, sorted by their keys. Equal ones keep their order.
pub(super) fn sorted(
    keyed: Vec<(JinjaValue, JinjaValue)>,
    is_reversed: bool,
) -> JinjaResult<Vec<JinjaValue>> {
    // Keys of mixed types have no order, and the standard sort may panic on them.
    let mut sorted: Vec<(JinjaValue, JinjaValue)> = Vec::new();
    for (key, item) in keyed {
        let mut failure = None;
        let later = if is_reversed { Ordering::Less } else { Ordering::Greater };
        let index = sorted.partition_point(|(other, _)| {
            other.compare(&key).map_err(|error| failure = Some(error)) != Ok(later)
        });
        failure.map_or(Ok(()), Err)?;
        sorted.insert(index, (key, item));
    }
    Ok(sorted.into_iter().map(|(_, item)| item).collect())
}

fn join(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [separator, path] = arguments.bind(["d", "attribute"])?;
    let texts = input
        .items()?
        .iter()
        .map(|item| member_at_path(item, &path)?.string())
        .collect::<JinjaResult<Vec<_>>>()?;
    Ok(texts.join(&separator.or("").string()?).into())
}

fn sort(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [is_reversed, is_case_sensitive, paths] = match name {
        "sort" => arguments.bind(["reverse", "case_sensitive", "attribute"])?,
        _ => arguments
            .bind(["case_sensitive", "attribute"])
            .map(|[case, path]| [(name == "max").into(), case, path])?,
    };
    let paths: Vec<JinjaValue> = paths.text().map_or_else(
        |_| vec![paths.clone()],
        |paths| paths.split(',').map(JinjaValue::from).collect(),
    );
    let key = |item: &JinjaValue| {
        paths
            .iter()
            .map(|path| sort_key(member_at_path(item, path)?, &is_case_sensitive))
            .collect::<JinjaResult>()
    };
    let keyed = input
        .items()?
        .into_iter()
        .map(|item| Ok((key(&item)?, item)))
        .collect::<JinjaResult<_>>()?;
    let items = JinjaValue::from(sorted(keyed, is_reversed.flag()?)?);
    if name == "sort" { Ok(items) } else { items.member(&JinjaValue::Integer(0)) }
}

fn dictsort(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [is_case_sensitive, by, is_reversed] =
        arguments.bind(["case_sensitive", "by", "reverse"])?;
    let is_by_value = by.or("key").text()? == "value";
    let keyed = |(key, value): (JinjaValue, JinjaValue)| {
        Ok((
            sort_key(if is_by_value { &value } else { &key }.clone(), &is_case_sensitive)?,
            (key, value).into(),
        ))
    };
    sorted(
        input.dict()?.pairs().into_iter().map(keyed).collect::<JinjaResult<_>>()?,
        is_reversed.flag()?,
    )
    .map(JinjaValue::from)
}

fn group_by(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [path, default, is_case_sensitive] =
        arguments.bind(["attribute", "default", "case_sensitive"])?;
    let mut groups: Vec<(JinjaValue, JinjaValue, Vec<JinjaValue>)> = Vec::new();
    for item in input.items()? {
        let value = member_at_path(&item, &path)?.or(default.clone());
        let key = sort_key(value.clone(), &is_case_sensitive)?;
        match position(&groups.iter().map(|(key, ..)| key.clone()).collect::<Vec<_>>(), &key)? {
            Some(index) => groups[index].2.push(item),
            None => groups.push((key, value, vec![item])),
        }
    }
    sorted(
        groups.into_iter().map(|(key, value, items)| (key, (value, items.into()).into())).collect(),
        false,
    )
    .map(JinjaValue::from)
}

/// Returns the first item for each key.
fn distinct(items: Vec<JinjaValue>, key: impl Fn(&JinjaValue) -> JinjaResult) -> JinjaResult {
    let mut keys = Vec::new();
    let mut retained = Vec::new();
    for item in items {
        let key = key(&item)?;
        if position(&keys, &key)?.is_none() {
            keys.push(key);
            retained.push(item);
        }
    }
    Ok(retained.into())
}

fn unique(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [is_case_sensitive, path] = arguments.bind(["case_sensitive", "attribute"])?;
    // With a list or dictionary among the items, Ansible compares strings exactly.
    let is_exact =
        path.non_null().is_none() && input.items()?.iter().any(|item| item.hash_key().is_err());
    let is_case_sensitive = if is_exact { true.into() } else { is_case_sensitive };
    distinct(input.items()?, |item| sort_key(member_at_path(item, &path)?, &is_case_sensitive))
}

/// Keeps the order of the inputs. In Ansible, the order of strings changes from run to run.
fn set_operation(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [other] = arguments.bind(["b"])?;
    let left = input.items()?;
    let right = other.items()?;
    let mut retained = Vec::new();
    for item in left.iter().chain(&right) {
        let is_included =
            match (name, position(&left, item)?.is_some(), position(&right, item)?.is_some()) {
                ("intersect", in_left, in_right) => in_left && in_right,
                ("difference", _, in_right) => !in_right,
                ("symmetric_difference", in_left, in_right) => in_left != in_right,
                _ => true,
            };
        retained.extend(is_included.then(|| item.clone()));
    }
    distinct(retained, |item| Ok(item.clone()))
}

fn sum(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [path, start] = arguments.bind(["attribute", "start"])?;
    input.items()?.iter().try_fold(start.or(0_i64), |sum, item| {
        operators::binary(BinOpKind::Add, &sum, &member_at_path(item, &path)?)
    })
}

/// Returns the items of the input of `map` and `select`. They take any false value for an empty
/// list.
fn items_or_none(input: &JinjaValue) -> JinjaResult<Vec<JinjaValue>> {
    if input.is_true()? { input.items() } else { Ok(Vec::new()) }
}

fn map(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let items = items_or_none(input)?;
    if let Some((filter, rest)) = arguments.split_first() {
        return items.iter().map(|item| filters::apply(filter.text()?, item, &rest)).collect();
    }
    let [path, default] = arguments.bind(["attribute", "default"])?;
    items
        .iter()
        .map(|item| {
            member_at_path(item, &path).map(|value| {
                default.non_null().map_or(value.clone(), |default| value.or(default.clone()))
            })
        })
        .collect()
}

fn select(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let (path, arguments) = if name.ends_with("attr") {
        arguments.split_first().ok_or("expected the name of an attribute")?
    } else {
        (&JinjaValue::None, arguments.clone())
    };
    let test = arguments.split_first();
    let mut retained = Vec::new();
    for item in items_or_none(input)? {
        let value = member_at_path(&item, path)?;
        let passes = test.as_ref().map_or_else(
            || value.is_true(),
            |(test, rest)| predicates::test(test.text()?, &value, rest),
        )?;
        retained.extend((passes == name.starts_with("select")).then_some(item));
    }
    Ok(retained.into())
}

fn zip(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [] = arguments.options().bind([])?;
    let mut rows: Vec<Vec<JinjaValue>> =
        input.items()?.into_iter().map(|item| vec![item]).collect();
    let extended =
        |row: &Vec<JinjaValue>, item: &JinjaValue| [row.clone(), vec![item.clone()]].concat();
    for column in &arguments.positional {
        let column = column.items()?;
        rows = match name {
            "zip" => rows.iter().zip(&column).map(|(row, item)| extended(row, item)).collect(),
            _ => {
                rows.iter().flat_map(|row| column.iter().map(|item| extended(row, item))).collect()
            }
        };
    }
    Ok(rows.into_iter().map(|row| JinjaValue::Tuple(row.into())).collect())
}

fn flatten(list: &JinjaValue, levels: usize, skips_nulls: bool) -> JinjaResult<Vec<JinjaValue>> {
    let mut flat = Vec::new();
    for item in list.items()? {
        let is_null =
            matches!(item, JinjaValue::None) || matches!(item.text(), Ok("None" | "null"));
        if item.is_list() && levels > 0 {
            flat.extend(flatten(&item, levels - 1, skips_nulls)?);
        } else if !(is_null && skips_nulls) {
            flat.push(item);
        }
    }
    Ok(flat)
}

fn combine(_: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [is_recursive, lists] = arguments.options().bind(["recursive", "list_merge"])?;
    let all =
        flatten(&[input].into_iter().chain(&arguments.positional).cloned().collect(), 1, true)?;
    let mut later = all.iter().rev();
    let last = later.next().cloned().unwrap_or_else(|| Dict::default().into());
    later.try_fold(last, |high, low| {
        merge(low, &high, is_recursive.flag()?, lists.or("replace").text()?)
    })
}

fn merge(low: &JinjaValue, high: &JinjaValue, is_recursive: bool, lists: &str) -> JinjaResult {
    if low.equals(high)? {
        return high.dict().map(JinjaValue::from);
    }
    let mut merged = low.dict()?;
    for (key, new) in high.dict()?.pairs() {
        let value = match (merged.get(&key)?, &new) {
            (Some(old @ JinjaValue::Dict(_)), JinjaValue::Dict(_)) if is_recursive => {
                merge(&old, &new, true, lists)?
            }
            (Some(old @ JinjaValue::List(_)), JinjaValue::List(_)) => {
                let mut retained = Vec::new();
                for item in old.items()? {
                    retained
                        .extend((!lists.ends_with("_rp") || !new.contains(&item)?).then_some(item));
                }
                match lists {
                    "replace" => new,
                    "keep" => old,
                    "append" | "append_rp" => [retained, new.items()?].concat().into(),
                    "prepend" | "prepend_rp" => [new.items()?, retained].concat().into(),
                    _ => return Err("unknown value of `list_merge`".to_owned()),
                }
            }
            _ => new,
        };
        merged.insert(key, value)?;
    }
    Ok(merged.into())
}

fn convert_pairs(name: &str, input: &JinjaValue, arguments: &JinjaArguments) -> JinjaResult {
    let [key_name, value_name] = arguments.bind(["key_name", "value_name"])?;
    let key_name = key_name.or("key");
    let value_name = value_name.or("value");
    if name == "dict2items" {
        let item = |(key, value)| Dict::of([(key_name.clone(), key), (value_name.clone(), value)]);
        return input.dict()?.pairs().into_iter().map(item).collect();
    }
    let pairs = input
        .items()?
        .into_iter()
        .map(|item| Ok((item.member(&key_name)?, item.member(&value_name)?)));
    Dict::of(pairs.collect::<JinjaResult<Vec<_>>>()?).map(JinjaValue::from)
}
