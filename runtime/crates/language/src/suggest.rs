//! Suggestions for unknown names.

/// Minimum similarity of a suggested name.
const MIN_SIMILARITY: f64 = 0.75;

/// Maximum length of a compared name, in bytes. Comparison takes quadratic time.
const MAX_COMPARED_BYTES: usize = 64;

/// Maximum number of names in a hint.
const MAX_LISTED_NAMES: usize = 24;

/// Returns a hint with the most similar candidate, if one is similar enough. The first of equals
/// is preferred.
pub fn did_you_mean<'c>(
    name: &str,
    candidates: impl IntoIterator<Item = &'c str>,
) -> Option<String> {
    closest(name, candidates).map(suggestion_hint)
}

/// Returns a hint with a candidate that differs from `name` by one slip of the fingers.
pub fn mistyping<'c>(name: &str, candidates: impl IntoIterator<Item = &'c str>) -> Option<String> {
    let is_near = |candidate: &&str| {
        name.len().max(candidate.len()) <= MAX_COMPARED_BYTES
            && (strsim::osa_distance(name, candidate) == 1
                || (name != *candidate && name.eq_ignore_ascii_case(candidate)))
    };
    candidates.into_iter().find(is_near).map(suggestion_hint)
}

/// Returns the most similar candidate, if one is similar enough.
pub fn closest<'c>(name: &str, candidates: impl IntoIterator<Item = &'c str>) -> Option<&'c str> {
    most_similar(candidates, |candidate| similarity(name, candidate))
}

/// Returns a hint with the most similar candidate, or with a list of all candidates if none is
/// similar enough.
pub fn one_of<'c>(
    name: &str,
    candidates: impl IntoIterator<Item = &'c str> + Clone,
) -> Option<String> {
    did_you_mean(name, candidates.clone()).or_else(|| listed(candidates))
}

/// Like [`one_of`], for addresses with two parts, such as `TYPE.NAME` and `DOMAIN:KEY`.
/// `separator` is the character between them.
pub fn one_of_addresses<'c>(
    address: &str,
    separator: char,
    candidates: impl IntoIterator<Item = &'c str> + Clone,
) -> Option<String> {
    let closest = most_similar(candidates.clone(), |candidate| {
        address_similarity(address, candidate, separator)
    });
    closest.map(suggestion_hint).or_else(|| listed(candidates))
}

fn suggestion_hint(candidate: &str) -> String {
    format!("did you mean `{candidate}`?")
}

/// Returns a hint that lists the candidates.
pub fn listed<'c>(candidates: impl IntoIterator<Item = &'c str> + Clone) -> Option<String> {
    let all = candidates.clone().into_iter().count();
    let names: Vec<String> = candidates
        .into_iter()
        .take(MAX_LISTED_NAMES)
        .map(|candidate| format!("`{candidate}`"))
        .collect();
    let more = if all > MAX_LISTED_NAMES {
        format!(" and {} more", all - MAX_LISTED_NAMES)
    } else {
        String::new()
    };
    (!names.is_empty()).then(|| format!("known here: {}{more}", names.join(", ")))
}

fn most_similar<'c>(
    candidates: impl IntoIterator<Item = &'c str>,
    similarity: impl Fn(&str) -> f64,
) -> Option<&'c str> {
    let mut best: Option<(f64, &str)> = None;
    for candidate in candidates {
        let similarity = similarity(candidate);
        if similarity >= MIN_SIMILARITY && best.is_none_or(|(most, _)| similarity > most) {
            best = Some((similarity, candidate));
        }
    }
    best.map(|(_, candidate)| candidate)
}

/// Returns the similarity of two names, from 0 to 1. A common beginning counts more than a common
/// end.
fn similarity(left: &str, right: &str) -> f64 {
    if left.len().max(right.len()) > MAX_COMPARED_BYTES {
        return 0.0;
    }
    strsim::jaro_winkler(&left.to_lowercase(), &right.to_lowercase())
}

