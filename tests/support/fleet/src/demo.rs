//! `cargo xtask demo fleet`: rolls a good and a bad release out to 50 nodes, and serves the page until standard
//! input ends or has a line. Its arguments are the program, and a directory for compiled code.
#![allow(clippy::disallowed_methods, reason = "a developer tool")]

use std::path::PathBuf;

use test_fleet::{Fleet, FleetSetup, site};

fn main() {
    let arguments = Vec::from_iter(std::env::args_os().skip(1).map(PathBuf::from));
    let [program, cache] = &arguments[..] else { panic!("run `cargo xtask demo fleet`") };
    let mut fleet = Fleet::start(FleetSetup { program, cache, servers: 1, network: None });
    eprintln!("NATS and a registry run on {}; 50 nodes join", fleet.address);
    fleet.add_nodes(50, |index| match index {
        0 => vec!["web", "canary"],
        1..40 => vec!["web"],
        _ => vec!["db"],
    });
    let show = |line: &str, code| {
        eprintln!("\n$ runtime {line}");
        assert_eq!(fleet.command(line).status().unwrap().code(), Some(code));
    };
    for (motd, is_broken) in [("good", false), ("bad", true)] {
        fleet.compile(&site(motd, 3, is_broken));
        show("fleet publish site.hcl --key ops.key --soak 2s", i32::from(is_broken));
    }
    show("fleet status", 3);
    assert_eq!(fleet.count_with("/etc/motd", "good"), 50);
    let (_page, address) = fleet.start_page();
    eprintln!(
        "\nAll 50 nodes have the good release. The operator's directory is {}",
        fleet.path("").display()
    );
    eprintln!("The page is at http://{address}/\nPress Enter to end the demo.");
    let _ = std::io::stdin().read_line(&mut String::new());
}
