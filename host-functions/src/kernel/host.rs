//! Host functions of `kernel`.

use host_access::NodePath;
use host_base::error::HostCallError;

use super::{ParameterName, firewall, mounts, requests};
use crate::shared::bindings::runtime::unstable::kernel;
use crate::shared::context::HostContext;
use crate::shared::trace::Call;
use crate::undo::{Extent, ObjectName};

impl kernel::Host for HostContext {
    fn read_parameter(&mut self, name: String) -> Result<Option<String>, HostCallError> {
        let parameter = ParameterName::parse(&name)?;
        self.authorize(&requests::read(&parameter))?;
        self.require_running_kernel()?;
        let found = super::read(&parameter)?;
        self.trace_answer(&found, || Call::KernelParameter { name });
        Ok(found)
    }

    fn set_parameter(&mut self, name: String, value: String) -> Result<(), HostCallError> {
        let name = ParameterName::parse(&name)?;
        self.authorize(&requests::set(&name))?;
        self.require_running_kernel()?;
        for changed in super::undo::coupled_parameters(name.as_str())
            .into_iter()
            .chain([name.as_str().to_owned()])
        {
            self.record_object(ObjectName::Parameter(changed), Extent::Whole)?;
        }
        self.mark_change();
        super::set(&name, &value)
    }

    fn read_mount(
        &mut self,
        path: Vec<u8>,
        source: String,
    ) -> Result<Option<kernel::Mount>, HostCallError> {
        let path = NodePath::parse(path)?;
        let request = requests::read_mount("kernel.read-mount", &path);
        self.authorize(&request)?;
        self.check_mount_paths(&request, &path, &source)?;
        self.require_running_kernel()?;
        let found = mounts::find(&path, &source);
        if matches!(found, Some((_, false))) && mounts::is_missing_device(&source) {
            return Err(HostCallError::NotFound);
        }
        Ok(found.map(|(mount, is_from_source)| kernel::Mount {
            filesystem: mount.kind,
            options: mount.options,
            is_from_source,
        }))
    }

    fn is_same_mount_point(
        &mut self,
        path: Vec<u8>,
        other: Vec<u8>,
    ) -> Result<bool, HostCallError> {
        let path = NodePath::parse(path)?;
        self.authorize(&requests::read_mount("kernel.is-same-mount-point", &path))?;
        let other = NodePath::parse(other)?;
        Ok(self
            .real_mount_point(&path)
            .is_some_and(|real| self.real_mount_point(&other) == Some(real)))
    }

    fn read_firewall(&mut self, table: String) -> Result<Option<String>, HostCallError> {
        let iptables = firewall::IPTABLES.iter().find(|(name, _)| *name == table);
        if iptables.is_none() && table != firewall::ALL_TABLES {
            firewall::check_name(&table)?;
        }
        self.authorize(&requests::read_firewall(&table))?;
        self.require_running_kernel()?;
        match iptables {
            Some((_, program)) => self.list_rules(program, &["--wait", "-S"]).map(Some),
            None if table == firewall::ALL_TABLES => self
                .list_rules(firewall::NFT, &["--stateless", "--terse", "list", "ruleset"])
                .map(Some),
            None => self.firewall_table(&table),
        }
    }

    fn try_firewall(&mut self, table: String, rules: String) -> Result<String, HostCallError> {
        firewall::check_name(&table)?;
        self.authorize(&requests::try_firewall(&table))?;
        // Also for another root, whose rules are loaded at its boot.
        firewall::check_rules(&rules)?;
        self.require_running_kernel()?;
        self.dry_run_firewall_table(&table, &rules)
    }

    fn set_firewall(&mut self, table: String, rules: Option<String>) -> Result<(), HostCallError> {
        firewall::check_name(&table)?;
        self.authorize(&requests::set_firewall(&table))?;
        self.require_running_kernel()?;
        self.record_object(ObjectName::Firewall(table.clone()), Extent::Whole)?;
        self.mark_change();
        self.replace_firewall_table(&table, rules.as_deref())
    }

    fn listeners(&mut self, table: String) -> Result<Vec<kernel::Listener>, HostCallError> {
        self.authorize_overview("kernel.listeners", &table)?;
        if self.permissions().grant.builtin && self.node().root().is_system() {
            super::listeners::list(self)
        } else {
            Ok(Vec::new())
        }
    }

    fn read_exposure(&mut self, table: String) -> Result<kernel::Exposure, HostCallError> {
        self.authorize_overview("kernel.read-exposure", &table)?;
        if self.permissions().grant.builtin && self.node().root().is_system() {
            super::listeners::exposure(self)
        } else {
            Ok(kernel::Exposure { is_filtered: false, ports: Vec::new() })
        }
    }

    fn firewall_declarations(&mut self, table: String) -> Result<Vec<String>, HostCallError> {
        self.authorize_overview("kernel.firewall-declarations", &table)?;
        Ok(if self.permissions().grant.builtin {
            self.node().firewall_declarations()
        } else {
            Vec::new()
        })
    }

    fn local_time(&mut self) -> Result<String, HostCallError> {
        self.authorize(&requests::local_time())?;
        Ok(jiff::ZonedDateTime::now().strftime("%Y-%m-%dT%H:%M:%S").to_string())
    }
}

impl HostContext {
    /// A built-in type needs no grant for these answers, which do not come from the table.
    fn authorize_overview(
        &mut self,
        function: &'static str,
        table: &str,
    ) -> Result<(), HostCallError> {
        firewall::check_name(table)?;
        let mut request = host_access::AccessRequest { function, ..requests::read_firewall(table) };
        if self.permissions().grant.builtin {
            request.permissions.clear();
        }
        self.authorize(&request)
    }

    fn require_running_kernel(&self) -> Result<(), HostCallError> {
        let unsupported = || {
            HostCallError::Unsupported(
                "the kernel belongs to the running system, not to another root or an image"
                    .to_owned(),
            )
        };
        if self.node().is_image() { Err(unsupported()) } else { Ok(()) }
    }
}