/// Returns the similarity of two addresses, which is that of their less similar part. Many
/// addresses share a type, a domain or directories, so these do not make the rest similar.
fn address_similarity(left: &str, right: &str, separator: char) -> f64 {
    let (Some((left, of_left)), Some((right, of_right))) =
        (left.split_once(separator), right.split_once(separator))
    else {
        return similarity(left, right);
    };
    let common = common_directories(of_left, of_right);
    similarity(left, right).min(similarity(&of_left[common..], &of_right[common..]))
}

/// Returns the length of the directories that both paths share, in bytes. Returns 0 if they are
/// not paths.
fn common_directories(left: &str, right: &str) -> usize {
    let same = left.bytes().zip(right.bytes()).take_while(|(left, right)| left == right).count();
    left.as_bytes()[..same].iter().rposition(|byte| *byte == b'/').map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_suggested() {
        assert_eq!(did_you_mean("nmae", ["path", "name"]), Some("did you mean `name`?".into()));
        assert_eq!(did_you_mean("Content", ["content"]), Some("did you mean `content`?".into()));
        assert_eq!(did_you_mean("zzz", ["path", "name"]), None);
        assert_eq!(did_you_mean(&"a".repeat(1000), ["a"]), None);
        assert_eq!(one_of("zzz", ["path", "mode"]), Some("known here: `path`, `mode`".into()));
        assert!(
            one_of("zzz", ["a"; 30]).is_some_and(|hint| hint.ends_with("`a` and 6 more")),
            "what is left out is counted"
        );
    }

    fn object(name: &str, claimed: &[&str]) -> Option<String> {
        one_of_addresses(name, ':', claimed.iter().copied())
    }

    fn resource(name: &str, declared: &[&str]) -> Option<String> {
        one_of_addresses(name, '.', declared.iter().copied())
    }

    #[test]
    fn mistyped_addresses_are_suggested() {
        let claimed = ["path:/srv/site/index.html", "path:/srv/note", "unit:nginx.service"];
        for slip in [
            "path:/srv/notes",
            "path:/svr/note",
            "pth:/srv/note",
            "path:/Srv/Note",
            "path:srv/note",
        ] {
            assert_eq!(
                object(slip, &claimed),
                Some("did you mean `path:/srv/note`?".into()),
                "{slip}"
            );
        }
        assert_eq!(
            object("unit:ngnix.service", &claimed),
            Some("did you mean `unit:nginx.service`?".into())
        );
        for slip in ["file.mot", "fil.motd", "file.motdd"] {
            assert_eq!(
                resource(slip, &["file.later", "file.motd"]),
                Some("did you mean `file.motd`?".into()),
                "{slip}"
            );
        }
        let deep = format!("path:/{}", "directory/".repeat(20));
        assert!(
            object(&format!("{deep}notes"), &[&format!("{deep}note")])
                .is_some_and(|hint| hint.starts_with("did you mean"))
        );
        assert_eq!(
            object("path:/ä/ö", &["path:/ä/ü"]),
            Some("known here: `path:/ä/ü`".into()),
            "cut between letters"
        );
    }

    #[test]
    fn addresses_need_similar_names() {
        for (name, claimed) in [
            ("path:/srv/note", "path:/etc/later"),
            ("path:/srv/site/shop", "path:/srv/site/docs"),
            ("unit:nginx.service", "path:/srv"),
            ("user:web", "group:web"),
        ] {
            assert_eq!(
                object(name, &[claimed]),
                Some(format!("known here: `{claimed}`")),
                "{name}"
            );
        }
        for (name, declared) in
            [("file.motd", "file.later"), ("fil.motd", "file.later"), ("file.home", "file.current")]
        {
            assert_eq!(
                resource(name, &[declared]),
                Some(format!("known here: `{declared}`")),
                "{name}"
            );
        }
        assert_eq!(resource("file.motd", &[]), None);
    }
}
