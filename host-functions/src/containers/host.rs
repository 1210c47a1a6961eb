//! Host functions of `containers`. No trace repeats them.

use std::cell::Cell;
use std::time::Duration;

use container_settings::syntax::{self, Mount};
use container_settings::{CreateRequest, Engine, Inspection, InvalidSetting, Settings};
use host_access::objects::{PRIVILEGED, USE};
use host_access::{AccessRequest, Domain, Operation, SecretForm};
use host_access::{AssetUse, Permission};
use host_base::error::HostCallError;
use host_base::known_secrets::MASK;
use host_drivers::engines::api::{EngineApi, items, text};
use host_drivers::engines::{MigrationEnd, failed, stand_in};
use zeroize::Zeroizing;

use crate::processes::MAX_TEXT_BYTES;
use crate::secrets::text::GuestText;
use crate::shared::bindings::runtime::unstable::containers as wit;
use crate::shared::bindings::runtime::unstable::containers::Action;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, UndoAction};

/// A checked declaration of a guest.
struct Declaration {
    settings: Settings,
    values: Vec<GuestText>,
}

impl TryFrom<wit::Declaration> for Declaration {
    type Error = HostCallError;

    fn try_from(from: wit::Declaration) -> Result<Self, HostCallError> {
        if from.settings.len() > MAX_TEXT_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "settings have at most {MAX_TEXT_BYTES} bytes"
            )));
        }
        let is_complete = |settings: &Settings| {
            settings.environment.len() == from.values.len() && syntax::is_name(&settings.restart)
        };
        let settings = serde_json::from_str(&from.settings)
            .ok()
            .filter(is_complete)
            .ok_or_else(|| HostCallError::invalid("the settings are invalid"))?;
        settings.check().map_err(|InvalidSetting(attribute, rule)| {
            HostCallError::invalid(format!("`{attribute}` {rule}"))
        })?;
        Ok(Self {
            settings,
            values: from.values.into_iter().map(GuestText::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl Declaration {
    fn request(&self, function: &'static str, operation: Operation) -> AccessRequest {
        AccessRequest::new(function, operation, &self.settings.name)
            .needs_object(Domain::Container, USE, &self.settings.name)
            .needs_all(self.values.iter().flat_map(|value| value.permissions(&SecretForm::Plain)))
    }

    /// Returns each variable as `NAME=VALUE`.
    fn variables(&self, context: &HostContext) -> Result<Zeroizing<Vec<String>>, HostCallError> {
        let mut variables = Zeroizing::new(Vec::new());
        let mut size = 0;
        for (name, value) in self.settings.environment.iter().zip(&self.values) {
            let value = context.resolve_text(value)?;
            size += value.len();
            let value = str::from_utf8(&value)
                .ok()
                .filter(|value| size <= MAX_TEXT_BYTES && !value.contains('\0'));
            variables.push(format!(
                "{name}={}",
                value
                    .ok_or_else(|| HostCallError::invalid("a variable is too large, or no text"))?
            ));
        }
        Ok(variables)
    }

    /// Fails with the end of the container's log unless it becomes healthy.
    fn require_health(
        &self,
        context: &HostContext,
        api: &EngineApi<'_>,
        name: &str,
        timeout: Duration,
    ) -> Result<(), HostCallError> {
        let Some(problem) = api.await_health(
            name,
            timeout,
            self.settings.min_ready(),
            self.settings.deploy().as_ref(),
        )?
        else {
            return Ok(());
        };
        let log = self.end_of_log(context, api, name)?;
        Err(api.failure(&format!("the container {problem}; its log: {log}")))
    }

    fn has_secret(&self) -> bool {
        self.values.iter().flat_map(GuestText::slots).next().is_some()
    }

    /// Returns the end of the log of the container `name` for a message.
    fn end_of_log(
        &self,
        context: &HostContext,
        api: &EngineApi<'_>,
        name: &str,
    ) -> Result<String, HostCallError> {
        // The log may repeat a secret in any form.
        if self.has_secret() {
            self.reveal_log(context, api, name)?;
            return Ok("`runtime plan --reveal` shows it".to_owned());
        }

        let log = api.last_log_lines(name)?;
        context.node().known_secrets().note_output(log.as_bytes());
        let end = &log[log.floor_char_boundary(log.len().saturating_sub(400))..];
        Ok(if end.is_empty() { "(empty)" } else { end }.to_owned())
    }

    /// Shows the log of the container `name`, if the run has `--reveal`.
    fn reveal_log(
        &self,
        context: &HostContext,
        api: &EngineApi<'_>,
        name: &str,
    ) -> Result<(), HostCallError> {
        let mut log = api.last_log_lines(name)?;

        // The container may have got an earlier value of a secret.
        let variables = self.settings.environment.iter().zip(&self.values);
        let found = api.container(name)?.unwrap_or_default();
        for (variable, _) in variables.filter(|(_, value)| value.slots().next().is_some()) {
            let mut values = items(&found["Config"]["Env"])
                .filter_map(|line| text(line).strip_prefix(variable.as_str())?.strip_prefix('='));
            if let Some(value) = values.find(|value| !value.trim().is_empty()) {
                log = log.replace(value, MASK);
            }
        }

        let slots = self.values.iter().flat_map(GuestText::slots);
        context.reveal_text(&self.settings.name, log, slots);
        Ok(())
    }

    /// Fails with the end of its log unless the migration succeeds. Returns true if it has run.
    fn migrate(
        &self,
        context: &HostContext,
        api: &EngineApi<'_>,
        old: Option<&Inspection>,
    ) -> Result<bool, HostCallError> {
        let problem = match api.migrate(&self.settings, &self.variables(context)?, old)? {
            MigrationEnd::NotNeeded => return Ok(false),
            MigrationEnd::Succeeded => return Ok(true),
            MigrationEnd::Failed(code) => format!("the migration has exited with code {code}"),
            MigrationEnd::Interrupted(code) => format!(
                "the migration of an interrupted run has exited with code {code}; check your data, because the next apply runs it again"
            ),
        };
        let suffix = if old.is_some() { "; the old container is unchanged" } else { "" };
        let log = self.end_of_log(context, api, &failed(&self.settings.name))?;
        Err(api.failure(&format!("{problem}{suffix}; its log: {log}")))
    }
}

impl HostContext {
    fn authorize_creation(
        &mut self,
        mut request: AccessRequest,
        settings: &Settings,
    ) -> Result<(), HostCallError> {
        for (kind, name) in settings.used_objects() {
            request = request.needs_object(
                Domain::parse(kind.domain()).expect("each kind is a domain"),
                USE,
                &name,
            );
        }
        if settings.privileged_setting().is_some() {
            request = request.needs_object(Domain::Container, PRIVILEGED, &settings.name);
        }
        if let Some(archive) = &settings.archive {
            request =
                request.needs(Permission::Asset { name: archive.parse()?, usage: AssetUse::Read });
        }
        self.authorize(&request)?;
        let mounts: Vec<Mount> =
            settings.volumes.iter().filter_map(|text| Mount::parse(text)).collect();
        mounts.iter().try_for_each(|mount| self.check_mount(&request, &settings.name, mount))?;
        self.warn_of_nested_mount(&mounts);
        Ok(())
    }

    /// Returns true if the engine has a container of this name that no run has created.
    fn is_started_by_hand(&self, declared: &Settings) -> Result<bool, HostCallError> {
        let api = self.engine_api(declared.engine);
        let Some(found) = api.container(&declared.name)? else { return Ok(false) };
        Ok(api.inspection(&found, None)?.declared_options().is_none())
    }

    /// Authorises the start of the container that the engine has under the declared name. Somebody else may have created it.
    fn authorize_existing(
        &mut self,
        mut request: AccessRequest,
        declared: &Settings,
    ) -> Result<(), HostCallError> {
        if self.permissions().grant.objects.grants(Domain::Container, PRIVILEGED, &declared.name) {
            return Ok(());
        }
        let api = self.engine_api(declared.engine);
        let mut found =
            api.inspection(&api.container(&declared.name)?.ok_or(HostCallError::NotFound)?, None)?;
        if let Some(image) = &declared.image {
            found.declared_image = api.image_id(image)?;
        }

        // An engine has more ways to give a container the node than any list of ours.
        if found.declared_options().is_none() || found.has_unlisted_privilege() {
            request = request.needs_object(Domain::Container, PRIVILEGED, &declared.name);
        }
        self.authorize_creation(request, &found.settings(declared))
    }
}

impl wit::Host for HostContext {
    fn inspect(&mut self, declaration: wit::Declaration) -> Result<Option<String>, HostCallError> {
        let declaration = Declaration::try_from(declaration)?;
        self.authorize(&declaration.request("containers.inspect", Operation::Content))?;
        self.spoil_trace();
        if !declaration.values.is_empty() {
            self.secret_usage.count_comparison_of_variables()?;
        }
        let settings = &declaration.settings;
        let api = self.engine_api(declaration.settings.engine);
        let reported = api.container(&settings.name)?;
        self.note_inspection(settings, reported.is_some());

        let image =
            settings.image.as_deref().map(|image| api.image_id(image)).transpose()?.flatten();
        let failed_attempt = api
            .container(&failed(&settings.name))?
            .filter(|kept| kept["Image"].as_str() == image.as_deref())
            .map(|_| failed(&settings.name));
        if let Some(name) = &failed_attempt
            && self.phase() == host_access::Phase::Check
            && self.node().revealed().is_some()
        {
            declaration.reveal_log(self, &api, name)?;
        }

        let Some(reported) = reported else { return Ok(None) };
        let mut inspection = api.inspection(&reported, settings.namespace_owner())?;
        api.inspect_deploy(settings, &mut inspection)?;
        inspection.declared_image = image;
        for (name, variable) in settings.environment.iter().zip(declaration.variables(self)?.iter())
        {
            if items(&reported["Config"]["Env"]).any(|found| found == variable) {
                inspection.equal_variables.insert(name.clone());
            }
        }
        api.inspect_changes(settings, &mut inspection);
        if inspection.needs_replacement(settings) {
            inspection.failed_attempt = failed_attempt;
        }
        Ok(Some(serde_json::json!(inspection).to_string()))
    }

    fn change(
        &mut self,
        declaration: wit::Declaration,
        action: Action,
        start_timeout: u16,
    ) -> Result<(), HostCallError> {
        let declaration = Declaration::try_from(declaration)?;
        let settings = &declaration.settings;
        let name = declaration.settings.name.as_str();
        let request = declaration.request("containers.change", Operation::Change);
        // The engine resolves the paths of the mounts at each start.
        if matches!(action, Action::Replace | Action::Start | Action::Restart) {
            self.authorize_creation(request.clone(), settings)?;
        } else {
            self.authorize(&request)?;
        }
        // A replacement gets the anonymous volumes of the old container, and its failure starts the old container again.
        if matches!(action, Action::Start | Action::Restart | Action::SetRestartPolicy)
            || (action == Action::Replace && self.is_started_by_hand(settings)?)
        {
            self.authorize_existing(request, settings)?;
        }
        self.node().note_containers()?;
        let object = ObjectName::Container(settings.engine, name.to_owned());
        if action != Action::Recover {
            self.record_object(object.clone(), Extent::Whole)?;
        }
        if action == Action::Restart {
            self.record_action(UndoAction::Refresh { service: object, is_reload: false })?;
        }
        let changed_before = self.may_have_changed();
        self.mark_change();
        let api = self.engine_api(settings.engine);
        let serving = if action == Action::Replace { api.sole_process(name) } else { None };
        // A message cannot show a log that may have a secret, so the container stays. If it cannot, it is removed as usual.
        let keep_log = |container: &str| {
            if declaration.has_secret() {
                let _ = api.keep_as_failed(container, name);
            }
        };
        let require_ready = |container: &str| {
            let timeout = Duration::from_secs(start_timeout.into());
            let health = declaration.require_health(self, &api, container, timeout);
            if health.is_err() && container == stand_in(name) {
                keep_log(container);
            }
            health
        };
        let start = || api.start(name).and_then(|()| require_ready(name));
        let start_new =
            || api.start(name).and_then(|()| require_ready(name).inspect_err(|_| keep_log(name)));
        let may_have_migrated = Cell::new(false);
        let has_migrated = Cell::new(false);
        let deploy = if settings.running { settings.deploy() } else { None };
        let change = || match action {
            Action::Replace => {
                self.bring_image(&api, settings)?;
                let old = api
                    .container(name)?
                    .map(|reported| api.inspection(&reported, None))
                    .transpose()?;
                may_have_migrated.set(true);
                has_migrated.set(declaration.migrate(self, &api, old.as_ref())?);
                may_have_migrated.set(has_migrated.get());

                let request =
                    CreateRequest::new(settings, &declaration.variables(self)?, old.as_ref());
                api.behind_stand_in(name, &request, deploy.as_ref(), &require_ready, || {
                    api.replace(name, &request, &|| {
                        if settings.running { start_new() } else { Ok(()) }
                    })
                })?;
                api.remove_attempts(name)
            }
            Action::Start => start().and_then(|()| api.dismiss_stand_in(name)),
            Action::Restart => {
                let old =
                    api.inspection(&api.container(name)?.ok_or(HostCallError::NotFound)?, None)?;
                let request =
                    CreateRequest::new(settings, &declaration.variables(self)?, Some(&old));
                api.behind_stand_in(name, &request, deploy.as_ref(), &require_ready, || {
                    api.restart(name).and_then(|()| require_ready(name))
                })
            }
            Action::Stop => api.dismiss_stand_in(name).and_then(|()| api.stop(name)),
            Action::SetRestartPolicy => api.set_restart_policy(name, &settings.restart),
            Action::Remove => api.remove_with_helpers(name),
            Action::Recover => api.recover(name).and_then(|()| api.recover_after_upgrade(name)),
        };
        let changed = change();

        // A deploy whose stand-in has failed has never touched the old container.
        let is_untouched = || serving.is_some() && serving == api.sole_process(name);
        if changed.is_err() && !may_have_migrated.get() && is_untouched() {
            self.clear_change_mark(changed_before);
        }
        if has_migrated.get() {
            self.log.add(crate::log::Level::Info, "the migration has succeeded");
        }
        changed.and(self.node().note_containers())
    }

    fn check_login(
        &mut self,
        registry: String,
        username: String,
        password: wit::Text,
    ) -> Result<(), HostCallError> {
        if registry.len() > 255 || !registry.split(':').all(syntax::is_name) {
            return Err(HostCallError::invalid("a registry is a host name, and may have a port"));
        }
        let password = GuestText::try_from(password)?;
        let request = AccessRequest::new("containers.check-login", Operation::Change, &registry);
        self.authorize(
            &request
                .needs_object(Domain::Registry, USE, &registry)
                .needs_all(password.permissions(&SecretForm::Plain)),
        )?;
        let password = self.resolve_text(&password)?;
        let check = |engine| {
            self.engine_api(engine).check_login(
                &registry,
                &username,
                &String::from_utf8_lossy(&password),
            )
        };
        match check(Engine::Docker) {
            Err(HostCallError::WrongKind(no_docker)) => match check(Engine::Podman) {
                Err(HostCallError::WrongKind(_)) => Err(HostCallError::WrongKind(no_docker)),
                result => result,
            },
            result => result,
        }
    }
}

impl HostContext {
    pub(crate) fn engine_api(&self, engine: Engine) -> EngineApi<'_> {
        self.node().engine_api(engine, self.deadline())
    }
}
