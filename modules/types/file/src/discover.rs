//! Lists the configuration files that differ from the packages. Rules of sudo, cron jobs and repositories are files too.

use discovery::survey::{File, FileKind, Query};
use discovery::{Category, Finding, Listing, Proof, Resource, ask, json};
use text_files::readers;

/// The directories that are searched.
const DIRECTORIES: &str = "/etc /usr/local /usr/lib/systemd/system /usr/share/keyrings /var/spool/cron \
    /var/lib/systemd/linger ~/.config/systemd/user ~/.config/containers/systemd \
    /root/.bashrc /root/.profile /opt/* /srv/* /var/www/* /var/www/html/*";

/// Beginnings of the paths of each category. A home is left out of a path.
const CATEGORIES: [(Category, &str); 4] = [
    (Category::SudoRules, "/etc/sudoers /etc/doas"),
    (
        Category::Units,
        "/etc/systemd/system/ /usr/lib/systemd/ /var/lib/systemd/ /etc/containers/systemd/ /etc/init.d/ /.config/",
    ),
    (Category::CronJobs, "/etc/cron /var/spool/cron/"),
    (
        Category::Repositories,
        "/etc/apt/ /usr/share/keyrings/ /etc/yum.repos.d/ /etc/zypp/repos.d/ /etc/apk/repositories",
    ),
];

/// Beginnings of the paths whose copy could keep another machine from booting, or take it off the network.
const MACHINE_PATHS: &str = "/etc/shadow /etc/gshadow /etc/ssh/ssh_host_ \
    /etc/hostname /etc/fstab /etc/crypttab /etc/mdadm/ /etc/initramfs-tools/conf.d/resume \
    /etc/resolv.conf /etc/network/interfaces /etc/netplan/ /etc/systemd/network/ /etc/NetworkManager/system-connections/";

/// The beginning of a path, and the command that checks such files. The type itself asks sshd, sudo and apt.
const VALIDATORS: [(&str, &str); 6] = [
    ("/etc/nginx/", "/usr/sbin/nginx -t"),
    ("/etc/apache2/", "/usr/sbin/apache2ctl -t"),
    ("/etc/haproxy/haproxy.cfg", "/usr/sbin/haproxy -c -f /etc/haproxy/haproxy.cfg"),
    ("/etc/caddy/", "/usr/bin/caddy validate --config /etc/caddy/Caddyfile"),
    ("/etc/fail2ban/", "/usr/bin/fail2ban-client --test"),
    ("/etc/bind/named.conf", "/usr/bin/named-checkconf"),
];

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, path: Option<String>) {
    let is_named = path.is_some();
    let query = path.map_or_else(
        || Query::ChangedFiles(DIRECTORIES.split(' ').map(str::to_owned).collect()),
        Query::File,
    );
    for file in ask::<File>(found, query) {
        if is_named || file.linked_unit().is_none() {
            let mut validator = validator(&file.path);
            validator
                .take_if(|command| ask::<File>(found, Query::File(command[0].clone())).is_empty());
            found.items.push(finding(&file, validator, is_named));
        }
    }
}

