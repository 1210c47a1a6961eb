//! Normalises the claims and effects that a module returns.

use std::collections::BTreeSet;

use host_access::{Domain, PATH, PATH_ACTIONS, SECRET, SecretForm, is_exclusive};
use runtime_model::catalog::{Claim, Effect, Footprint, VALUE_QUALIFIER_PREFIX};
use runtime_model::ids::TypeName;
use runtime_model::key::Key;

/// Maximum number of claims, of effects and of affected paths of one resource.
const MAX_ITEMS: usize = 4_096;

/// Normalises the answer of the module of `type_name`. An effect that changes an object adds a
/// claim on it.
///
/// # Errors
/// A message, if a domain, key or action is invalid or there are too many items.
pub(super) fn normalise(
    type_name: &TypeName,
    claims: Vec<Claim>,
    effects: Vec<Effect>,
    affected_paths: Vec<Key>,
) -> Result<Footprint, String> {
    if claims.len().max(effects.len()).max(affected_paths.len()) > MAX_ITEMS {
        return Err(format!(
            "the claims, effects or affected paths exceed the limit of {MAX_ITEMS}"
        ));
    }
    affected_paths.iter().try_for_each(check_path)?;
    let effects = effects.into_iter().map(normal_effect).collect::<Result<BTreeSet<_>, _>>()?;
    let own = claims.into_iter().map(|claim| normal_claim(type_name, claim));
    let derived =
        effects.iter().filter(|effect| needs_claim(effect)).map(|effect| Ok(claim_of(effect)));
    Ok(Footprint {
        claims: own.chain(derived).collect::<Result<BTreeSet<_>, String>>()?.into_iter().collect(),
        affected_paths: affected_paths.into_iter().collect::<BTreeSet<_>>().into_iter().collect(),
        effects: effects.into_iter().collect(),
    })
}

/// Returns true if the effect needs an exclusive claim on its object.
fn needs_claim(effect: &Effect) -> bool {
    let changes = effect.actions.iter().any(|action| is_exclusive(action));
    changes && Domain::parse(&effect.domain).is_none_or(Domain::is_claimed)
}

fn claim_of(effect: &Effect) -> Claim {
    let has_parts = [PATH, Domain::Firewall.as_str()].contains(&effect.domain.as_str());
    let part = if has_parts { effect.qualifier.as_ref() } else { None };
    Claim {
        domain: effect.domain.clone(),
        key: effect.key.clone(),
        qualifier: part.cloned().unwrap_or_default(),
    }
}

fn normal_effect(mut effect: Effect) -> Result<Effect, String> {
    if effect.domain == SECRET {
        let form =
            effect.key.to_string().parse::<SecretForm>().map_err(|error| error.to_string())?;
        let key = form.to_string().as_str().into();
        let actions = vec!["read".to_owned()];
        let qualifier = effect.qualifier.as_deref().map(crate::convert::message);
        return Ok(Effect { key, actions, qualifier, ..effect });
    }
    let domain = Domain::parse(&effect.domain);
    let actions = match domain {
        Some(domain) => domain.verbs(),
        None if effect.domain == PATH => &PATH_ACTIONS,
        None => return Err(format!("an effect has the unsupported domain `{}`", effect.domain)),
    };
    if let Some(action) = effect.actions.iter().find(|action| !actions.contains(&action.as_str())) {
        return Err(format!(
            "an effect has the action `{action}`, which the domain `{}` does not support",
            effect.domain
        ));
    }
    // The host adds a few bytes to the name of a part.
    let is_invalid = effect.qualifier.as_ref().is_some_and(|qualifier| {
        qualifier.is_empty() || qualifier.len() > 256 + VALUE_QUALIFIER_PREFIX.len()
    });
    if effect.actions.is_empty() || is_invalid {
        return Err(format!(
            "an effect in the domain `{}` has no action or an invalid qualifier",
            effect.domain
        ));
    }
    check_key(domain, &effect.key)?;
    effect.actions.sort();
    effect.actions.dedup();
    Ok(effect)
}

fn normal_claim(type_name: &TypeName, mut claim: Claim) -> Result<Claim, String> {
    if claim.qualifier.len() > 4_096 {
        return Err("the part in a claim has more than 4096 bytes".to_owned());
    }

    let domain = Domain::parse(&claim.domain);
    if domain.is_some_and(|domain| !domain.is_claimed()) {
        return Err(format!("the domain `{}` does not support claims", claim.domain));
    }
    if domain.is_some() || claim.domain == PATH {
        check_key(domain, &claim.key)?;
        return Ok(claim);
    }
    if claim.domain.parse::<TypeName>().is_err()
        || claim.key.0.is_empty()
        || claim.key.0.len() > 4_096
    {
        return Err(format!(
            "the claim in `{}` has an invalid domain or key: a domain has lower-case letters, \
             digits and `_` (the host adds the name of the type), a key 1 to 4096 bytes",
            crate::convert::message(&claim.domain)
        ));
    }
    claim.domain = format!("{type_name}/{}", claim.domain);
    Ok(claim)
}

