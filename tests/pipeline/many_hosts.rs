//! One manifest, compiled for a large batch of hosts.

use std::sync::{Arc, Barrier};

use runtime_controller::Preparation;
use runtime_controller::manifest::Host;
use runtime_controller::sources::NoProgress;
use serde_json::json;
use testkit::InProcessNode;

/// More than the engine has slots for instances.
const HOSTS: usize = 200;

#[test]
fn hosts_share_instance_slots() {
    let node = InProcessNode::new();
    let site = r#"
        resource "file" "many" {
          for_each = [for number in range(20) : tostring(number)]
          path     = "/srv/${each.key}"
          content  = each.key
        }
    "#;
    node.write("site/site.hcl", site);
    let (prepared, start) =
        (Preparation::new(&node.compile_request("site")).unwrap(), Barrier::new(HOSTS));
    std::thread::scope(|scope| {
        for _ in 0..HOSTS {
            scope.spawn(|| {
                start.wait();
                prepared
                    .compile_for(&Host::new("web"), Some(&json!({})), Arc::new(NoProgress))
                    .unwrap();
            });
        }
    });
}
