//! The host function of `survey`.

use container_settings::Engine;
use host_access::{AccessRequest, DenialRule, Operation, PathPattern, Phase};
use host_base::error::HostCallError;
use host_base::tree::protected::ObjectImpact;
use host_drivers::survey::{Survey, SurveyCache};

use crate::shared::bindings::runtime::unstable::survey as wit;
use crate::shared::context::HostContext;

impl wit::Host for HostContext {
    fn read(&mut self, query: String) -> Result<String, HostCallError> {
        let request = AccessRequest::new("survey.read", Operation::Content, "the node");
        // No resource runs in this phase.
        if self.phase() != Phase::Display || !self.permissions().grant.builtin {
            let what = "the list of all objects".to_owned();
            return Err(self.deny(&request, DenialRule::Protected { what }));
        }
        self.authorize(&request)?;
        let query = serde_json::from_str(&query).map_err(|_| HostCallError::invalid("no query"))?;
        let node = self.node();
        let grant = &self.permissions().grant;
        let check_path = |path: &str, is_directory: bool| {
            let path = path.as_bytes();
            let leads_there = |own: &PathPattern| {
                own.matches(path) || (is_directory && own.touches_beneath(path))
            };
            if self.is_denied(path) || !grant.files.read.iter().any(leads_there) {
                return Err(HostCallError::Other("the policy does not let it be read".into()));
            }
            Ok(())
        };
        let places = node.key_places();
        let protected = self.protected();
        let survey = Survey {
            tools: crate::packages::host::tools(node, self.deadline()),
            accounts: node.accounts(),
            manager: node.package_manager().ok(),
            engines: [Engine::Docker, Engine::Podman].map(|engine| self.engine_api(engine)),
            cache: node.state(SurveyCache::default),
            grant: &grant.objects,
            check_path: &check_path,
            is_own_file: &|path| {
                protected.find_path(path.as_bytes(), ObjectImpact::InPlace).is_some()
            },
            key_files: &|name, id, home| places.of(name, id, home),
        };
        Ok(survey.answer(&query).to_string())
    }
}
