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
        let mut found = Vec::new();
        for page in 1.. {
            let hooks = self.request("GET", &format!("?page={page}")).read_json::<Vec<Value>>()?;
            let Some(hooks) = hooks.filter(|hooks| !hooks.is_empty()) else { break };
            found.extend(hooks.into_iter().filter(|hook| hook["config"]["url"] == *self.url));
        }
        require(found.len() < 2, "url", "belongs to several hooks; delete all but one")?;
        let Some(hook) = found.pop() else { return Ok(None) };
        let kind = hook["type"].as_str().unwrap_or_default().to_owned();
        let id = Some(hook["id"].to_string());
        Ok(Some(Self { kind, active: hook["active"] == true, id, ..self.clone() }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let config = json!({ "url": self.url, "content_type": "json" });
        let hook = json!({ "type": self.kind, "active": self.active, "config": config });
        let end = found.and_then(|old| Some(format!("/{}", old.id.as_ref()?))).unwrap_or_default();
        self.request(if found.is_some() { "PATCH" } else { "POST" }, &end).json(&hook)?.change()
    }

    fn delete(&self) -> Result<()> {
        self.request("DELETE", &format!("/{}", self.id.as_deref().unwrap_or_default())).change()
    }
}
