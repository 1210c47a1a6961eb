"""Connects `main.py` to the world of `simple.wit`. Only the build uses this file."""

import json
import os
import traceback
from contextlib import contextmanager

from componentize_py_types import Err
from wit.exports.runtime import simple_v1 as exports
from wit.exports.runtime.simple_v1 import resource_type as wit
from wit.exports.runtime.simple_v1 import rules
from wit.imports.runtime.simple_v1 import node

import main
import runtime_sdk as sdk

ERRORS = [
    (sdk.Denied, node.Error_Denied),
    (sdk.NotReady, node.Error_NotReady),
    (sdk.Error, node.Error_Failed),
]


def describe_exception(exception):
    """Returns its name and text, and the last line of the type's own files that it has passed."""
    own_directory = os.path.dirname(main.__file__)
    frames = [
        frame
        for frame in traceback.walk_tb(exception.__traceback__)
        if os.path.dirname(frame[0].f_code.co_filename) == own_directory
        and not os.path.basename(frame[0].f_code.co_filename).startswith("runtime_")
    ]
    places = [f" ({os.path.basename(frame.f_code.co_filename)}, line {line})" for frame, line in frames]
    return f"{type(exception).__name__}: {exception}{''.join(places[-1:])}"


@contextmanager
def reported():
    """Converts an exception to an error of the contract."""
    try:
        yield
    except sdk.Error as error:
        case = next(case for kind, case in ERRORS if isinstance(error, kind))
        raise Err(case(str(error))) from None
    except Exception as exception:
        raise Err(node.Error_Failed(describe_exception(exception))) from None


def call(function, *arguments):
    """Calls the node, and converts an error of the contract to an exception."""
    try:
        return function(*arguments)
    except Err as error:
        kind = next(kind for kind, case in ERRORS if isinstance(error.value, case))
        raise kind(error.value.value) from None


class Host:
    def read_file(self, path):
        return call(node.read_file, path)

    def write_file(self, path, text):
        call(node.write_file, path, require_texts([text])[0] if text is not None else None)

    def query(self, line, input):
        output = call(node.query, require_texts(line), input)
        return sdk.Output(output.exit_code, output.stdout, output.stderr)

    def run(self, line, input):
        call(node.run, require_texts(line), input)

    def fetch(self, method, path, headers, body, secrets):
        response = call(node.fetch, request_of(method, path, headers, body, secrets))
        return sdk.Response(response.status, response.body, f"`{method} {path.split('?')[0]}`")

    def send(self, method, path, headers, body, secrets):
        call(node.send, request_of(method, path, headers, body, secrets))

    def log(self, message):
        node.log(message)


def request_of(method, path, headers, body, secrets):
    return node.Request(method, path, headers, body, [node.Secret(*place) for place in secrets])


def values_of(text):
    """Parses values from the host, and puts a Secret in the place of each placeholder."""
    secrets = {attribute.name for attribute in main.ATTRIBUTES if attribute.kind == "secret"}
    values = json.loads(text)
    return {name: sdk.Secret(name) if name in secrets else value for name, value in values.items()}


def null_for_secret(value):
    """The host takes no secret from the result of `get`."""
    if not isinstance(value, sdk.Secret):
        raise TypeError(f"the result of `get` has a {type(value).__name__}, which is no JSON")


def require_texts(values):
    """The bindings would trap at another type, without a line."""
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise TypeError("the node takes only texts, and a program a list of them")
    return values


def attribute_of(attribute):
    options = wit.Options(0)
    for option in attribute.options:
        options |= wit.Options[option.upper()]
    return wit.Attribute(attribute.name, wit.Kind[attribute.kind.upper()], options, attribute.doc)


def need_of(need):
    case = getattr(wit, f"Need_{need.kind.capitalize()}")
    if need.kind == "file":
        return case(wit.File(*need.arguments))
    if need.kind in ("query", "run"):
        return case(wit.Program(*need.arguments))
    return case(*need.arguments)


sdk.node.host = Host()

# The build runs this, so it reports a mistake in the description.
DESCRIPTION = wit.Description(
    main.NAME,
    main.SUMMARY,
    getattr(main, "VERSION", 1),
    [attribute_of(attribute) for attribute in main.ATTRIBUTES],
    [need_of(need) for need in main.NEEDS],
    getattr(main, "HOLDS_DATA", False),
)


@wit.guest
class ResourceType(exports.ResourceType):
    def describe(self):
        return DESCRIPTION

    def get(self, declared):
        with reported():
            found = main.get(values_of(declared))
            return None if found is None else json.dumps(found, default=null_for_secret)

    def set(self, declared, found):
        with reported():
            main.set(values_of(declared), found and values_of(found))

    def delete(self, object):
        with reported():
            main.delete(values_of(object))


def rule(name, *arguments):
    """Calls a function that has no error in the contract. The host shows standard error after a trap."""
    try:
        return getattr(main, name)(*arguments)
    except Exception as exception:
        os.write(2, describe_exception(exception).encode())
        os.abort()


@rules.guest
class Rules(exports.Rules):
    def equal(self, attribute, left, right):
        return bool(rule("equal", attribute, json.loads(left), json.loads(right)))

    def must_replace(self, attribute, before, after):
        return bool(rule("must_replace", attribute, json.loads(before), json.loads(after)))

    def migrate(self, from_version, recorded):
        migrated = rule("migrate", from_version, json.loads(recorded))
        return None if migrated is None else json.dumps(migrated)
