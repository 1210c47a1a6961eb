//! Effects: the objects that a resource declares it may touch. The host enforces them, and derives
//! a claim from each effect that needs its object exclusively.

use super::grant::Access;
use super::objects::{ANY, Domain, is_exclusive};
use super::path::is_beneath;

/// Qualifier of an effect on a user, which extends the effects in `/home/NAME` to the real home.
pub const HOME_QUALIFIER: &str = "home";

/// Domain of effects on files. Their keys are absolute paths.
pub const PATH: &str = "path";

/// Action that makes a plain directory at a free path. It creates no claim, because several
/// resources may need the same parent directory.
pub const MAKE_DIRECTORY: &str = "make-directory";

/// Actions that an effect on a path can name.
pub const PATH_ACTIONS: [&str; 3] = ["read", "write", MAKE_DIRECTORY];

/// One object, or tree of files, that a resource may touch.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct PermittedEffect {
    /// `path`, or the name of another domain of objects.
    pub domain: String,
    /// Key of the object. For `path`: an absolute path, or one that ends in `/**` for everything
    /// beneath it.
    pub key: Vec<u8>,
    /// Allowed actions. For `path` these are [`PATH_ACTIONS`], and none of them includes another.
    pub actions: Vec<String>,
    /// Limits the actions further, for example to one package version. Unused for `path`.
    pub qualifier: Option<String>,
}

impl PermittedEffect {
    /// Returns the domain and key of the claim that this effect creates, or `None` if it needs
    /// none.
    pub fn claim(&self) -> Option<(&str, &[u8])> {
        let exclusive = self.actions.iter().any(|action| is_exclusive(action));
        let claimed = Domain::parse(&self.domain).is_none_or(Domain::is_claimed);
        (exclusive && claimed).then_some((self.domain.as_str(), self.key.as_slice()))
    }

    /// Returns true if the effect allows this access to `path`.
    pub fn permits(&self, access: Access, path: &[u8]) -> bool {
        self.allows_access(access) && self.covers_path(path)
    }

    /// Returns true if the effect allows making a plain directory at `path`, where nothing exists
    /// yet.
    pub fn permits_make_directory(&self, path: &[u8]) -> bool {
        self.makes_directories() && self.covers_path(path)
    }

    /// Returns true if the effect allows this access to everything beneath the directory `path`.
    pub fn permits_beneath(&self, access: Access, path: &[u8]) -> bool {
        self.allows_access(access)
            && self.tree_root().is_some_and(|tree| tree == path || is_beneath(path, tree))
    }

    /// Returns true if the effect allows `verb` on the object `name`. Every effect on an object
    /// includes reading it.
    pub fn permits_object(&self, domain: Domain, verb: &str, name: &str) -> bool {
        let is_named =
            self.key == name.as_bytes() || (!domain.is_claimed() && self.key == ANY.as_bytes());
        let has_verb = verb == "read" || self.actions.iter().any(|action| action == verb);
        self.domain == domain.as_str() && is_named && has_verb
    }

    /// Returns the path that the effect allows to change or make. `None` for read-only effects and
    /// for trees.
    pub fn written_path(&self) -> Option<&[u8]> {
        let writes = self.allows_access(Access::Write) || self.makes_directories();
        (writes && self.tree_root().is_none()).then_some(&self.key[..])
    }

    /// Returns the directory of an effect that allows changing everything beneath it, if `path` lies beneath it.
    pub fn written_tree_above(&self, path: &[u8]) -> Option<&[u8]> {
        self.tree_root().filter(|tree| self.allows_access(Access::Write) && is_beneath(path, tree))
    }

    /// Returns what `effects` allow in `/home/USER`, moved to the real `home`, if one of them asks
    /// for that.
    pub fn in_home(effects: &[Self], user: &str, home: &str) -> Vec<Self> {
        let follows_home = |effect: &Self| {
            effect.permits_object(Domain::User, "read", user)
                && effect.qualifier.as_deref() == Some(HOME_QUALIFIER)
        };

        let usual = format!("/home/{user}");
        let moved = |effect: &Self| {
            let rest = effect
                .key
                .strip_prefix(usual.as_bytes())
                .filter(|rest| rest.is_empty() || rest.starts_with(b"/"))?;
            let moved = Self {
                key: [home.trim_end_matches('/').as_bytes(), rest].concat(),
                ..effect.clone()
            };
            (effect.domain == PATH && !effects.contains(&moved)).then_some(moved)
        };

        // A home beneath the usual one would be moved again at each call.
        let is_nested = is_beneath(home.as_bytes(), usual.as_bytes());
        let originals =
            effects.iter().filter(|effect| !(is_nested && effect.key.starts_with(home.as_bytes())));

        if effects.iter().any(follows_home) {
            originals.filter_map(moved).collect()
        } else {
            Vec::new()
        }
    }

    fn covers_path(&self, path: &[u8]) -> bool {
        self.key == path || self.tree_root().is_some_and(|tree| is_beneath(path, tree))
    }

