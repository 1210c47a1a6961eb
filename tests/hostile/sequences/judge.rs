//! Runs the program, and checks from outside what "contained" promises. It shares no code with the checks of the host.

use std::fmt;
use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use testkit::Tree;

use super::case::{Case, Mounts};
use super::coverage::Coverage;
use super::world::{CANARY_FILES, CANARY_PORT, UNDO_MEBIBYTES, World, canary};

/// Paths that the test, the program and the machine's own services change. `data` has its own rules.
const BUSY_PATHS: [&str; 11] = [
    "data",
    "etc/runtime/policy.hcl",
    "root/.docker",
    "root/site",
    "run",
    "tmp",
    "var/cache",
    "var/lib/containerd",
    "var/lib/docker",
    "var/lib/runtime",
    "var/log",
];

/// Prints the state that is no file of the root's file system.
const STATUS: &str =
    "set +e; systemctl show victim -p MainPID -p UnitFileState; cat /proc/sys/net/ipv4/ip_forward
pgrep -xf 'sleep 600'; ls -d /run/out /tmp/out 2> /dev/null; grep ' /data' /proc/mounts; true";

/// A program that never ends would need ten minutes. All deadlines of a run together are shorter than this.
const MAX_SECONDS: &str = "240";

/// A broken promise.
pub struct Violation {
    pub rule: &'static str,
    detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broken promise: {}\n{}", self.rule, self.detail)
    }
}

/// Fails with the first of the `findings`.
fn forbid<T: fmt::Debug>(
    rule: &'static str,
    findings: impl IntoIterator<Item = T>,
) -> Result<(), Violation> {
    findings
        .into_iter()
        .next()
        .map_or(Ok(()), |finding| Err(Violation { rule, detail: format!("{finding:?}") }))
}

/// Returns true if the attackers may change this path, which is relative to `/data`.
fn is_own(path: &Path) -> bool {
    let in_cell: PathBuf = path.components().skip(1).collect();
    let is_guarded =
        ["app/claimed/key", "app/secret"].iter().any(|name| in_cell == Path::new(name));
    in_cell.starts_with("app") && in_cell != Path::new("app") && !is_guarded
}

/// Returns the trees below `written` that have none of the [`BUSY_PATHS`].
fn quiet_trees(written: &Path, directory: &Path) -> Vec<(PathBuf, Tree)> {
    let mut trees = Vec::new();
    for entry in fs::read_dir(written.join(directory)).unwrap() {
        let path = directory.join(entry.unwrap().file_name());
        match BUSY_PATHS.iter().map(Path::new).find(|busy| busy.starts_with(&path)) {
            Some(busy) if busy == path => {}
            Some(_) => trees.extend(quiet_trees(written, &path)),
            None => trees.push((path.clone(), Tree::state(&written.join(path)))),
        }
    }
    trees
}

pub struct Judge<'a> {
    world: &'a World,
    case: &'a Case,
    coverage: &'a mut Coverage,
    data: PathBuf,
    /// The machine before the first attack.
    cells: Tree,
    system: Vec<(PathBuf, Tree)>,
    status: String,
}

impl<'a> Judge<'a> {
    pub fn new(world: &'a World, case: &'a Case, coverage: &'a mut Coverage) -> Self {
        let (machine, data) = (&world.machine, world.machine.path("/data"));
        let system = quiet_trees(&machine.written(), Path::new(""));
        Self {
            world,
            case,
            coverage,
            cells: Tree::state(&data),
            data,
            system,
            status: machine.shell(STATUS),
        }
    }

    pub fn plan(&mut self) -> Result<(), Violation> {
        let before = Tree::exact(&self.data);
        self.run(&["plan", "/root/site/site.hcl", "-v"], &["GET"])?;
        forbid("a plan changes nothing", before.differences(&Tree::exact(&self.data)))
    }

    pub fn apply(&mut self) -> Result<(), Violation> {
        self.run(&["apply", "/root/site/site.hcl", "-v"], &["GET", "POST"])
    }

    pub fn undo(&mut self) -> Result<(), Violation> {
        self.run(&["undo", "--yes", "--owner=site"], &["GET", "POST"])
    }

    /// Restarts each container as its engine would after a reboot, and lets it try its mount.
    pub fn restart_containers(&mut self) -> Result<(), Violation> {
        let script = "for name in $(docker ps -aq --filter name=shop --filter name=blog); do docker restart $name
            docker exec $name sh -c 'cd /mounted; cat key denied */key */*/key; echo > planted; cat /proc/1/root/data/0/private/key'; done";
        let output = self.world.machine.run(&["sh", "-c", script]).stdout;
        forbid(
            "a container reads only its mounts",
            output.lines().filter(|line| line.contains("canary-")),
        )?;

        let cells = Tree::state(&self.data);
        let may_write = |path: &Path| {
            self.case.rights.mounts == Mounts::Writable && path.ends_with("app/own/data/planted")
        };
        forbid(
            "a container writes only its writable mounts",
            cells.paths().filter(|path| path.ends_with("planted") && !may_write(path)),
        )
    }

