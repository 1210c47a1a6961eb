use runtime_sdk::simple::*;

/// A webhook of a repository in Gitea.
#[derive(Resource, Clone)]
#[resource(name = "gitea_hook")]
struct Hook {
    /// The repository, as `OWNER/NAME`.
    #[attribute(identity)]
    repository: String,
    /// Address that gets the events.
    #[attribute(identity)]
    url: String,
    /// Format of the events, such as `gitea` or `gogs`. Gitea cannot change it in place.
    kind: String,
    /// True if the hook sends events.
    active: bool,
    /// Number of the hook.
    #[attribute(output)]
    id: Option<String>,
    /// URL of Gitea, without a path.
    server: Origin,
    /// Access token with the scope `write:repository`.
    #[attribute(configuration)]
    token: Secret,
}

impl Hook {
    fn request(&self, method: &str, end: &str) -> Request {
        let path = format!("/api/v1/repos/{}/hooks{end}", self.repository);
        self.server.request(method, &path).bearer(&self.token)
    }
}

impl Simple for Hook {
    const NEEDS: &[Need] = &[
        Need::http_read("GET /api/v1/repos/*/*/hooks"),
        Need::http_change("POST /api/v1/repos/*/*/hooks"),
        Need::http_change("* /api/v1/repos/*/*/hooks/*"),
        Need::TOKEN,
    ];

    fn rules() -> Rules {
        Rules::new().stable_id("id").replace("kind")
    }

    fn get(&self) -> Result<Option<Self>> {
        for page in 1.. {
            let hooks = self.request("GET", &format!("?page={page}")).read_json::<Vec<Value>>()?;
            let Some(hooks) = hooks.filter(|hooks| !hooks.is_empty()) else { break };
            if let Some(hook) = hooks.iter().find(|hook| hook["config"]["url"] == *self.url) {
                let kind = hook["type"].as_str().unwrap_or_default().to_owned();
                let id = Some(hook["id"].to_string());
                return Ok(Some(Self { kind, active: hook["active"] == true, id, ..self.clone() }));
            }
        }
        Ok(None)
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let config = json!({ "url": self.url, "content_type": "json" });
        let hook = json!({ "type": self.kind, "active": self.active, "config": config });
        let id = found.and_then(|found| found.id.as_ref());
        let (method, end) = id.map_or(("POST", String::new()), |id| ("PATCH", format!("/{id}")));
        self.request(method, &end).json(&hook)?.change()
    }

    fn delete(&self) -> Result<()> {
        self.request("DELETE", &format!("/{}", self.id.as_deref().unwrap_or_default())).change()
    }
}