    fn makes_directories(&self) -> bool {
        self.domain == PATH && self.actions.iter().any(|action| action == MAKE_DIRECTORY)
    }

    fn allows_access(&self, access: Access) -> bool {
        self.domain == PATH && self.actions.iter().any(|action| action == access.as_str())
    }

    /// Returns the directory if the key covers everything beneath one.
    fn tree_root(&self) -> Option<&[u8]> {
        let directory = self.key.strip_suffix(b"/**")?;
        Some(if directory.is_empty() { b"/" } else { directory })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effect(key: &str, actions: &[&str]) -> PermittedEffect {
        let actions = actions.iter().map(|action| (*action).to_owned()).collect();
        PermittedEffect { domain: PATH.into(), key: key.into(), actions, qualifier: None }
    }

    #[test]
    fn path_effect_covers_file_or_tree() {
        let file = effect("/etc/motd", &["read", "write"]);
        assert!(file.permits(Access::Write, b"/etc/motd"));
        assert!(!file.permits(Access::Write, b"/etc/motd/x"));
        assert!(!file.permits_beneath(Access::Write, b"/etc/motd"));
        let tree = effect("/srv/**", &["write"]);
        assert!(tree.permits(Access::Write, b"/srv/a/b"));
        assert!(!tree.permits(Access::Write, b"/srv"));
        assert!(!tree.permits(Access::Write, b"/srvx"));
        assert!(!tree.permits(Access::Read, b"/srv/a"), "writing does not include reading");
        assert!(
            tree.permits_beneath(Access::Write, b"/srv")
                && tree.permits_beneath(Access::Write, b"/srv/a")
        );
        assert!(effect("/**", &["read"]).permits(Access::Read, b"/x"));
    }

    #[test]
    fn make_directory_grants_no_write() {
        let parent = effect("/srv", &["read", MAKE_DIRECTORY]);
        assert!(parent.permits_make_directory(b"/srv") && parent.permits(Access::Read, b"/srv"));
        assert!(
            !parent.permits(Access::Write, b"/srv") && !parent.permits_make_directory(b"/srv/a")
        );
        assert_eq!(
            (parent.claim(), parent.written_path()),
            (None, Some(&b"/srv"[..])),
            "something may be staged beside it"
        );
        assert!(!effect("/srv", &["read", "write"]).permits_make_directory(b"/srv"));
    }

    #[test]
    fn object_effect_includes_reading() {
        let of = |domain: Domain, key: &str, action: &str| PermittedEffect {
            domain: domain.as_str().into(),
            ..effect(key, &[action])
        };
        let nginx = of(Domain::Package, "nginx", "install");
        assert!(nginx.permits_object(Domain::Package, "install", "nginx"));
        assert!(nginx.permits_object(Domain::Package, "read", "nginx"));
        assert!(!nginx.permits_object(Domain::Package, "remove", "nginx"));
        assert!(!nginx.permits_object(Domain::Package, "install", "nginx-full"));
        assert!(!nginx.permits_object(Domain::Unit, "install", "nginx"));
        assert_eq!(nginx.claim(), Some(("package", &b"nginx"[..])));
        assert!(of(Domain::Process, "*", "run").permits_object(
            Domain::Process,
            "run",
            "/bin/true"
        ));
        assert!(!of(Domain::Package, "*", "install").permits_object(
            Domain::Package,
            "install",
            "nginx"
        ));
        assert_eq!(of(Domain::Process, "/bin/true", "run").claim(), None, "a program is nobody's");
        assert_eq!(of(Domain::User, "web", "read").claim(), None);
        assert_eq!(of(Domain::Group, "web", "join").claim(), None, "many may be in one group");
    }

    #[test]
    fn effects_follow_home_only_on_request() {
        let user = PermittedEffect {
            domain: "user".into(),
            qualifier: Some("home".into()),
            ..effect("git", &["read"])
        };
        let mut effects =
            vec![effect("/home/git/a", &["write"]), effect("/home/gitea/a", &["write"])];
        assert_eq!(PermittedEffect::in_home(&effects, "git", "/srv"), []);
        effects.push(user);
        assert_eq!(
            PermittedEffect::in_home(&effects, "git", "/srv/"),
            [effect("/srv/a", &["write"])]
        );
        assert_eq!(PermittedEffect::in_home(&effects, "gitea", "/srv"), []);
        effects.extend(PermittedEffect::in_home(&effects, "git", "/home/git/x"));
        assert_eq!(PermittedEffect::in_home(&effects, "git", "/home/git/x"), []);
    }

    #[test]
    fn effects_that_change_are_claimed() {
        assert_eq!(effect("/a", &["read"]).claim(), None);
        assert_eq!(effect("/a", &["read", "write"]).claim(), Some(("path", &b"/a"[..])));
        assert_eq!(
            effect("/a", &["frobnicate"]).claim(),
            Some(("path", &b"/a"[..])),
            "an unknown action may change"
        );
        assert_eq!(effect("/a", &[]).claim(), None);
    }
}
