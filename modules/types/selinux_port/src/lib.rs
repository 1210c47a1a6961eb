//! Resource type `selinux_port`: the SELinux type of a port.

use runtime_sdk::simple::*;
use selinux_store::{CONFIGURATION, IMPORT, STORES};

/// The SELinux type of a port, so that a confined service may use the port.
#[derive(Resource, Clone)]
#[resource(name = "selinux_port")]
struct Port {
    /// A number, or a range such as `"8000-8100"`.
    #[attribute(identity)]
    port: Value,
    /// `tcp`, `udp`, `sctp` or `dccp`.
    #[attribute(identity, default = "tcp")]
    protocol: String,
    /// Such as `http_port_t` or `ssh_port_t`. `semanage port -l` lists the types.
    setype: String,
}

/// Returns a port or a range as `semanage` writes it.
fn range(port: &Value) -> Option<String> {
    let text = port.as_str().map_or_else(|| port.to_string(), str::to_owned);
    let (first, last) = text.split_once('-').unwrap_or((&text, &text));
    let first = first.parse::<u16>().ok()?;
    let last = last.parse::<u16>().ok()?;
    (0 < first && first <= last)
        .then(|| if first == last { first.to_string() } else { format!("{first}-{last}") })
}

impl Port {
    fn command(&self, action: &str) -> String {
        let setype =
            if action == "--delete" { String::new() } else { format!(" -t {}", self.setype) };
        format!(
            "port {action}{setype} -p {} {}",
            self.protocol,
            range(&self.port).unwrap_or_default()
        )
    }
}

impl Simple for Port {
    const NEEDS: &[Need] =
        &[Need::read(CONFIGURATION), Need::read(STORES), IMPORT.need(), Need::UNDO];
    const MAY_END_LOGIN: bool = true;

    fn normalize(attribute: &str, value: Value) -> Value {
        if attribute == "port" { range(&value).map_or(value, Value::from) } else { value }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        require(
            range(&self.port).is_some(),
            "port",
            "must be a number from 1 to 65535, or a range such as `\"8000-8100\"`",
        )?;
        require(
            ["tcp", "udp", "sctp", "dccp"].contains(&self.protocol.as_str()),
            "protocol",
            "must be `tcp`, `udp`, `sctp` or `dccp`",
        )?;
        selinux_store::check_name(&self.setype, "setype")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::before_all("service")]
    }

    fn get(&self) -> Result<Option<Self>> {
        Ok(selinux_store::local_entries("ports.local")?.iter().find_map(|words| match &words[..] {
            [_, protocol, ports @ .., context]
                if *protocol == self.protocol && Some(ports.concat()) == range(&self.port) =>
            {
                Some(Self { setype: selinux_store::type_in(context).to_owned(), ..self.clone() })
            }
            _ => None,
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        match found {
            Some(found) => {
                selinux_store::change(&self.command("--modify"), &found.command("--modify"))
            }
            None => selinux_store::add(|action| self.command(action), &self.command("--delete")),
        }
    }

    fn delete(&self) -> Result<()> {
        let Some(found) = self.get()? else { return Ok(()) };
        selinux_store::change(&self.command("--delete"), &found.command("--add"))
    }
}
