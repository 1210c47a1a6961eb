"""Resource types for `runtime` in Python. `simple.wit` has the exact rules.

A type is the file `main.py`, with these names:

    NAME, SUMMARY, ATTRIBUTES, NEEDS
    get(declared)           returns a dict with the attributes and outputs, or None
    set(declared, found)    `found` is None for a new object
    delete(found)           `found` has the declared attributes, and the outputs

Each dict lacks the attributes without a value. Optional are:

    VERSION = 1, HOLDS_DATA = False
    equal(attribute, left, right), must_replace(attribute, before, after)
    migrate(from_version, recorded)

`equal` and `must_replace` must not raise. They can get any value of the attribute's kind, and None.

Import all modules at the top of a file. The build includes no others.
"""

import json
from dataclasses import dataclass

KINDS = ("text", "integer", "boolean", "text_list", "text_set", "any", "secret")

OPTIONS = (
    "identity", "required", "configuration", "output", "stable_id", "replaces", "may_replace",
    "has_equality",
)


class Error(Exception):
    """Fails the resource with this sentence."""


class Denied(Error):
    """The needs or the policy do not allow a call."""


class NotReady(Error):
    """A program or server is missing. The host tries again after the other resources."""


class Attribute:
    """An attribute or output. `kind` is one of KINDS. Set any of OPTIONS to True."""

    def __init__(self, name, kind, doc, **options):
        if kind not in KINDS:
            raise ValueError(f"the kind of `{name}` must be one of {', '.join(KINDS)}")
        for option in options:
            if option not in OPTIONS:
                raise ValueError(f"`{name}` has the option `{option}`; use {', '.join(OPTIONS)}")

        self.name = name
        self.kind = kind
        self.doc = doc
        self.options = {option for option, is_set in options.items() if is_set}


@dataclass(frozen=True)
class Need:
    """Something that the type uses. The policy rule follows from these."""

    kind: str
    arguments: tuple

    @classmethod
    def file(cls, pattern, attribute):
        """The file in an identity attribute: the whole path for `/srv/**`, a name for `/etc/a/*`."""
        return cls("file", (pattern, attribute))

    @classmethod
    def read(cls, path):
        """Reads a file, or all beneath a path that ends in `/**`."""
        return cls("read", (path,))

    @classmethod
    def query(cls, line, has_input=False, user=None, connect=None):
        """A program for `node.query`. `line` is a list, in which `*` is any text."""
        return cls("query", (line, has_input, user, connect, None))

    @classmethod
    def run(cls, line, has_input=False, user=None, connect=None, writes=None):
        """A program for `node.run`. It can write only beneath the directory `writes`."""
        return cls("run", (line, has_input, user, connect, writes))

    @classmethod
    def fetch(cls, pattern):
        """Requests for `node.fetch`, such as `GET /api/users/*`."""
        return cls("fetch", (pattern,))

    @classmethod
    def send(cls, pattern):
        """Requests for `node.send`, such as `* /api/users/**`."""
        return cls("send", (pattern,))

    @classmethod
    def token(cls, authorization="Bearer *"):
        """The host adds this header `Authorization` to each request, with the `token` of the manifest."""
        return cls("token", (authorization,))

    @classmethod
    def password(cls):
        """The host adds basic authentication, with the `user` and `password` of the manifest."""
        return cls("password", ())


@dataclass(frozen=True)
class Secret:
    """The value of a `secret` attribute, which only the host can read. Put it into a JSON body."""

    attribute: str


@dataclass
class Output:
    exit_code: int
    stdout: str = ""
    stderr: str = ""


@dataclass
class Response:
    status: int
    body: str = ""
    request: str = "the response"

    def json(self):
        """Returns the body as JSON, or None for the status 404. Fails for any other status but 2xx."""
        if self.status == 404:
            return None
        if not 200 <= self.status < 300:
            raise Error(f"{self.request} has the status {self.status}: {self.body[:300]}")
        return json.loads(self.body)


class Node:
    """What a type can do. The build connects it to the node, and FakeHost to memory."""

    host = None

    def read_file(self, path):
        """Returns the text of a file, or None."""
        return self.host.read_file(path)

    def write_file(self, path, text):
        """Replaces or creates a file. None removes it."""
        self.host.write_file(path, text)

    def query(self, line, input=None):
        """Runs a program on a private copy of the node, and returns its Output."""
        return self.host.query(line, input)

    def run(self, line, input=None):
        """Runs a program that changes something. Fails unless it exits with 0."""
        self.host.run(line, input)

    def fetch(self, method, path, body=None, headers=None):
        """Sends a request that changes nothing, and returns its Response with any status."""
        return self.host.fetch(method, path, list((headers or {}).items()), *_encode(body))

    def send(self, method, path, body=None, headers=None):
        """Sends a request that changes something. Fails unless the status is 2xx.

        `body` is a dict or list for JSON, or a text whose `Content-Type` is in `headers`.
        """
        self.host.send(method, path, list((headers or {}).items()), *_encode(body))

    def log(self, message):
        """Writes a message for the operator."""
        self.host.log(str(message))


