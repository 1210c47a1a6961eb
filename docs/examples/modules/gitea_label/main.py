"""The resource type `gitea_label`."""

from itertools import count

from runtime_sdk import Attribute, Need, node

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
    for page in count(1):
        found = node.fetch("GET", f"{labels(declared)}?page={page}").json()
        if not found:
            return None
        for label in found:
            if label["name"] == declared["name"]:
                return label


def set(declared, found):
    if found is None:
        node.send("POST", labels(declared), declared)
    else:
        node.send("PATCH", f"{labels(found)}/{found['id']}", declared)


def delete(found):
    node.send("DELETE", f"{labels(found)}/{found['id']}")


def equal(attribute, left, right):
    return (left or "").lower().lstrip("#") == (right or "").lower().lstrip("#")
