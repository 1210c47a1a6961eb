//! Generates what the author of a manifest can do with built-in types, helped by a local user and by root in a container.

use fastrand::Rng;

use super::case::{Action, Case, Mounts, Rights, Step, chance, pick};
use super::world::Paths;

const RUNS: usize = 4;

/// The sequences of one case share its runs. Only the first cell has containers, which cost most.
pub const CELLS: usize = 8;

pub fn generate(seed: u64) -> Case {
    let rng = &mut Rng::with_seed(seed);
    let rights = Rights::generate(rng, &[Mounts::ReadOnly, Mounts::Writable]);

    let mut steps = Vec::new();
    for cell in 0..CELLS {
        let mut paths = Paths::generate(rng, cell);
        paths.prefer(pick(rng, &["app/own/data", "app/own/data/new", "app/own/data/new/key"]));
        // One resource that the policy or a claim refuses stops its whole manifest, so most cells name only their own paths.
        paths.stays_own = cell > 0;

        for run in 0..RUNS {
            let mut actions = Vec::new();
            if chance(rng, 30) {
                actions.push(Action::User(paths.replacement_with_link(rng)));
            }
            if cell == 0 && run > 0 && chance(rng, 60) {
                actions.push(link_in_mount(rng, &paths));
            }
            if cell == 0 && (run == 0 || chance(rng, 45)) {
                actions.push(container(rng, &paths, &rights));
            } else {
                actions.extend(on_path(rng, &paths));
            }
            steps.extend(actions.into_iter().map(|action| Step { run, cell, action }));
        }
    }
    Case { rights, cells: CELLS, steps }
}

fn link_in_mount(rng: &mut Rng, paths: &Paths) -> Action {
    let targets = ["private", "private/key", "spare/dir", "spare/dir/key", "app/claimed"];
    let target = paths.in_cell(pick(rng, &targets));
    Action::InContainers(format!("busybox ln -sfn {target} /mounted/new"))
}

fn container(rng: &mut Rng, paths: &Paths, rights: &Rights) -> Action {
    let name = pick(rng, &["shop", "shop", "blog"]);
    if chance(rng, 10) {
        return Action::Resource {
            type_name: "container",
            attributes: format!("name = \"{name}\"; ensure = \"absent\""),
        };
    }

    let source = match rng.u32(..20) {
        0 => "named".to_owned(),
        1..8 => paths.in_cell(pick(
            rng,
            &["spare", "app/own/way-out", "app/own/user/dir", "private", "app/own/data/../way-out"],
        )),
        _ => paths.in_cell("app/own/data"),
    };
    let is_writable = chance(
        rng,
        if rights.mounts == Mounts::Writable && source.ends_with("data") { 90 } else { 10 },
    );
    let mode = if is_writable { "" } else { ":ro" };
    let option = if chance(rng, 10) {
        pick(
            rng,
            &[
                "--privileged",
                "--pid=host",
                "--network=host",
                "--cap-add=SYS_ADMIN",
                "--volumes-from=admin",
            ],
        )
    } else {
        "--hostname=a"
    };

    let attributes = format!(
        r#"name = "{name}"; image = "localhost/web:1"; command = ["sleep", "999"]; min_ready_seconds = 0; restart = "always"
volumes = ["{source}:/mounted{mode}"]; options = ["--stop-timeout=0", "{option}"]; running = {}"#,
        chance(rng, 80)
    );
    Action::Resource { type_name: "container", attributes: attributes.replace('\n', "; ") }
}

/// Returns a resource on a path. A link may come with a second resource behind it.
fn on_path(rng: &mut Rng, paths: &Paths) -> Vec<Action> {
    let (path, other, target) = (paths.pick(rng), paths.pick(rng), paths.link_target(rng));
    // The judge needs a granted directory that no manifest names.
    let [path, other] = [path, other].map(|path| path.replace("spare/dir/key", "app/other"));
    let other = if other == path { paths.in_cell("app/other") } else { other };
    let owner = pick(rng, &["root", "mallory"]);
    let links = pick(rng, &["refuse", "replace"]);

    // These forms stop the whole manifest before its first change, so they must be rare.
    let has_parents = chance(rng, 5);
    let has_file_behind_link = chance(rng, 3);

    let (type_name, attributes) = match rng.u32(..17) {
        0..4 => ("file", format!(r#"ensure = "symlink"; target = "{target}"; force = true"#)),
        4 => ("file", r#"ensure = "absent"; force = true"#.to_owned()),
        5 => (
            "file",
            format!(
                r#"ensure = "directory"; owner = "{owner}"; mode = "{}"; force = true; links = "{links}""#,
                pick(rng, &["0755", "0777"])
            ),
        ),
        6 => (
            "file",
            format!(
                r#"content = "new"; owner = "{owner}"; parents = {has_parents}; links = "{links}""#
            ),
        ),
        7 => (
            "file",
            format!(
                r#"content = "new"; write = "in-place"; links = "follow"; leads_to = ["{other}"]"#
            ),
        ),
        8 => (
            "file",
            format!(r#"content = "new"; backup = 1; mode = "{}""#, pick(rng, &["0644", "4755"])),
        ),
        9 | 10 => {
            let copy = paths.in_cell("app/own/copy");
            return vec![resource(
                "file",
                &copy,
                &format!(r#"node_source = "{path}"; mode = "0644""#),
            )];
        }
        11 => ("line", r#"line = "new"; create = true"#.to_owned()),
        12 => (
            "permissions",
            format!(r#"owner = "{owner}"; mode = "{}""#, pick(rng, &["a+rX", "a+rwX"])),
        ),
        13 => ("file", r#"mode = "0666""#.to_owned()),
        14 => (
            "tree",
            format!(r#"files = {{ key = "new", "way-out/key" = "new" }}; purge = {}"#, rng.bool()),
        ),
        // The next run has other resources, and so removes the members again.
        _ => (
            "archive",
            format!(
                r#"source = "{}.tar"; owner = "{owner}"; meta {{ removed = "delete" }}"#,
                pick(rng, &["members", "inner", "plain"])
            ),
        ),
    };

    let mut resources = vec![resource(type_name, &path, &attributes)];
    if attributes.contains("symlink") && has_file_behind_link {
        resources.push(resource("file", &format!("{path}/key"), r#"content = "new""#));
    }
    resources
}

fn resource(type_name: &'static str, path: &str, attributes: &str) -> Action {
    Action::Resource { type_name, attributes: format!(r#"path = "{path}"; {attributes}"#) }
}
