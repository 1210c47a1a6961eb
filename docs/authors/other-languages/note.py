"""The resource type `note` in Python: a file with a text. It has only the seven required exports.

    componentize-py -d wit -w resource-type componentize note --stub-wasi -o note.wasm
"""

import json

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports import definition, lifecycle
from wit_world.imports import descriptors, files, parameters, results
from wit_world.imports import runtime_module_types as types

Flags = descriptors.AttributeFlags
MAX_BYTES = 4096


def attribute(name, flags, doc):
    return descriptors.Attribute(name, [], '"string"', flags, None, None, None, None, doc, [])


def read_attribute(name):
    try:
        return json.loads(parameters.read(name))
    except Err:
        raise Err(descriptors.DefinitionError_Parameter())


def check_text(text):
    if not isinstance(text, str) or len(text.encode()) > MAX_BYTES:
        diagnostic = results.Diagnostic("text", "`text` must be at most 4,096 bytes", None)
        raise Err(descriptors.DefinitionError_Invalid([diagnostic]))
    return text


def footprint(path):
    effect = types.Effect("path", path.encode(), ["read", "write"], None)
    return types.Footprint([], [effect], [path.encode()])


class Definition(exports.Definition):
    def describe(self):
        return definition.Description(
            type_name="note",
            schema_version=1,
            summary="A file with a text.",
            attributes=[
                attribute("path", Flags.REQUIRED | Flags.IDENTITY, "Absolute path of the file."),
                attribute("text", Flags.REQUIRED, "Content of the file."),
            ],
            blocks=[],
            outputs=[],
            ensure=None,
            capabilities=[
                descriptors.Capability("files", action, "/srv/**", None, f"to {action} it", [])
                for action in ["read", "write"]
            ],
            selectors=definition.RecordSelectors([], [], [], [], [], None),
            has_providers=False,
            holds_data=False,
            more=[],
        )

    def identity(self, id):
        return footprint(read_attribute("path"))

    def compile(self, id):
        desired = {"path": read_attribute("path"), "text": check_text(read_attribute("text"))}
        return definition.Compiled(json.dumps(desired), [], [])

    def validate(self, desired):
        desired = json.loads(desired)
        check_text(desired["text"])
        return definition.Semantics(
            capabilities=["files.read", "files.write"],
            assets=[],
            sensitive=False,
            footprint=footprint(desired["path"]),
            accepts_refresh=False,
            only_refreshed=False,
            timeout_ms=30_000,
            prerequisites=[],
            queries=[],
            runs=[],
            needs=definition.Facilities(0),
            access=None,
            command_effect=None,
            may_end_login=False,
            more=[],
        )


def on_file(desired, effect_class, use):
    """Calls `use` with a handle on the file, and true if it exists. Converts errors of the host."""
    try:
        with files.Object.open(desired["path"].encode()) as file:
            return use(file, file.observe(files.Detail(0)) is not None)
    except Err as error:
        diagnostic = results.Diagnostic("path", f"cannot use the file: {error.value}", None)
        raise Err(results.LifecycleError_Failed(results.Failure(effect_class, diagnostic)))


def read(desired):
    content = lambda file, exists: file.read(0, MAX_BYTES + 1) if exists else None
    return on_file(desired, results.EffectClass.BEFORE_CHANGE, content)


def changes(desired, content):
    if content == desired["text"].encode():
        return []
    return [lifecycle.Change("text", None, json.dumps(desired["text"]), "it differs", None)]


class Work(lifecycle.Work):
    def __init__(self, desired):
        self.desired = desired

    def apply(self, context):
        content = files.Content_Inline(self.desired["text"].encode())
        write = lambda file, _: file.stage(content, files.Attributes(None, None, None)).commit()
        on_file(self.desired, results.EffectClass.UNKNOWN_OUTCOME, write)
        return results.Outcome(None, False, False, False, None, [])

    def verify(self, context):
        if left := changes(self.desired, read(self.desired)):
            return lifecycle.Verification_NotConverged(left)
        return lifecycle.Verification_Converged(None)


class Lifecycle(exports.Lifecycle):
    def check(self, desired, context):
        desired = json.loads(desired)
        content = read(desired)
        if not (needed := changes(desired, content)):
            return lifecycle.CheckResult_InSync(lifecycle.Reading(None, None, False, None))
        action = lifecycle.Action.CREATE if content is None else lifecycle.Action.UPDATE
        return lifecycle.CheckResult_NeedsApply(
            lifecycle.Needed(
                action,
                needed,
                Work(desired),
                observed=None,
                requests=[],
                irreversible=None,
                needs_reboot=False,
                incomplete_preview=None,
                prerequisite=None,
                handles_refresh=False,
                planned=[],
                validation=None,
                stable_id=None,
                more=[],
            )
        )