/// Checks that `key` is a valid name in `domain`. Without a domain, it must be a path.
fn check_key(domain: Option<Domain>, key: &Key) -> Result<(), String> {
    match domain {
        None => check_path(key),
        Some(domain) if domain.is_name(&key.0) => Ok(()),
        Some(domain) => Err(format!("`{key}` is not a valid {} name", domain.as_str())),
    }
}

/// Checks that `key` is an absolute path in normal form. It can end in `/**`.
fn check_path(key: &Key) -> Result<(), String> {
    let bytes = key.0.strip_suffix(b"/**").unwrap_or(&key.0);
    let whole = bytes.is_empty() && key.0 == b"/**" || bytes == b"/";
    let parts_ok = || {
        bytes[1..]
            .split(|byte| *byte == b'/')
            .all(|part| !matches!(part, b"" | b"." | b"..") && part.len() <= 255)
    };
    // The policy takes `/a**` for one name, and a claim would take it for the start of many.
    if bytes.ends_with(b"**") {
        return Err(format!("`{key}` ends in `**`, which must follow a `/`, and only once"));
    }
    let ok = whole
        || (bytes.len() <= 4_096 && bytes.starts_with(b"/") && !bytes.contains(&0) && parts_ok());
    if ok { Ok(()) } else { Err(format!("`{key}` is not a normalized absolute path")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effect(key: &str, actions: &[&str]) -> Effect {
        let actions = actions.iter().map(ToString::to_string).collect();
        Effect { domain: "path".into(), key: key.into(), actions, qualifier: None }
    }

    fn normalise(effects: Vec<Effect>, claims: Vec<Claim>) -> Result<Footprint, String> {
        crate::footprint::normalise(&"thing".parse().unwrap(), claims, effects, vec![])
    }

    #[test]
    fn changing_effects_add_claims() {
        let footprint =
            normalise(vec![effect("/b", &["write", "read"]), effect("/a", &["read"])], vec![])
                .unwrap();
        assert_eq!(footprint.effects, [effect("/a", &["read"]), effect("/b", &["read", "write"])]);
        assert_eq!(
            footprint.claims,
            [Claim { domain: "path".into(), key: "/b".into(), qualifier: String::new() }]
        );
    }

    #[test]
    fn creating_parent_directory_adds_no_claim() {
        let footprint =
            normalise(vec![effect("/srv", &["read", "make-directory"])], vec![]).unwrap();
        assert_eq!(footprint.effects, [effect("/srv", &["make-directory", "read"])]);
        assert_eq!(footprint.claims, []);
    }

    #[test]
    fn module_domains_get_type_prefix() {
        let claim = |domain: &str| Claim {
            domain: domain.into(),
            key: "k".into(),
            qualifier: String::new(),
        };
        assert_eq!(normalise(vec![], vec![claim("port")]).unwrap().claims[0].domain, "thing/port");
        assert_eq!(
            normalise(vec![], vec![claim("package")]).unwrap().claims[0].domain,
            "package",
            "it is the host's"
        );
        assert!(normalise(vec![], vec![claim("process")]).is_err(), "nobody holds a program");
        assert!(normalise(vec![], vec![claim("a/b")]).is_err());
    }

    #[test]
    fn effects_must_fit_their_domain() {
        let of = |domain: &str, key: &str, action: &str, qualifier: Option<&str>| {
            let effect = Effect { domain: domain.into(), ..effect(key, &[action]) };
            normalise(vec![Effect { qualifier: qualifier.map(Into::into), ..effect }], vec![])
        };
        let claims = |footprint: Footprint| {
            footprint.claims.into_iter().map(|claim| claim.domain).collect::<Vec<_>>()
        };
        assert_eq!(claims(of("package", "nginx", "install", Some("1.0-1")).unwrap()), ["package"]);
        assert_eq!(claims(of("unit", "nginx.service", "read", None).unwrap()), [""; 0]);
        assert_eq!(
            claims(of("process", "/bin/true", "run", None).unwrap()),
            [""; 0],
            "nobody holds a program"
        );
        for (domain, key, action, qualifier) in [
            ("package", "nginx", "start", None),
            ("package", "-y", "install", None),
            ("package", "nginx", "install", Some("")),
            ("process", "true", "run", None),
            ("socket", "a", "read", None),
        ] {
            assert!(of(domain, key, action, qualifier).is_err(), "{domain} {key} {action}");
        }
    }

    #[test]
    fn malformed_paths_and_actions_are_refused() {
        for bad in ["", "a", "/a/", "/a//b", "/a/../b", "/a/./b", "/a\0", "/a/**/**x/../"] {
            assert!(normalise(vec![effect(bad, &["write"])], vec![]).is_err(), "{bad}");
        }
        for good in ["/", "/a", "/a/**", "/**"] {
            assert!(normalise(vec![effect(good, &["write"])], vec![]).is_ok(), "{good}");
        }
        assert!(normalise(vec![effect("/a", &["execute"])], vec![]).is_err());
        assert!(normalise(vec![effect("/a", &[])], vec![]).is_err());
    }
}
