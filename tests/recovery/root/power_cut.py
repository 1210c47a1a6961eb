"""Cuts the power of an ext4 in the middle of an apply. Needs a mount namespace of its own.

Usage: power_cut.py RUNTIME
"""

import fcntl
import os
import pathlib
import struct
import subprocess
import sys

EXT4_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = struct.pack("I", 2)
COUNT = 60
DISK = pathlib.Path("disk").absolute()
FILES = DISK / "root/srv"


def run(*words):
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


def runtime(*words):
    return [sys.argv[1], *words, "--root", DISK / "root", "--state-dir", DISK / "state"]


def files():
    return {path.name: path.read_text() for path in FILES.iterdir()}


def mount():
    """Returns the loop device, which goes with the mount."""
    run("mount", "-o", "loop", "image", DISK)
    return run("findmnt", "-no", "SOURCE", DISK)


def cut_power(device):
    descriptor = os.open(DISK, os.O_RDONLY)
    # The call would stop any ext4, also that of this machine.
    assert os.path.samefile(run("losetup", "-nO", "BACK-FILE", device), "image")
    assert os.fstat(descriptor).st_dev == os.stat(device).st_rdev
    fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH)
    os.close(descriptor)


old = {f"f{index:02}": f"old {index}\n" * 900 for index in range(0, COUNT, 2)}
new = {f"f{index:02}": f"new {index}\n" * 900 for index in range(COUNT)}
block = 'resource "file" "{0}" {{\n  path = "/srv/{0}"\n  content = <<E\n{1}E\n}}\n'
pathlib.Path("site.hcl").write_text("".join(block.format(*file) for file in new.items()))
run(sys.argv[1], "compile", "site.hcl", "-o", "site.wasm.tar")
DISK.mkdir()
interrupted = 0
for last in ["f01", "f09", "f21", "f31", "f41"]:
    run("mkfs.ext4", "-qF", "image", "96M")
    device = mount()
    FILES.mkdir(parents=True)
    for name, content in old.items():
        (FILES / name).write_text(content)
    run("sync", "-f", DISK)

    apply = subprocess.Popen(runtime("apply", "site.wasm.tar"), stdout=subprocess.DEVNULL)
    while not (FILES / last).exists() and apply.poll() is None:
        pass
    cut_power(device)
    apply.kill()
    interrupted += apply.wait() != 0
    run("umount", DISK)

    mount()
    for name, content in files().items():
        assert name not in new or content in (old.get(name), new[name]), f"{name} is torn"
    assert old.keys() <= files().keys()
    run(*runtime("apply", "site.wasm.tar"))
    assert files() == new
    undos = [subprocess.run(runtime("undo", "--yes"), capture_output=True) for _ in range(3)]
    assert files() == old, (last, sorted(files().keys() ^ old.keys()), undos)
    run("umount", DISK)
assert interrupted, "each apply had ended before the cut"
