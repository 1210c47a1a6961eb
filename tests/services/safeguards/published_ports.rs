//! A port that a container publishes to everybody is never called closed, and the plan that opens it warns once.

use crate::services::containers::{DOCKER, IMAGE, PODMAN, PODMAN_SETTINGS};
use crate::services::fixture::{ServiceTestMachine, resource};

const FIREWALL: &str = "role \"firewall\" {}\n";

fn container(engine: &str, name: &str, port: &str) -> String {
    let attributes = format!(
        r#"name = "{name}"; engine = "{engine}"; image = "localhost/web:1"; ports = ["{port}"]; min_ready_seconds = 0"#
    );
    resource("container", name, &attributes)
}

/// Checks that the plan and the apply each suggest these `forms` once, and that the next apply is quiet.
#[track_caller]
fn assert_warns(node: &ServiceTestMachine, manifest: &str, forms: &[&str]) {
    for (command, expected) in [("plan", forms), ("apply", forms), ("apply", &[])] {
        let output = node.manifest(command, manifest).success().to_string();
        let words = output.split_whitespace().collect::<Vec<_>>().join(" ");

        let mut suggested: Vec<&str> = words
            .split("past the firewall; write `")
            .skip(1)
            .filter_map(|rest| rest.split('`').next())
            .collect();
        suggested.sort_unstable();
        assert_eq!(suggested, expected, "{command}: {output}");
        assert!(!words.contains("closes the port 80"), "{command}: {output}");
    }
}

#[test]
fn port_of_docker_gets_one_warning_in_each_order() {
    let node = ServiceTestMachine::debian_13(&format!("{DOCKER} nftables"));
    node.machine.shell(&format!("{IMAGE}; import docker localhost/web:1"));

    let mut site = container("docker", "first", "8081:80");
    assert_warns(&node, &site, &[]);

    site += &(container("docker", "together", "8082:80") + FIREWALL);
    assert_warns(&node, &site, &["127.0.0.1:8081:80", "127.0.0.1:8082:80"]);

    // The firewall of another manifest counts too.
    node.machine.write(
        "/srv/app/compose.yaml",
        "services: { web: { image: localhost/web:1, ports: ['8084:80', '127.0.0.1:8085:80'] } }",
    );
    let other = [
        "manifest { name = \"other\" }\n".to_owned(),
        container("docker", "later", "8083:80"),
        container("docker", "private", "127.0.0.1:8086:80"),
        container("docker", "public", "8087:80"),
        resource("firewall_rule", "public", "port = 8087"),
        resource("compose", "app", r#"name = "app"; path = "/srv/app/compose.yaml""#),
    ];
    assert_warns(&node, &other.concat(), &["127.0.0.1:8083:80", "127.0.0.1:8084:80"]);

    for (ports, answer) in [(8081..8085, "hello"), (8085..8087, "")] {
        for port in ports {
            assert_eq!(node.neighbour(&format!("10.0.0.2:{port}")), answer, "{port}");
        }
    }
}

#[test]
fn port_of_podman_is_not_called_closed_without_its_socket() {
    let node = ServiceTestMachine::debian_13(PODMAN);
    node.machine.shell(&format!(
        "{PODMAN_SETTINGS}; {IMAGE}; import podman localhost/web:1; systemctl stop podman.socket podman.service
        rm -f /run/podman/podman.sock; podman run -d -p 8081:80 localhost/web:1"
    ));
    assert_warns(&node, FIREWALL, &["127.0.0.1:8081:PORT"]);

    node.machine.shell("systemctl start podman.socket");
    let site = container("podman", "later", "8082:80") + FIREWALL;
    assert_warns(&node, &site, &["127.0.0.1:8082:80"]);

    assert_eq!(["10.0.0.2:8081", "10.0.0.2:8082"].map(|port| node.neighbour(port)), ["hello"; 2]);
}
