//! Texts of the unit files.

use runtime_sdk::FileName;
use runtime_sdk::processes::Command;

use crate::Desired;

/// Program that checks a schedule.
pub const SYSTEMD_ANALYZE: &str = "/usr/bin/systemd-analyze";

/// Returns the command that prints the next run of a schedule.
pub fn analyze(schedule: &str) -> Command {
    Command::new(SYSTEMD_ANALYZE).argument("calendar").argument("--").argument(schedule)
}

/// Arguments with which the program fails for any value that systemd ignores. They need systemd
/// 250.
pub const VERIFY_ARGUMENTS: [&str; 3] = ["verify", "--man=no", "--recursive-errors=no"];

pub fn verify(subject: &str) -> Command {
    VERIFY_ARGUMENTS
        .into_iter()
        .chain([subject])
        .fold(Command::new(SYSTEMD_ANALYZE), Command::argument)
}

/// Returns the first lines of the service of each timer with this name.
pub fn service_header(FileName(name): &FileName) -> String {
    format!("[Unit]\nDescription={name}\n\n[Service]\nType=oneshot")
}

pub fn service(name: &FileName, job: &Desired, environment_path: &str) -> String {
    let mut lines = vec![service_header(name)];
    lines.extend(job.user.as_ref().map(|user| format!("User={}", user.0)));
    // Every user can ask systemd for the values of `Environment`.
    if job.has_secret() {
        lines.push(format!("EnvironmentFile={environment_path}"));
    } else {
        let variables = job
            .environment
            .iter()
            .flatten()
            .map(|(name, value)| format!("{name}={}", value.as_str()));
        lines.extend(variables.map(|variable| format!("Environment={}", quoted(&variable))));
    }
    lines.extend(
        job.service_options.iter().flatten().map(|(name, value)| format!("{name}={value}")),
    );
    // systemd also replaces variables in a command.
    let words: Vec<String> =
        job.command.iter().flatten().map(|word| quoted(word).replace('$', "$$")).collect();
    lines.push(format!("ExecStart={}", words.join(" ")));
    text(&lines)
}

pub fn environment(job: &Desired) -> String {
    let escaped = |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"");
    let variables = job
        .environment
        .iter()
        .flatten()
        .map(|(name, value)| format!("{name}=\"{}\"", escaped(value.as_str())));
    text(&variables.collect::<Vec<_>>())
}

pub fn timer(FileName(name): &FileName, job: &Desired) -> String {
    let mut lines = vec![
        "[Unit]".to_owned(),
        format!("Description={name}"),
        String::new(),
        "[Timer]".to_owned(),
    ];
    lines.push(format!("OnCalendar={}", job.schedule_text()));
    lines.push(format!("Persistent={}", job.persistent));
    lines
        .extend((job.random_delay > 0).then(|| format!("RandomizedDelaySec={}", job.random_delay)));
    lines.extend([String::new(), "[Install]".to_owned(), "WantedBy=timers.target".to_owned()]);
    text(&lines)
}

fn text(lines: &[String]) -> String {
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

/// Quotes a word, so that systemd takes it as it is.
fn quoted(word: &str) -> String {
    let escaped = word.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%");
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=,@+%$".contains(c);
    if !word.is_empty() && escaped.chars().all(is_plain) {
        escaped
    } else {
        format!("\"{escaped}\"")
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{FileText, Sensitive};

    use super::*;

    #[test]
    fn units_keep_every_word() {
        let words = ["/opt/a b/run", "", "100%", "$HOME", "\"x\\"];
        let job = Desired {
            name: FileName(String::new()),
            ensure: runtime_sdk::Presence::Present,
            schedule: Some("daily".into()),
            command: Some(words.map(str::to_owned).into()),
            user: None,
            environment: Some([("A".into(), FileText(Sensitive::Plain("b c".into())))].into()),
            service_options: None,
            persistent: true,
            random_delay: 60,
        };
        let name = FileName("backup".into());
        let expected = "[Unit]\nDescription=backup\n\n[Service]\nType=oneshot\nEnvironment=\"A=b c\"\n\
                        ExecStart=\"/opt/a b/run\" \"\" 100%% $$HOME \"\\\"x\\\\\"\n";
        assert_eq!(service(&name, &job, ""), expected);
        assert!(
            timer(&name, &job)
                .contains("OnCalendar=daily\nPersistent=true\nRandomizedDelaySec=60\n")
        );
    }
}
