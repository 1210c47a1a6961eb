//! Descriptions of the functions that the evaluator implements.

use runtime_model::node_query::NodeQuery;
use runtime_model::secret::{GENERATED_SECRET_FUNCTION, SECRET_FUNCTION};

use super::digests::DigestFormat;
use super::function::{Function, SpecialFunction};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::special(
        "try",
        &["expression"],
        "Returns the first expression that evaluates without an error: `try(facts.cloud.region, \"none\")`.",
        SpecialFunction::Try,
    )
    .rest("expressions"),
    Function::special("can", &["expression"], "Returns true if the expression evaluates without an error.", SpecialFunction::Can),
    Function::special("sensitive", &["value"], "Marks the value as sensitive.", SpecialFunction::Sensitive),
    Function::special(
        "nonsensitive",
        &["value"],
        "Removes the sensitive mark from a value that is no longer secret.",
        SpecialFunction::Nonsensitive,
    ),
    Function::special(
        "issensitive",
        &["value"],
        "Returns true if the value, or a part of it, is sensitive.",
        SpecialFunction::IsSensitive,
    ),
    Function::special(
        SECRET_FUNCTION,
        &["name"],
        "Returns a secret of the node as a sensitive string. Only the node knows it. Its name must be known on the controller.",
        SpecialFunction::Secret(SECRET_FUNCTION),
    ),
    Function::special(
        GENERATED_SECRET_FUNCTION,
        &["name"],
        "Like `secret`, but the first apply creates the secret on the node, with 32 random hex digits. No run changes or deletes it.",
        SpecialFunction::Secret(GENERATED_SECRET_FUNCTION),
    ),
    Function::special(
        "isgenerated",
        &["value"],
        "Returns true if the value contains a `generated_secret`, which is lost with its node.",
        SpecialFunction::IsGenerated,
    ),
    Function::special(
        NodeQuery::PathExists.as_str(),
        &["path"],
        "Returns true if the path exists on the node at the start of the run. The path must be known on the controller.",
        SpecialFunction::Query(NodeQuery::PathExists),
    ),
    Function::special(
        NodeQuery::PackageVersion.as_str(),
        &["name"],
        "Returns the version of a package that is installed on the node at the start of the run, or null. The name must be known on the controller.",
        SpecialFunction::Query(NodeQuery::PackageVersion),
    ),
    Function::special(
        NodeQuery::UserExists.as_str(),
        &["name"],
        "Returns true if the user exists on the node at the start of the run. The name must be known on the controller.",
        SpecialFunction::Query(NodeQuery::UserExists),
    ),
    Function::special(
        "host_facts",
        &["name"],
        "Returns the [facts of another host](hosts.md#facts-of-other-hosts), with their age as `age_seconds`. The name must be known on the controller.",
        SpecialFunction::HostFacts,
    ),
    Function::special(
        "file",
        &["path"],
        "Returns the text of a file in the manifest's directory. The path must be known on the controller.",
        SpecialFunction::File,
    ),
    Function::special(
        "fileexists",
        &["path"],
        "Returns true if the file exists in the manifest's directory.",
        SpecialFunction::FileExists,
    ),
    Function::special(
        "fileset",
        &["directory", "pattern"],
        "Returns the paths of the files beneath a directory that match a pattern, relative to it and sorted. `*` and `?` match within a name, `**` matches any directories, and `{a,b}` either text.",
        SpecialFunction::FileSet,
    ),
    Function::special(
        "templatefile",
        &["path", "variables"],
        "Renders a file in the manifest's directory as a template. The template can read only the members of `variables`.",
        SpecialFunction::TemplateFile,
    ),
    Function::special(
        "templatestring",
        &["template", "variables"],
        "Like `templatefile`, for a template in a string. Write its `${` as `$${`, or read it with `file`.",
        SpecialFunction::TemplateString,
    ),
    Function::special(
        "jinjafile",
        &["path", "variables"],
        "Renders a file in the manifest's directory as a [Jinja template](jinja.md), as Ansible does. The variables must be known on the controller.",
        SpecialFunction::JinjaFile,
    ),
    Function::special(
        "filebase64",
        &["path"],
        "Returns the bytes of a file in the manifest's directory, as Base64.",
        SpecialFunction::FileForm(DigestFormat::Base64),
    ),
    Function::special(
        "filesha256",
        &["path"],
        "Returns the SHA-256 digest of a file, in hex.",
        SpecialFunction::FileForm(DigestFormat::Sha256),
    ),
    Function::special(
        "filesha512",
        &["path"],
        "Returns the SHA-512 digest of a file, in hex.",
        SpecialFunction::FileForm(DigestFormat::Sha512),
    ),
    Function::special(
        "filesha1",
        &["path"],
        "Returns the SHA-1 digest of a file, in hex.",
        SpecialFunction::FileForm(DigestFormat::Sha1),
    ),
    Function::special(
        "filemd5",
        &["path"],
        "Returns the MD5 digest of a file, in hex.",
        SpecialFunction::FileForm(DigestFormat::Md5),
    ),
    Function::special(
        "filebase64sha256",
        &["path"],
        "Returns the SHA-256 digest of a file, as Base64.",
        SpecialFunction::FileForm(DigestFormat::Base64Sha256),
    ),
    Function::special(
        "filebase64sha512",
        &["path"],
        "Returns the SHA-512 digest of a file, as Base64.",
        SpecialFunction::FileForm(DigestFormat::Base64Sha512),
    ),
];