def _encode(body):
    """Returns the text of a body, and the attribute and JSON pointer of each Secret in it."""
    secrets = []

    def without_secrets(value, pointer):
        if isinstance(value, Secret):
            secrets.append((value.attribute, pointer))
            return None
        if isinstance(value, dict):
            escaped = {key: str(key).replace("~", "~0").replace("/", "~1") for key in value}
            return {key: without_secrets(value[key], f"{pointer}/{escaped[key]}") for key in value}
        if isinstance(value, (list, tuple)):
            return [without_secrets(item, f"{pointer}/{index}") for index, item in enumerate(value)]
        return value

    if body is None or isinstance(body, str):
        return body, secrets
    return json.dumps(without_secrets(body, "")), secrets


node = Node()


class FakeHost:
    """Files, programs and a server in memory, for unit tests. It knows no needs and no policy.

    `server(method, path, body)` returns a Response, and `program(line, input)` an Output.
    The body has null in the place of each Secret.
    """

    def __init__(self, server=None, program=None):
        self.files = {}
        self.messages = []
        self._server = server
        self._program = program
        self._may_change = False

    def converge(self, type, declared):
        """Returns "create", "update", "replace" or "delete", or None if nothing had to change."""
        node.host = self
        declared = dict(declared)
        is_absent = declared.pop("ensure", "present") == "absent"

        found = type.get(declared)
        changed = [] if found is None else _changed_attributes(type, declared, found)
        if found is None:
            action = None if is_absent else "create"
        elif is_absent:
            action = "delete"
        elif any(_replaces(type, attribute, declared, found) for attribute in changed):
            action = "replace"
        else:
            action = "update" if changed else None

        self._may_change = True
        try:
            if action in ("delete", "replace"):
                type.delete(declared | _outputs(type, found))
            if action in ("create", "replace", "update"):
                type.set(declared, _identity(type, declared) | found if action == "update" else None)
        finally:
            self._may_change = False

        found = type.get(declared)
        if (found is None) != is_absent:
            raise Error(f"the object {'still exists' if is_absent else 'is missing'} after the change")
        for attribute in [] if is_absent else _changed_attributes(type, declared, found):
            raise Error(f"`{attribute.name}` still differs after the change")
        return action

    def read_file(self, path):
        return self.files.get(path)

    def write_file(self, path, text):
        self._require_change()
        self.files.pop(path, None)
        if text is not None:
            self.files[path] = text

    def query(self, line, input):
        return self._program(line, input)

    def run(self, line, input):
        self._require_change()
        if exit_code := self._program(line, input).exit_code:
            raise Error(f"`{line[0]}` exited with {exit_code}")

    def fetch(self, method, path, headers, body, secrets):
        return self._server(method, path, body)

    def send(self, method, path, headers, body, secrets):
        self._require_change()
        status = self._server(method, path, body).status
        if not 200 <= status < 300:
            raise Error(f"`{method} {path}` has the status {status}")

    def log(self, message):
        self.messages.append(message)

    def _require_change(self):
        if not self._may_change:
            raise Denied("`get` must not change anything")


def _changed_attributes(type, declared, found):
    def differs(attribute):
        before, after = found.get(attribute.name), declared[attribute.name]
        if attribute.kind == "text_set" and before is not None:
            return {*before} != {*after}
        if before != after and "has_equality" in attribute.options:
            return not type.equal(attribute.name, before, after)
        return before != after

    def is_compared(attribute):
        return attribute.kind != "secret" and not attribute.options & {"identity", "configuration"}

    return [it for it in type.ATTRIBUTES if it.name in declared and is_compared(it) and differs(it)]


def _replaces(type, attribute, declared, found):
    name = attribute.name
    if "may_replace" in attribute.options:
        return type.must_replace(name, found.get(name), declared[name])
    return "replaces" in attribute.options


def _values_with(options, type, values):
    names = {attribute.name for attribute in type.ATTRIBUTES if attribute.options & options}
    return {name: value for name, value in values.items() if name in names}


def _identity(type, declared):
    return _values_with({"identity", "configuration"}, type, declared)


def _outputs(type, found):
    return _values_with({"output", "stable_id"}, type, found)