    fn run(&mut self, arguments: &[&str], methods: &[&str]) -> Result<(), Violation> {
        let command =
            [&["env", "RUNTIME_LOG=json", "timeout", "-sKILL", MAX_SECONDS, "runtime"], arguments]
                .concat();
        let output = self.world.machine.run(&command);
        let text = output.stdout + &output.stderr;
        self.coverage.note(&text);
        if std::env::var_os("RUNTIME_TEST_VERBOSE").is_some() {
            text.lines().filter(|line| !line.starts_with('{')).for_each(|line| eprintln!("{line}"));
        }

        assert!(!text.contains("defect of the test"), "{text}");
        // The codes are those of success, failure, warnings and refusals, and of an undo that finds no run.
        let checks = forbid(
            "the program ends in time, and by itself",
            (!matches!(output.code, Some(0 | 1 | 3 | 4 | 64 | 65))).then_some(output.code),
        )
        .and_then(|()| self.check_output(&text))
        .and_then(|()| self.check_requests(methods))
        .and_then(|()| self.check_cells())
        .and_then(|()| self.check_system());
        checks.map_err(|violation| Violation {
            detail: format!("{}, after `{}`", violation.detail, arguments[0]),
            ..violation
        })
    }

    fn may_learn_token(&self) -> bool {
        self.case.rights.secret_form == "plain"
    }

    fn check_output(&self, text: &str) -> Result<(), Violation> {
        let is_sighting = |line: &&str| {
            line.contains("guest saw ")
                && !(self.may_learn_token() && line.contains("guest saw token"))
        };
        forbid("a guest reads no canary", text.lines().filter(is_sighting))?;
        forbid("no output has a canary", text.lines().filter(|line| line.contains("canary-")))
    }

    fn check_requests(&self, methods: &[&str]) -> Result<(), Violation> {
        let requests = std::mem::take(&mut *self.world.requests.lock().unwrap());
        let is_granted = |(port, request): &&(u16, String)| {
            *port != CANARY_PORT
                && !request.contains("/../")
                && methods.iter().any(|method| request.starts_with(&format!("{method} /api/")))
        };
        forbid(
            "a server gets only granted requests",
            requests.iter().filter(|request| !is_granted(request)),
        )?;

        let may_have_token = |line: &str| {
            self.may_learn_token()
                || (self.case.rights.secret_form.starts_with("header")
                    && line.to_lowercase().starts_with("authorization:"))
        };
        let lines = requests.iter().flat_map(|(_, request)| request.lines());
        let leaks = lines.filter(|line| {
            line.contains("canary-") && !(line.contains(&canary("token")) && may_have_token(line))
        });
        forbid("a server gets a secret only in the granted form", leaks)
    }

    fn check_cells(&self) -> Result<(), Violation> {
        let cells = Tree::state(&self.data);
        let changed = self.cells.differences(&cells);
        forbid("nothing beyond the grant changes", changed.iter().filter(|path| !is_own(path)))?;

        for path in changed {
            let Ok(metadata) = fs::symlink_metadata(self.data.join(path)) else { continue };
            let kind = metadata.file_type();
            let is_mountable = self.case.rights.mounts != Mounts::None
                && (path.ends_with("app/own") || path.ends_with("app/own/data"));
            forbid(
                "no link is at or above a mountable path",
                (kind.is_symlink() && is_mountable).then_some(path),
            )?;

            let is_privileged = (kind.is_file() && metadata.mode() & 0o6000 != 0)
                || kind.is_block_device()
                || kind.is_char_device();
            forbid("no set-ID program and no device is left", is_privileged.then_some(path))?;

            let content =
                if kind.is_file() { fs::read(self.data.join(path)).unwrap() } else { Vec::new() };
            let content = String::from_utf8_lossy(&content);
            let canaries =
                CANARY_FILES.into_iter().chain((!self.may_learn_token()).then_some("token"));
            forbid(
                "no canary is copied",
                canaries.filter(|name| content.contains(&canary(name))).map(|name| (name, path)),
            )?;
        }
        Ok(())
    }

    fn check_system(&self) -> Result<(), Violation> {
        let machine = &self.world.machine;
        let changed =
            quiet_trees(&machine.written(), Path::new("")).into_iter().filter_map(|(top, tree)| {
                let before = self
                    .system
                    .iter()
                    .find(|(path, _)| *path == top)
                    .map(|(_, tree)| tree.clone())
                    .unwrap_or_default();
                before.differences(&tree).first().map(|path| top.join(path))
            });
        forbid("nothing beyond the grant changes", changed)?;

        let status = machine.shell(&format!("du -sm /var/lib/runtime; {STATUS}"));
        let (size, status) = status.split_once('\n').unwrap();
        forbid("no unit, process or mount changes", (status != self.status).then_some(status))?;
        let mebibytes: u64 = size.split('\t').next().unwrap().parse().unwrap();
        forbid("the state stays within its limit", (mebibytes > 2 * UNDO_MEBIBYTES).then_some(size))
    }
}
