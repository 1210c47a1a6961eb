//! Groups from a directory service, read through a real NSS module.

use testkit::machine::System;
use testkit::machine::repositories::offer_servers;

#[test]
fn exact_membership_keeps_directory_groups() {
    let machine = crate::with_runtime(System::Debian).enter();
    offer_servers(&machine);
    machine.shell(
        "apt-get install -qq -y libnss-extrausers; sed -i '/^group:/s/$/ extrausers/' /etc/nsswitch.conf; mkdir -p /root/site; \
         useradd web; usermod -aG adm,games web; echo 'engineers:x:5000:web' > /var/lib/extrausers/group",
    );
    assert!(machine.shell("id -Gn web").contains("engineers"));
    let manifest = "resource \"user\" \"web\" {\n  name = \"web\"\n  groups = [\"adm\"]\n  membership = \"exact\"\n}\n";
    machine.write("/root/site/site.hcl", manifest);
    let _ = machine
        .run(&["runtime", "compile", "/root/site/site.hcl", "-o", "/root/site/site.wasm.tar"])
        .success();
    let warning = "memberships from a directory service remain: `engineers`";
    for (command, code) in [("plan", 2), ("apply", 2), ("apply", 0), ("plan", 0)] {
        let finished = machine
            .run(&[
                "runtime",
                command,
                "/root/site/site.wasm.tar",
                "--color",
                "never",
                "--detailed-exitcode",
            ])
            .exits_with(code);
        assert!(finished.to_string().contains(warning), "{finished}");
    }
    assert_eq!(machine.shell("id -Gn web"), "web adm engineers\n");
}
