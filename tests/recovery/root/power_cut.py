"""Cuts the power in the middle of an apply. Needs a mount namespace of its own.

The root and the state lie on two ext4, which stop one after the other. So for a moment, one gives I/O errors while the other works.

Usage: power_cut.py RUNTIME CUTS RESOURCES_OF_EACH_KIND
"""

import fcntl
import os
import pathlib
import random
import struct
import subprocess
import sys
import time

EXT4_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = struct.pack("I", 2)
CUTS, COUNT = map(int, sys.argv[2:])
DISKS = ROOT, STATE = [pathlib.Path(name).absolute() for name in ["root", "state"]]
FILES = ROOT / "srv"


def run(*words):
    ended = subprocess.run(words, capture_output=True, text=True)
    assert ended.returncode == 0, ended
    return ended.stdout.strip()


def runtime(*words):
    return [sys.argv[1], *words, "--root", ROOT, "--state-dir", STATE / "state"]


def files():
    return {path.name: path.read_text() for path in FILES.iterdir()}


def open_own(disk):
    """The call would stop any ext4, also that of this machine."""
    device, descriptor = run("findmnt", "-no", "SOURCE", disk), os.open(disk, os.O_RDONLY)
    assert os.path.samefile(run("losetup", "-nO", "BACK-FILE", device), f"{disk}.img")
    assert os.fstat(descriptor).st_dev == os.stat(device).st_rdev
    return descriptor


old, new, blocks = {}, {}, []
for index in range(COUNT):
    before, after = f"old {index}\n" * 900, f"new {index}\n" * 900
    for name, kind, attribute, contents in [
        (f"f{index:03}_replaced", "file", f"content = <<E\n{after}E", [before, after]),
        (f"f{index:03}_created", "file", f"content = <<E\n{after}E", [None, after]),
        (f"f{index:03}_edited", "line", 'line = "added"', [before, before + "added\n"]),
        (f"f{index:03}_deleted", "file", 'ensure = "absent"', [before, None]),
    ]:
        blocks.append(f'resource "{kind}" "{name}" {{\npath = "/srv/{name}"\n{attribute}\n}}\n')
        for state, content in zip([old, new], contents):
            if content:
                state[name] = content
pathlib.Path("site.hcl").write_text("".join(blocks))
run(sys.argv[1], "compile", "site.hcl", "-o", "site.wasm.tar")
random.seed(1)
interrupted = 0
for cut in range(CUTS):
    for disk in DISKS:
        disk.mkdir(exist_ok=True)
        run("mkfs.ext4", "-qF", f"{disk}.img", "128M")
        run("mount", "-o", "loop", f"{disk}.img", disk)
    FILES.mkdir()
    for name, content in old.items():
        (FILES / name).write_text(content)
    run("sync", "-f", ROOT)

    descriptors, last = [open_own(disk) for disk in random.sample(DISKS, 2)], FILES / random.choice(sorted(new))
    apply = subprocess.Popen(runtime("apply", "site.wasm.tar"), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while not (last.exists() and last.read_text() == new[last.name]) and apply.poll() is None:
        time.sleep(0.001)
    for descriptor in descriptors:
        fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH)
        os.close(descriptor)
        time.sleep(random.random() * 0.03)
    apply.kill()
    interrupted += apply.wait() != 0
    for disk in DISKS:
        run("umount", disk)
        run("mount", "-o", "loop", f"{disk}.img", disk)

    found = files()
    for name in old.keys() | new.keys():
        assert found.get(name) in (old.get(name), new.get(name)), f"cut {cut}: {name} is torn"
    run(*runtime("apply", "site.wasm.tar"))
    assert files() == new, f"cut {cut}: {sorted(files().keys() ^ new.keys())}"
    undos = [subprocess.run(runtime("undo", "--yes"), capture_output=True).returncode for _ in range(2)]
    assert files() == old, (cut, undos, sorted({name for name, _ in files().items() ^ old.items()}))
    run("umount", *DISKS)
assert interrupted, "each apply had ended before the cut"
