//! Installed packages of a node, for commands that list them.

use std::time::Instant;

use host_base::error::HostCallError;
use host_drivers::packages::tools::Tools as _;
use host_drivers::packages::{Package, PackageManager, PackageState};

use super::host::tools;
use crate::shared::node::Node;

impl Node {
    /// Returns the completely installed packages of the node's package manager, sorted by name. Of
    /// several architectures, returns each.
    ///
    /// # Errors
    /// If the node has no supported package manager, or it cannot be read.
    pub fn installed_packages(&self, deadline: Instant) -> Result<Vec<Package>, HostCallError> {
        let manager = self.package_manager()?;
        let tools = tools(self, deadline);
        Ok(manager
            .driver()
            .read(&tools)?
            .into_packages()
            .filter(|package| package.state == PackageState::Installed)
            .collect())
    }

    /// Returns the absolute paths that an installed package has brought.
    ///
    /// # Errors
    /// If the package is not installed, or the package manager fails.
    pub fn files_of_package(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<Vec<String>, HostCallError> {
        let query = self.package_manager()?.driver().files_query().and([name]);
        let output = tools(self, deadline).run(&query)?;
        output.require_success(query.name())?;
        // apk omits the first slash.
        Ok(output.text().lines().map(|path| format!("/{}", path.trim_start_matches('/'))).collect())
    }

    pub(crate) fn package_manager(&self) -> Result<PackageManager, HostCallError> {
        let managers = self.facts().get(["package_managers"]);
        let is_there = |manager: &PackageManager| {
            managers
                .iter()
                .flat_map(|list| list.as_array())
                .flatten()
                .any(|name| name == manager.name())
        };
        let unsupported =
            || HostCallError::Unsupported("the node has no supported package manager".to_owned());
        PackageManager::ALL.into_iter().find(is_there).ok_or_else(unsupported)
    }
}
