//! The work on systemd's units before a deletion takes their files away.

use host_access::Domain;

use super::{Retirement, unit_at};

/// Returns true if the objects of this domain are services: they read files, and may answer on a socket.
pub fn is_service(domain: &str) -> bool {
    domain == Domain::Unit.as_str()
}

impl Retirement {
    /// Returns the units that systemd loses with the file at `path`: none if it has another file
    /// for them.
    pub fn units_of(&self, path: &[u8]) -> Vec<String> {
        self.0.units_lost_with_file(path)
    }

    /// Stops and disables `units`. `removed_paths` are all paths that the run deletes.
    ///
    /// # Errors
    /// Returns the reason for the report if a unit runs on.
    pub fn stop_units<'p>(
        &mut self,
        units: &[String],
        removed_paths: impl Iterator<Item = &'p Vec<u8>>,
    ) -> Result<(), String> {
        // A socket or timer that goes too would start its service again.
        let starters = removed_paths
            .filter_map(|path| unit_at(path))
            .filter(|starter| units.iter().any(|unit| starts(starter, unit)));

        for unit in starters.chain(units.iter().map(String::as_str)) {
            let stopped = self.0.stop_and_disable(unit);
            stopped.map_err(|error| format!("`{unit}` cannot be stopped: {error}"))?;
        }
        Ok(())
    }
}

fn starts(starter: &str, service: &str) -> bool {
    let Some((stem, kind)) = starter.rsplit_once('.') else { return false };
    kind != "service" && !stem.ends_with('@') && service.strip_suffix(".service") == Some(stem)
}
