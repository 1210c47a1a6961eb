"""The resource type `gitea_label`."""

from itertools import count

from runtime_sdk import Attribute, Error, Need, node

NAME = "gitea_label"
SUMMARY = "A label of a repository in Gitea."

ATTRIBUTES = [
    Attribute("repository", "text", "The repository, as `OWNER/NAME`.", identity=True),
    Attribute("name", "text", "Name of the label.", identity=True),
    Attribute("color", "text", "Six hex digits.", required=True, has_equality=True),
    Attribute("description", "text", "Its meaning."),
    Attribute("id", "text", "Number of the label.", stable_id=True),
]

NEEDS = [
    Need.fetch("GET /api/v1/repos/*/*/labels"),
    Need.send("POST /api/v1/repos/*/*/labels"),
    Need.send("* /api/v1/repos/*/*/labels/*"),
    Need.token("Bearer *"),
]


def labels(values):
    return f"/api/v1/repos/{values['repository']}/labels"


def get(declared):
    found = []
    for page in count(1):
        listed = node.fetch("GET", f"{labels(declared)}?page={page}").json()
        if not listed:
            break
        found += [label for label in listed if label["name"] == declared["name"]]
    if len(found) > 1:
        raise Error("several labels have this name; delete all but one")
    return found[0] if found else None


def set(declared, found):
    if found is None:
        node.send("POST", labels(declared), declared)
    else:
        node.send("PATCH", f"{labels(found)}/{found['id']}", declared)


def delete(found):
    node.send("DELETE", f"{labels(found)}/{found['id']}")


def equal(attribute, left, right):
    return (left or "").lower().lstrip("#") == (right or "").lower().lstrip("#")
