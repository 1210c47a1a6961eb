"""Gives generated inputs to our types, and to `chmod` or the real modules of Ansible. The results must be equal.

A case may differ only if it has the name of a row in the table of differences.

Usage: notations.py RUNTIME TEXT_OF_ANSIBLE_MD
"""

import base64
import collections
import contextlib
import importlib
import io
import json
import os
import pathlib
import random
import re
import subprocess
import sys

from ansible.module_utils import basic

OURS, THEIRS = pathlib.Path("ours").absolute(), pathlib.Path("theirs").absolute()
POSIX = "ansible_collections.ansible.posix.plugins.modules."
LINES = ["a 1", "a 2", "#a 0", "b=1", "  b = 2", "", "c $x.y", "ä 1", "ab 12"]
PATTERNS = [r"^a ", r"^#?a\s", r"^\s*b\b", r"^a (?!1)", r"(?<=b)=", r"\$x\.", r"^\w 1$", r"(?i)^AB"]
Case = collections.namedtuple("Case", "type attributes path read difference", defaults=[pathlib.Path.read_text, None])
pick = random.choice


def ansible(module, **arguments):
    basic._ANSIBLE_ARGS = json.dumps({"ANSIBLE_MODULE_ARGS": arguments}, default=str).encode()
    basic._ANSIBLE_PROFILE = "legacy"
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.suppress(SystemExit):
        importlib.import_module(module if "." in module else f"ansible.modules.{module}").main()
    assert not json.loads(output.getvalue()).get("failed"), output.getvalue()


def create(path, lines, mode=0o644):
    """Writes the file in both roots, or a directory without `lines`."""
    for file in OURS / path, THEIRS / path:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.mkdir() if lines is None else file.write_text("".join(f"{line}\n" for line in lines))
        file.chmod(mode)
    return lines


def place(lines):
    """Returns our attributes for the place of a new line, those of Ansible, and the intended difference."""
    pattern = pick(PATTERNS)
    is_ambiguous = sum(bool(re.search(pattern, line)) for line in lines) > 1
    return pick([
        ({}, {}, None),
        ({"top": True}, {"insertbefore": "BOF"}, None),
        ({"after_pattern": pattern}, {"insertafter": pattern}, None),
        ({"before_pattern": pattern}, {"insertbefore": pattern}, is_ambiguous and "`before_pattern` matches several lines"),
    ])


def line(path):
    lines, text, pattern = create(path, random.choices(LINES, k=4)), pick(["a 2", "b=3", "new"]), pick([None] + PATTERNS)
    state, (ours, theirs, difference) = pick(["present"] * 3 + ["absent"]), place(lines)
    ansible("lineinfile", path=THEIRS / path, line=text, regexp=pattern, state=state, **theirs)
    matches = [line for line in lines if pattern and re.search(pattern, line)]
    active = [line for line in matches if line[0] != "#"]
    if pattern and text in lines and text not in matches:
        difference = "`line` is absent, and has a `pattern`" if state == "absent" else "`line` exists, and `pattern` matches another"
    elif len(active) > 1:
        difference = "`pattern` matches different lines" if len(set(active)) > 1 else "`pattern` matches a repeated line"
    elif active and matches[-1] != active[0]:
        difference = "`pattern` matches a line and a later comment"
    elif "ä 1" in lines and r"^\w 1$" in [pattern, *ours.values()]:
        difference = r"`\w` meets a letter outside ASCII"
    return Case("line", dict(path=f"/{path}", line=text, pattern=pattern, ensure=state, **ours), path, difference=difference)


def replace(path):
    create(path, random.sample(LINES, 6))
    pattern = pick([r"^(?P<key>a) \d", r"(?P<key>b)(?= ?=).*", r"^(?P<key>#)?a 0"])
    text = pick([r"\1", r"\g<1>80", r"\g<key>", "x"]) + pick([r"\t", " $1", r"\\n", r"\.", "&", ""])
    ansible("replace", path=THEIRS / path, regexp=pattern, replace=text)
    return Case("line", dict(path=f"/{path}", pattern=pattern, replacement=text), path)


def block(path):
    lines = random.sample(LINES[:7], 3)
    lines[1:1] = pick([[], ["# BEGIN it", "old", "# END it"]])
    state, (ours, theirs, difference) = pick(["present"] * 3 + ["absent"]), place(create(path, lines))
    text = pick(["x", "x\n", "x\n\n  y\n", r"$1 \1"]) if state == "present" else None
    ansible("blockinfile", path=THEIRS / path, marker="# {mark} it", block=text or "", state=state, **theirs)
    return Case("block", dict(path=f"/{path}", name="it", content=text, ensure=state, **ours), path, difference=difference)


def cron(name):
    path, lines = f"etc/cron.d/{name}", pick([[], ["MAILTO=a"], ["# note"], ["@daily root other"]])
    create(path, lines)
    fields = dict(minute=pick(["*", "*/5", "0,30"]), hour=pick(["*", "9-17"]), day=pick("*1"), month=pick(["*", "jan"]), weekday=pick(["*", "7", "mon"]))
    command = pick(["true", "a  'b' > /c 2>&1", "echo $A # b", "date +%F"])
    ansible("cron", name=name, cron_file=THEIRS / path, user="root", job=command, **fields)
    difference = "the file of a `cron` has another job" if "@" in str(lines) else "%" in command and "`command` of a `cron` has `%`"
    without_marker = lambda file: re.sub("#Ansible: .*\n", "", file.read_text())
    return Case("cron", dict(name=name, schedule=" ".join(fields.values()), command=command), path, without_marker, difference)


