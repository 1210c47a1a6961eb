//! Resource type `selinux_fcontext`: the SELinux type of a directory and its files.

use runtime_sdk::simple::*;
use runtime_sdk::unstable::tools::{PathUse, declare_path};
use selinux_store::{CONFIGURATION, IMPORT, STORES};

/// It does nothing if SELinux is off, or if the path is missing.
const RELABEL: Tool =
    Tool::new(&["/usr/sbin/restorecon", "-Ri", "--", "*"]).unconfined().only_runs();

const REAL_PATH: Tool = Tool::new(&["/usr/bin/realpath", "-m", "--", "*"]).only_queries();

/// End of a pattern for a path and all beneath it.
const BENEATH: &str = "(/.*)?";

/// The SELinux type of a file, or of a directory with everything in it.
#[derive(Resource, Clone)]
#[resource(name = "selinux_fcontext")]
struct FileContext {
    /// Absolute path, and not a pattern. It need not exist yet.
    #[attribute(identity)]
    path: String,
    /// Such as `httpd_sys_content_t`.
    setype: String,
}

fn local_rules() -> Result<Vec<Vec<String>>> {
    selinux_store::local_entries("file_contexts.local")
}

impl FileContext {
    fn escaped_path(&self) -> String {
        self.path.replace('.', r"\.").replace('+', r"\+")
    }

    fn command(&self, action: &str) -> String {
        let setype =
            if action == "--delete" { String::new() } else { format!(" -t {}", self.setype) };
        format!("fcontext {action}{setype} {}{BENEATH}", self.escaped_path())
    }

    /// Returns the commands that move the rules for deeper paths to the end. Of the local rules, the last match wins.
    fn move_deeper_rules(&self) -> Result<String> {
        let mut commands = String::new();
        for words in local_rules()? {
            let [pattern, class @ .., context] = &words[..] else { continue };
            if !pattern.replace('\\', "").starts_with(&format!("{}/", self.path)) {
                continue;
            }
            let class = class.first().map_or("a", |class| {
                if class == "--" { "f" } else { class.trim_start_matches('-') }
            });
            let label = match context.splitn(4, ':').collect::<Vec<_>>()[..] {
                [user, _, setype, range] => format!("-s {user} -t {setype} -r {range}"),
                _ => format!("-t {}", selinux_store::type_in(context)),
            };
            commands += &format!(
                "\nfcontext --delete -f {class} {pattern}\nfcontext --add -f {class} {label} {pattern}"
            );
        }
        Ok(commands)
    }

    fn relabel(&self) -> Result<()> {
        RELABEL.with([&self.path]).after_undo()?;
        RELABEL.with([&self.path]).run()
    }
}

impl Simple for FileContext {
    const NEEDS: &[Need] = &[
        Need::read(CONFIGURATION),
        Need::read(STORES),
        IMPORT.need(),
        RELABEL.need(),
        REAL_PATH.need(),
        Need::UNDO,
    ];
    const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30 * 60);
    const MAY_END_LOGIN: bool = true;

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_plain = self.path != "/"
            && self.path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-+@:,=~".contains(c));
        require(
            is_plain,
            "path",
            "must have no space and no pattern: `/srv/site` stands for `/srv/site(/.*)?`",
        )?;
        runtime_sdk::path::check(&self.path).map_err(|error| error.at("path"))?;
        selinux_store::check_name(&self.setype, "setype")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::before_all("service")]
    }

    fn get(&self) -> Result<Option<Self>> {
        declare_path(&self.path, &PathUse::Data)
            .map_err(|error| Error::of_host("use the path", &error))?;
        Ok(local_rules()?.iter().find_map(|words| match &words[..] {
            [pattern, context] if *pattern == self.escaped_path() + BENEATH => {
                Some(Self { setype: selinux_store::type_in(context).to_owned(), ..self.clone() })
            }
            _ => None,
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let real = REAL_PATH.with([&self.path]).query()?;
        require(
            real == self.path,
            "path",
            &format!("leads through a link, and SELinux goes by the real path: write `{real}`"),
        )?;
        let deeper = self.move_deeper_rules()?;
        match found {
            Some(found) => {
                selinux_store::change(&self.command("--modify"), &found.command("--modify"))?
            }
            None => selinux_store::add(
                |action| self.command(action) + &deeper,
                &self.command("--delete"),
            )?,
        }
        self.relabel()
    }

    fn delete(&self) -> Result<()> {
        let Some(found) = self.get()? else { return Ok(()) };
        selinux_store::change(
            &self.command("--delete"),
            &(found.command("--add") + &self.move_deeper_rules()?),
        )?;
        self.relabel()
    }

    /// The rule may be in place, and the files not labelled yet.
    fn recover(&self) -> Result<()> {
        match self.get() {
            Ok(Some(_)) => RELABEL.with([&self.path]).run(),
            _ => Ok(()),
        }
    }
}
