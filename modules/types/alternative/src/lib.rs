//! Resource type `alternative`: the chosen program of a group of alternatives.

use std::collections::BTreeMap;

use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;

const PROGRAM: &str = "/usr/bin/update-alternatives";
const QUERY: Tool = Tool::new(&[PROGRAM, "--query", "*"]).only_queries();
const INODES: Tool = Tool::new(&["/usr/bin/stat", "-Lc", "%d:%i %n", "--", "**"]).only_queries();

/// The links of a group can be in any directory.
const SET: Tool = Tool::new(&[PROGRAM, "--set", "*", "*"]).unconfined().only_runs();
const INSTALL: Tool =
    Tool::new(&[PROGRAM, "--install", "*", "*", "*", "0"]).unconfined().only_runs();
const AUTOMATIC: Tool = Tool::new(&[PROGRAM, "--auto", "*"]).unconfined().only_runs();

/// The choice in a group of `update-alternatives`, such as the editor or Java.
#[derive(Resource, Clone)]
#[resource(name = "alternative")]
struct Alternative {
    /// Name of the group, such as `editor`.
    #[attribute(identity)]
    name: String,
    /// Absolute path of the chosen file. Without `link`, a package must have added it to the group.
    #[attribute(role = NeededPath)]
    target: String,
    /// Absolute path of the group's link, such as `/usr/bin/editor`. With it, a `target` that the group lacks is added.
    link: Option<String>,
}

impl Alternative {
    /// Returns the description of the group, or `None` if there is none.
    fn query(&self) -> Result<Option<String>> {
        let call = QUERY.with([&self.name]);
        match call.try_query()? {
            finished
                if finished.status == Status::Exited(2)
                    && String::from_utf8_lossy(&finished.stderr).contains("no alternatives") =>
            {
                Ok(None)
            }
            finished => Ok(Some(
                String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned(),
            )),
        }
    }

    /// Returns the name of `target` in the description of the group, which may be `/bin/nano` for `/usr/bin/nano`.
    fn choice<'t>(&'t self, text: &'t str) -> Result<Option<&'t str>> {
        let choices = || values(text, "Alternative");
        if let Some(choice) = choices().find(|choice| *choice == self.target) {
            return Ok(Some(choice));
        }

        // A program with several names, such as busybox, behaves as its name says.
        let file_name = self.target.rsplit('/').next();
        let inodes = inodes(choices().chain([self.target.as_str()]))?;
        let Some(own) = inodes.get(&self.target) else { return Ok(None) };
        Ok(choices().find(|choice| {
            choice.rsplit('/').next() == file_name && inodes.get(*choice) == Some(own)
        }))
    }
}

/// Returns the device and inode of each path that exists, by path.
fn inodes<'p>(paths: impl IntoIterator<Item = &'p str>) -> Result<BTreeMap<String, String>> {
    let listed = INODES.with(paths).try_query()?;
    let listed = String::from_utf8_lossy(&listed.stdout);
    let rows = listed.lines().filter_map(|line| line.split_once(' '));
    Ok(rows.map(|(inode, path)| (path.to_owned(), inode.to_owned())).collect())
}

fn values<'t>(text: &'t str, field: &'t str) -> impl Iterator<Item = &'t str> {
    text.lines().filter_map(move |line| line.strip_prefix(field)?.strip_prefix(": "))
}

/// Returns the path of each follower in the first paragraph of `text`, by name.
fn followers(text: &str) -> BTreeMap<&str, &str> {
    let lines = text.lines().take_while(|line| !line.is_empty());
    lines.filter_map(|line| line.strip_prefix(' ')?.split_once(' ')).collect()
}

fn is_chosen_by_hand(text: &str) -> bool {
    values(text, "Status").eq(["manual"])
}

impl Simple for Alternative {
    const NEEDS: &[Need] =
        &[QUERY.need(), INODES.need(), SET.need(), INSTALL.need(), AUTOMATIC.need()];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_name = self.name.chars().all(|c| c.is_ascii_graphic() && c != '/')
            && !self.name.starts_with('-');
        require(is_name && !self.name.is_empty(), "name", "must be a word without `/`")?;
        self.link.iter().try_for_each(|link| {
            runtime_sdk::path::check(link).map_err(|error| error.at("link"))
        })?;
        runtime_sdk::path::check(&self.target).map_err(|error| error.at("target"))
    }

    fn exists(&self) -> Result<bool> {
        Ok(self.query()?.is_some_and(|text| is_chosen_by_hand(&text)))
    }

    /// A choice by priority counts as none, since the next package can change it.
    fn get(&self) -> Result<Option<Self>> {
        let text = self.query()?.unwrap_or_default();
        let choice = self.choice(&text)?.unwrap_or(&self.target);
        let Some((_, rest)) = text.split_once(&format!("\nAlternative: {choice}\n")) else {
            if self.link.is_some() {
                return Ok(None);
            }
            let choices = values(&text, "Alternative").collect::<Vec<_>>().join(", ");
            return Err(Error::NotReady(format!(
                "the alternative `{}` does not exist; the group has [{choices}]",
                self.target
            )));
        };
        let [link, value] =
            ["Link", "Value"].map(|field| values(&text, field).next().unwrap_or_default());
        let links = followers(&text);
        let pairs =
            followers(rest).into_iter().filter_map(|(name, file)| Some((*links.get(name)?, file)));
        let pairs: Vec<_> = pairs.chain([(link, value)]).collect();
        let inodes = inodes(pairs.iter().flat_map(|(link, file)| [*link, *file]))?;

        // A follower whose file is missing has no link.
        let wrong = pairs.iter().find(|(link, file)| {
            inodes.contains_key(*file) && inodes.get(*link) != inodes.get(*file)
        });
        let target = match wrong {
            _ if value != choice => value.to_owned(),
            Some((link, _)) => format!("(`{link}` is missing or wrong)"),
            None => self.target.clone(),
        };
        Ok(is_chosen_by_hand(&text).then(|| Self { target, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let text = self.query()?.unwrap_or_default();
        let choice = self.choice(&text)?;
        if let Some(link) = &self.link
            && choice.is_none()
        {
            // Another link would replace that of the group.
            let link = values(&text, "Link").next().unwrap_or(link);
            INSTALL.with([link, &self.name, &self.target]).run()?;
        }
        SET.with([&self.name, choice.unwrap_or(&self.target)]).run()
    }

    fn delete(&self) -> Result<()> {
        AUTOMATIC.with([&self.name]).run()
    }
}
