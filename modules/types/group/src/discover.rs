//! Lists the groups that somebody has added. The type `user` lists their members.

use discovery::survey::{Group, PERSONAL_IDS, Query};
use discovery::{Category, Finding, Listing, Resource, ask, json};

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, name: Option<String>) {
    for Group { name, id: gid } in ask(found, Query::Groups(name)) {
        // On another machine, a package may have taken the id of a system group.
        let attributes = if gid < *PERSONAL_IDS.start() {
            json!({ "name": name, "system": true })
        } else {
            json!({ "name": name, "gid": gid })
        };
        let resource = Resource::new(&format!("group:{name}"), attributes);
        let finding = Finding::new(Category::Accounts, resource.id.clone(), format!("gid {gid}"));
        found.items.push(finding.of("group", &name).declared(resource));
    }
}
