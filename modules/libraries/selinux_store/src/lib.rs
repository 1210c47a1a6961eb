//! The local changes of the SELinux policy, which semanage(8) keeps in its store.
//!
//! The types read the files of the store, because each start of `semanage` takes a second.

use runtime_sdk::simple::*;

pub const CONFIGURATION: &str = "/etc/selinux/config";
pub const STORES: &str = "/var/lib/selinux/**";
pub const SEMANAGE: &str = "/usr/sbin/semanage";

/// Makes the changes on its input in one transaction. The store has one lock, and other resources look up labels.
pub const IMPORT: Tool =
    Tool::new(&[SEMANAGE, "import"]).stdin().unconfined().exclusive().only_runs();

/// Returns the words of each line in a file of the store, such as `ports.local`.
///
/// # Errors
/// [`Error::NotReady`] if the node has no policy.
pub fn local_entries(file: &str) -> Result<Vec<Vec<String>>> {
    let configuration = read_file(CONFIGURATION)?.unwrap_or_default();
    let policy =
        configuration.lines().rev().find_map(|line| line.trim().strip_prefix("SELINUXTYPE="));
    let store = format!("/var/lib/selinux/{}/active", policy.unwrap_or("targeted").trim());
    if list_directory(&store)?.is_none() {
        return Err(Error::NotReady(format!("this node has no SELinux policy in `{store}`")));
    }
    let text = read_file(&format!("{store}/{file}"))?.unwrap_or_default();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    Ok(lines.map(|line| line.split_whitespace().map(str::to_owned).collect()).collect())
}

/// Makes a `change`, and names the `inverse` for an undo. Each has lines with arguments of `semanage`.
pub fn change(change: &str, inverse: &str) -> Result<()> {
    let call = |lines: &str| IMPORT.call().stdin(format!("{lines}\n"));
    call(change).run().map_err(|error| match error {
        Error::NotReady(reason) => {
            Error::NotReady(format!("{reason}; declare the package `policycoreutils-python-utils`"))
        }
        error => error,
    })?;
    call(inverse).on_undo()
}

/// Like [`change`], for a new local rule. `command` gets the action. Older versions of `semanage` want `--modify` if the
/// policy has a rule of its own.
pub fn add(command: impl Fn(&str) -> String, inverse: &str) -> Result<()> {
    match change(&command("--add"), inverse) {
        Err(Error::Failed(error)) if error.message.contains("already defined") => {
            change(&command("--modify"), inverse)
        }
        added => added,
    }
}

/// Returns the type in a context such as `system_u:object_r:http_port_t:s0`, or all of `<<none>>`.
pub fn type_in(context: &str) -> &str {
    context.split(':').nth(2).unwrap_or(context)
}

/// Fails unless `name` can be the name of a type or of a boolean.
pub fn check_name(name: &str, attribute: &str) -> Result<(), Diagnostic> {
    let is_name = (1..=255).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c));
    require(is_name, attribute, "must have only letters, digits, `_` and `.`")
}