def sysctl(name):
    path, key, state, value = f"etc/sysctl.d/{name}.conf", f"vm.{name}", pick(["present", "present", "absent"]), pick([1, True, False, "1 2"])
    create(path, ["# note"] + random.sample([f"{key}=0", f"{key}x = 5", f"#{key}=9", f"; {key}"], 3))
    ansible(POSIX + "sysctl", name=key, value=value, sysctl_file=THEIRS / path, reload=False, state=state)
    return Case("sysctl", dict(name=name, values={key: value}, live=False, ensure=state), path, lambda file: file.read_text().replace(" = ", "="))


def ssh_key(name):
    def key(number):
        data = base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + bytes([number]) * 32).decode()
        return pick(["", "no-pty ", 'command="a b",from="::1" ']) + f"ssh-ed25519 {data} " + pick(["ann", "Ann at home"])

    path, state = f"{name}/keys", pick(["present", "present", "absent"])
    create(path, ["# note"] + [key(number) for number in random.sample(range(4), 2)], 0o600)
    keys, exclusive = [key(number) for number in random.sample(range(4), 2)], state == "present" and pick([False, True])
    ansible(POSIX + "authorized_key", user="root", path=THEIRS / path, manage_dir=False, key="\n".join(keys), exclusive=exclusive, state=state)
    read_keys = lambda file: sorted(re.findall("(?m)^[^#].*", file.read_text()))
    return Case("ssh_key", dict(user="root", path=f"/{path}", keys=keys, exclusive=exclusive, ensure=state), path, read_keys)


def modes(top):
    return [oct(file.stat().st_mode) for file in [top, *sorted(top.glob("*"))]]


def file(path):
    kind = pick(["file", "directory"])
    create(path, [] if kind == "file" else None, random.randrange(0o10000))
    # Each clause has other classes, so a second `chmod` changes nothing.
    mode = ",".join(classes + pick("+-=") + pick(["", "r", "rw", "x", "rwx", "ws", "t", "r-w"]) for classes in pick([["u", "g"], ["go"], [""], ["o", "u"]]))
    mode = pick([mode] * 4 + ["a+X", "u=rwX,go=rX", "g=u", "a-x,u+X", "o=g-w"])
    subprocess.run(["chmod", "--", mode, THEIRS / path], capture_output=True)
    return Case("file", dict(path=f"/{path}", ensure=kind, mode=mode), path, modes)


def permissions(path):
    for index in range(8):
        create(f"{path}/{index}", pick([[], [], None]), random.randrange(0o1000))
    mode = pick(["", "a-x,", "o-w,"]) + pick(["u=rwX", "ug+rX", "a=rX", "u+rw"]) + pick(["", ",go=rX", ",o=", ",go-w", ",g+w,g-w"])
    subprocess.run(["chmod", "-R", mode, THEIRS / path], check=True)
    return Case("permissions", dict(path=f"/{path}", mode=mode), path, modes)


random.seed(1)
os.umask(0o022)
create("etc/passwd", ["root:x:0:0::/root:/bin/sh"])
create("etc/group", ["root:x:0:"])
# Ansible looks for these programs, and does not run them for a file.
for program in "crontab", "sysctl":
    os.symlink("/bin/false", program)
os.environ["PATH"] = f"{os.getcwd()}:{os.environ['PATH']}"
counts = {line: 200, replace: 40, block: 60, cron: 30, sysctl: 30, ssh_key: 30, file: 150, permissions: 30}
cases = {f"{kind.__name__}{index}": kind(f"{kind.__name__}{index}") for kind, count in counts.items() for index in range(count)}
# Some cases are refused, and would hold back the deletions of the same run.
for name, case in cases.items():
    attributes = "".join(f"{key} = {json.dumps(value)}\n" for key, value in case.attributes.items() if value is not None)
    with open("absent.hcl" if case.attributes.get("ensure") == "absent" else "site.hcl", "a") as manifest:
        manifest.write(f'resource "{case.type}" "{name}" {{\n{attributes}}}\n')
for manifest in "site.hcl", "absent.hcl":
    run = subprocess.run([sys.argv[1], "apply", manifest, "--root", OURS, "--state-dir", "state"], capture_output=True, text=True)
    assert run.returncode in (0, 1), run.stderr + run.stdout[-2000:]
results = [(case, case.read(OURS / case.path), case.read(THEIRS / case.path)) for case in cases.values()]
wrong = [f"{case.attributes}: {ours!r}, not {theirs!r}" for case, ours, theirs in results if ours != theirs and f"| {case.difference} |" not in sys.argv[2]]
assert not wrong, f"{len(wrong)} cases differ:\n" + "\n".join(wrong[:20])
print(sum(ours == theirs for _, ours, theirs in results), "of", len(results), "are equal")
