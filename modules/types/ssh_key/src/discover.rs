//! Lists the keys in each file that sshd may read for a local account.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use discovery::survey::{KeyFile, Query};
use discovery::{Category, Claim, Finding, Listing, Proof, Resource, Secret, Value, ask, json};
use sha2::{Digest as _, Sha256};

use crate::keys::{Key, options};

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, user: Option<String>) {
    let mut paths = std::collections::BTreeSet::new();
    for file in ask::<KeyFile>(found, Query::KeyFiles(user)) {
        let is_shared =
            !paths.insert(file.file.path.clone()) || (file.user_id == 0 && file.user != "root");
        for line in &file.lines {
            let finding = finding(&file, &Key(line.replace('\t', " ")));
            found.items.push(if is_shared {
                finding.not_exported("another account has the same file or uid")
            } else {
                finding
            });
        }
    }
}

fn finding(KeyFile { user, home, file, .. }: &KeyFile, key: &Key) -> Finding {
    let is_usual = file.path == format!("{}/.ssh/authorized_keys", home.trim_end_matches('/'));
    let path = (!is_usual).then_some(&file.path);
    let owner = format!("ssh_key:{user}{}", path.map_or("", String::as_str));
    let claim = Claim {
        domain: "path".into(),
        key: file.path.clone(),
        part: key.part_name(),
        proof: Some(Proof::Content),
    };
    let category = Category::SshKeys;
    let version = format!("{:?}", file.changed);
    // sshd accepts more spellings than a manifest does.
    if key.check().is_err() || key.0.contains(char::REPLACEMENT_CHARACTER) {
        let finding = Finding::new(category, format!("{owner}/other"), "a key in an unusual form");
        return Finding { version, ..finding }.not_exported("a manifest does not accept this line");
    }
    let digest = Sha256::digest(STANDARD.decode(key.data()).unwrap_or_default());
    let id = format!("{owner}/SHA256:{}", STANDARD_NO_PAD.encode(digest));
    let comment = key.0.rsplit(key.data()).next().unwrap_or_default().trim();
    let finding = Finding { claim, version, ..Finding::new(category, id, comment) };
    let mut resource = Resource::new(&owner, json!({ "user": user, "path": path, "keys": [key] }));
    // The type creates only the usual directory.
    resource.needs.extend(path.and_then(|path| Some(format!("file:{}", path.rsplit_once('/')?.0))));
    if options(&key.0).iter().any(|option| option == "command" || option == "environment") {
        resource.id = format!("{}/{user}_command", finding.id);
        let secret = Secret { name: "keys".into(), value: Some(json!([key])) };
        return finding.declared(resource.with("keys", Value::Withheld(secret)));
    }
    Finding { version: key.0.clone(), ..finding }.declared(resource)
}
