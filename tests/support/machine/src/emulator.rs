//! A virtual machine with Debian's own kernel, for tests that could harm this computer.

use std::path::Path;

use crate::machine::Machine;
use crate::program::run;
use crate::system::write;

const PACKAGES: &str = "--include=dbus,e2fsprogs,iproute2,kmod,linux-image-cloud-amd64,nftables,\
    procps,qemu-system-x86,systemd-sysv,udev";

/// Runs the script on the second disk, with the second serial port as its output.
const UNIT: &str = "\
[Unit]
SuccessAction=poweroff-force
FailureAction=poweroff-force

[Service]
Type=oneshot
ExecStart=/bin/sh -c 'tar -C / -xf /dev/vdb; bash /root/script > /root/output 2>&1; cat /root/output > /dev/ttyS1'
";

/// The disk of the virtual machine is a copy of the root that runs the emulator.
const BOOT_SCRIPT: &str = "\
install -D /run/machine/bin/runtime /usr/local/bin/runtime
tar -C / -cf /tmp/input.tar root/script usr/local/bin/runtime var/cache/runtime
qemu-system-x86_64 -accel tcg -cpu max -m 2048 -display none -nic none -no-reboot \
    -kernel /vmlinuz -initrd /initrd.img -append 'root=/dev/vda rw panic=-1 systemd.unit=script.service' \
    -drive file=/disk.ext4,format=raw,if=virtio,snapshot=on -drive file=/tmp/input.tar,format=raw,if=virtio \
    -serial null -serial file:/tmp/output
tr -d '\\r' < /tmp/output";

pub(crate) fn make(directory: &Path) {
    let parent = directory.parent().expect("a root has a parent directory");
    let root = directory.to_str().expect("the cache has a name in UTF-8");
    let needs = "the virtual machine needs `mmdebstrap`, Debian's archive and an amd64 processor";
    let options = ["--quiet", "--variant=minbase", "--dpkgopt=force-unsafe-io", PACKAGES];
    run("mmdebstrap", options.into_iter().chain(["bookworm", root]), parent, needs);
    write(directory, "etc/systemd/system/script.service", UNIT);
    let disk = format!("{root}.ext4");
    run("mkfs.ext4", ["-qFd", root, &disk, "3G"], parent, needs);
    std::fs::rename(disk, directory.join("disk.ext4")).expect("a file can be renamed");
}

impl Machine {
    /// Boots a virtual machine, runs a script of Bash in it as root, and returns the output. This machine
    /// must be a [`System::Emulator`](crate::System::Emulator) with the program and its code cache.
    ///
    /// # Panics
    /// If the emulator fails.
    pub fn shell_in_virtual_machine(&self, script: &str) -> String {
        self.write("/root/script", script);
        self.shell(BOOT_SCRIPT)
    }
}