fn finding(file: &File, validator: Option<Vec<String>>, is_named: bool) -> Finding {
    let File { path, kind, owner, group, .. } = file;
    let category = CATEGORIES.iter().find(|(_, parts)| {
        parts.split(' ').any(|part| path[path.find("/.config/").unwrap_or(0)..].starts_with(part))
    });
    let id = format!("file:{path}");
    let mode = format!("{:04o}", file.mode);
    let summary = if file.is_packaged { "edited" } else { "not in a package" };
    let mut finding =
        Finding::new(category.map_or(Category::Files, |entry| entry.0), id.clone(), summary)
            .of("path", path);
    finding.version = format!("{owner} {group} {mode}");
    let parents = (!file.has_packaged_parent).then_some(true);
    let mut attributes =
        json!({ "path": path, "owner": owner, "group": group, "mode": mode, "parents": parents });
    match kind {
        FileKind::Regular(regular) => {
            if file.mode & 0o002 != 0 || path.ends_with("shadow") {
                finding.summary = format!("has the mode {mode}");
            }
            finding.file = Some(regular.clone());
            // A rule that somebody has added to a managed file gives access too.
            finding.claim.proof =
                (finding.category == Category::SudoRules).then_some(Proof::Content);
            attributes["validate"] = json!(validator);
        }
        FileKind::Directory if !is_named => {
            finding.summary = "directory, not looked into".into();
            return finding.not_exported("copy this directory with its data");
        }
        FileKind::Directory => attributes["ensure"] = json!("directory"),
        FileKind::Link(target) => {
            finding.summary = format!("link to {target}");
            attributes =
                json!({ "path": path, "ensure": "symlink", "target": target, "parents": parents });
        }
        FileKind::Deleted => {
            finding.summary = "deleted".into();
            attributes = json!({ "path": path, "ensure": "absent" });
        }
        FileKind::Tree { files, changed } => {
            finding.summary = format!("{files} files, not in a package");
            finding.version = changed.to_string();
            return finding
                .not_exported("declare this directory with the type `archive`, `git` or `pip`");
        }
        FileKind::Special => {
            return finding.not_exported("it is neither a file, a directory nor a link");
        }
    }
    if let Err(ignored) = readers::check_name(path, "path") {
        return finding.not_exported(&ignored.message);
    }
    if let Some(name) = path.strip_prefix("/etc/alternatives/") {
        return finding
            .of("alternative/name", name)
            .not_exported("declare it with the type `alternative`");
    }
    if path.contains("/atjobs/")
        || finding.summary.contains(char::REPLACEMENT_CHARACTER)
        || path.contains(|c: char| c.is_control() || c == '*')
    {
        return finding.not_exported("a manifest cannot declare this file");
    }
    if !is_named && MACHINE_PATHS.split(' ').any(|start| path.starts_with(start)) {
        return finding.not_exported("it fits only this machine; name it to export it");
    }

    let mut needs: Vec<String> =
        file.special_parents.iter().map(|path| format!("file:{path}")).collect();
    // An export turns ufw on only if it knows the policy for incoming connections.
    if path == "/etc/ufw/ufw.conf" {
        needs.push("file:/etc/default/ufw".to_owned());
    }
    finding.declared(Resource {
        needs,
        service: service_of(path).map(|name| format!("service:{name}")),
        ..Resource::new(&id, attributes)
    })
}

fn validator(path: &str) -> Option<Vec<String>> {
    let command = match path.split('/').collect::<Vec<_>>()[..] {
        ["", "etc", "postgresql", version, cluster, "postgresql.conf" | "conf.d", ..] => {
            format!(
                "/usr/lib/postgresql/{version}/bin/postgres -C port -D /etc/postgresql/{version}/{cluster}"
            )
        }
        _ => VALIDATORS.iter().find(|(start, _)| path.starts_with(start))?.1.to_owned(),
    };
    Some(command.split(' ').map(str::to_owned).collect())
}

/// Returns the name that a service has by convention, if it reads this file.
fn service_of(path: &str) -> Option<&str> {
    let name = match path.split('/').collect::<Vec<_>>()[1..] {
        ["etc", "systemd", "system", unit, ..] => return Some(unit.trim_end_matches(".d")),
        ["etc", "sysctl.conf" | "sysctl.d", ..] => "systemd-sysctl",
        // cron needs no restart, and that of Docker would stop the containers.
        ["etc", "docker", "daemon.json"] => "docker",
        ["etc", name, ..] if name.starts_with("cron") || name == "docker" => return None,
        ["etc", "default", name]
        | ["etc", name, ..]
        | ["usr", "local", "bin" | "sbin" | "etc", name, ..] => name,
        _ => return None,
    };
    name.split('.').next()
}

#[cfg(test)]
mod tests {
    #[test]
    fn file_belongs_to_service_of_its_name() {
        for (path, service) in [
            ("/etc/nginx/sites-enabled/a", Some("nginx")),
            ("/etc/rsyslog.d/a.conf", Some("rsyslog")),
            ("/etc/default/haproxy", Some("haproxy")),
            ("/etc/systemd/system/a.timer.d/override.conf", Some("a.timer")),
            ("/usr/local/bin/api", Some("api")),
            ("/etc/cron.d/a", None),
            ("/etc/docker/certs.d/a/ca.crt", None),
            ("/srv/nginx", None),
        ] {
            assert_eq!(super::service_of(path), service, "{path}");
        }
    }
}
