//! `firewall` and `firewall_rule` with each provider on Debian 13, judged by requests from another network namespace.

use crate::services::containers::DELETING;
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Returns a machine with web servers on the ports 81 and 82.
fn server(packages: &str) -> ServiceTestMachine {
    let node = ServiceTestMachine::debian_13(packages);
    node.machine.shell(
        "echo open > /srv/index.html; busybox httpd -h /srv -p 81; busybox httpd -h /srv -p 82",
    );
    node
}

/// Returns the ports that answer 10.0.0.1, 10.0.0.9 and fd00::1.
fn open_ports(node: &ServiceTestMachine) -> String {
    let script = "ip -n outside neighbour flush all; ip neighbour flush all; cd /tmp; rm -f answer-*
        for port in 81 82; do for way in '1 10.0.0.1 10.0.0.2' '9 10.0.0.9 10.0.0.2' 'v6 fd00::1 [fd00::2]'; do set -- $way
            nsenter --net=/run/netns/outside curl -gs --connect-timeout 1.5 --interface $2 $3:$port -o answer-$port:$1 &
        done; done; wait; echo $(ls | sed -n s/^answer-//p)";
    node.machine.shell(script).trim().to_owned()
}

fn rules_follow_their_declaration(
    node: &ServiceTestMachine,
    provider: &str,
    accidents: &[&str],
    reload: &str,
) {
    let site = |sources: &str, more: &str| {
        [
            DELETING,
            &resource("firewall", "main", &format!(r#"provider = "{provider}""#)),
            &resource("firewall_rule", "web", "port = 81"),
            &resource("firewall_rule", "admin", &format!("port = 82; from = {sources}")),
            more,
        ]
        .concat()
    };
    let undo = || drop(node.run(&["undo", "--yes"]).success());
    let (all, first) = ("81:1 81:9 81:v6 82:1 82:9 82:v6", "81:1 81:9 81:v6 82:1");
    node.compile(&resource("firewall_rule", "web", "port = 81"));
    assert_contains(&node.site("apply").success(), "no firewall is active");

    let planned = node.settles(&site(r#"["10.0.0.1/32"]"#, ""));
    assert!(!planned.contains("skipped"), "{planned}");
    assert_eq!(open_ports(node), first);
    let ban = resource("firewall_rule", "ban", r#"action = "deny"; from = ["10.0.0.9"]"#);
    let _ = node.converges(&site(r#"["10.0.0.9", "fd00::/64"]"#, &ban));
    node.machine.shell(reload);
    assert_eq!(open_ports(node), "81:1 81:v6 82:v6");
    undo();
    assert_eq!(open_ports(node), first);
    undo();
    assert_eq!(open_ports(node), all);

    let _ = node.converges(&site(r#"["10.0.0.1"]"#, &ban));
    let _ = node.converges(&site(r#"["10.0.0.1"]"#, ""));
    for accident in accidents {
        node.machine.shell(accident);
        let _ = node.converges(&site(r#"["10.0.0.1"]"#, ""));
        assert_eq!(open_ports(node), first, "{accident}");
    }
    node.machine.shell("nft 'table inet other { chain input { type filter hook input priority 5; policy drop; }; }'");
    assert_contains(&node.site("plan").success(), "the table `inet other` drops port 81");
    node.machine.shell("nft delete table inet other");
    node.compile(DELETING);
    let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    assert_eq!(open_ports(node), all);
    undo();
    assert_eq!(open_ports(node), first);
    let _ = node.run(&["disown", "site"]).success();
}

#[test]
fn rules_of_nftables_follow_their_declaration() {
    let accidents = [
        "nft flush chain inet filter firewall_rules",
        "nft insert rule inet filter firewall_rules accept",
        "nft flush ruleset",
    ];
    rules_follow_their_declaration(
        &server("nftables"),
        "nftables",
        &accidents,
        "nft flush ruleset; systemctl restart firewall-filter",
    );

    // A firewall that has replaced a table goes with its rules, and closes nothing by staying.
    let node = server("nftables");
    node.machine.shell("nft 'table inet filter { chain input { type filter hook input priority 0; tcp dport 82 accept; }; }'");
    let site = [
        DELETING,
        &resource("firewall", "main", ""),
        &resource("firewall_rule", "web", "port = 81"),
    ];
    assert_contains(&node.converges(&site.concat()), "replaces the rule `tcp dport 82 accept`");
    let other = "manifest { name = \"other\" }\n".to_owned()
        + &resource("firewall_rule", "other", "port = 82");
    let _ = node.converges(&other);
    assert_eq!(node.neighbour("10.0.0.2:82"), "open");
    let _ = node.converges(DELETING);
    assert_eq!(node.neighbour("10.0.0.2:81"), "open");
}

#[test]
fn rules_of_ufw_follow_their_declaration() {
    let node = server("nftables ufw");
    let accidents = [
        "ufw delete allow 81/tcp; ufw allow 82/tcp",
        "iptables -F",
        "ufw default allow; systemctl disable ufw",
    ];
    rules_follow_their_declaration(&node, "ufw", &accidents, "ufw reload");

    node.machine.shell("iptables -I INPUT -p tcp --dport 83 -j ACCEPT");
    let planned = node.manifest("plan", &resource("firewall_rule", "ssh", "port = 22"));
    assert_contains(
        &planned,
        "a rule before ufw lets connections pass; delete it with `iptables -D INPUT",
    );
    node.machine.shell("iptables -D INPUT 1");

    node.compile(&resource("firewall", "main", ""));
    assert_contains(&node.site("plan").exits_with(1), "nftables and ufw would both filter");

    // The order of rules that somebody has added by hand decides, also after an undo.
    node.machine.shell(
        "ufw --force reset; ufw allow from 10.0.0.1 to any port 82 proto tcp; ufw deny 82/tcp
        ufw allow from 192.0.2.1 to any port 82; ufw --force enable",
    );
    let moved = node.converges(&resource(
        "firewall_rule",
        "admin",
        r#"port = 82; from = ["10.0.0.9", "fd00::1"]"#,
    ));
    assert_contains(&moved, "opens this port to others: `allow in from 192.0.2.1");
    assert_eq!(open_ports(&node), "82:9 82:v6");
    let _ = node.run(&["undo", "--yes"]).success();
    assert_eq!(open_ports(&node), "82:1");
}

#[test]
fn rules_of_firewalld_follow_their_declaration() {
    let node = server("nftables firewalld");
    node.machine.shell("systemctl disable --now firewalld");
    let accidents = [
        "firewall-cmd --remove-port=81/tcp; firewall-cmd --permanent --add-port=82/tcp",
        "systemctl stop firewalld",
    ];
    rules_follow_their_declaration(&node, "firewalld", &accidents, "firewall-cmd --reload");

    // The default zone opens SSH to everybody.
    let _ = node.converges(&resource("firewall_rule", "ssh", r#"port = 22; from = ["10.0.0.1"]"#));
    assert!(!node.machine.shell("firewall-cmd --list-services").contains("ssh"));

    node.machine
        .shell("firewall-cmd --add-port=90-99/tcp; firewall-cmd --permanent --add-port=90-99/tcp");
    let _ = node.converges(&resource("firewall_rule", "in_range", "port = 90"));
    node.machine.shell("firewall-cmd --permanent --set-target=ACCEPT");
    node.compile(&resource("firewall", "main", r#"provider = "firewalld""#));
    assert_contains(&node.site("plan").exits_with(1), "lets in all connections");
}

#[test]
fn role_drops_its_last_port() {
    let node = ServiceTestMachine::debian_13("nftables");
    let _ = node.converges("role \"firewall\" { open = { web = { port = 81 } } }");

    let _ = node.converges("role \"firewall\" {}");

    assert!(!node.machine.shell("nft list ruleset").contains("dport 81"));
}
