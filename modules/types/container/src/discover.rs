//! Lists the containers of root's Docker and podman, also those that are stopped.

use container_settings::{Engine, Inspection, Settings};
use discovery::survey::Query;
use discovery::{Category, Finding, Listing, Resource, Value, ask, json};

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, name: Option<String>) {
    for (engine, name, inspection) in ask(found, Query::Containers(name)) {
        found.items.push(finding(engine, name, &inspection));
    }
}

fn finding(engine: Engine, name: String, inspection: &Inspection) -> Finding {
    let id = format!("container:{name}");
    let key = json!([name, engine]).to_string();
    let settings = inspection.settings(&Settings { name, engine, ..Settings::default() });
    let summary =
        settings.image.iter().chain(&settings.ports).cloned().collect::<Vec<_>>().join(", ");
    let finding = Finding {
        version: inspection.id(),
        ..Finding::new(Category::Containers, id.clone(), summary)
    };
    if let Some(project) = settings.labels.get("com.docker.compose.project") {
        return finding
            .of("compose/name", project)
            .not_exported("declare its project with the type `compose`");
    }
    if let Some(unit) = settings.labels.get("PODMAN_SYSTEMD_UNIT") {
        return Finding { version: String::new(), ..finding }.of("unit", unit);
    }
    let mut attributes = json!(settings);
    attributes["engine"] = json!((engine != Engine::Docker).then_some(engine));
    attributes["running"] = json!((!settings.running).then_some(false));
    let mut resource = Resource::new(&id, attributes);
    if let Some(environment) = resource.attributes.get_mut("environment") {
        *environment = Value::Secrets(settings.environment.iter().cloned().collect());
    }
    let data =
        inspection.mounts().filter_map(|mount| Some(format!("the data in `{}`", mount.source?)));
    let options = inspection
        .uncompared_options(&settings)
        .into_iter()
        .map(|flag| format!("the option `{flag}`"));
    let lacking = data.chain(options).collect::<Vec<_>>().join(", ");
    Finding { note: (!lacking.is_empty()).then_some(lacking), ..finding }
        .of("container/name", &key)
        .declared(resource)
}
