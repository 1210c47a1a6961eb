//! Resource type `filesystem`: ext4 or XFS on a blank device.

use std::time::Duration;

use runtime_sdk::node::unchanged;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::simple::require;
use runtime_sdk::unstable::disks::{self, Signature};
use runtime_sdk::{
    Action, AttributeType, Capability, Change, CheckResult, Claim, Compiled, Context, Definition,
    DefinitionResult, Diagnostic, Effect, Facilities, Footprint, HostCall as _, HostError,
    InterruptedOperation, Needed, NodeResult, Outcome, Parameters, Progress, Reading, ResourceType,
    Semantics, Verification,
};
use serde::{Deserialize, Serialize};

/// `mkfs` first discards the whole device, which is slow on some volumes.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub struct Filesystem;

runtime_sdk::export_resource_type!(Filesystem);

/// There is no `ensure`, so no removal or replacement can ask for a deletion.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Path of the disk, partition or logical volume. Prefer a name in `/dev/disk/by-id`, which is the same after each boot.
    #[attribute(identity, exported)]
    device: AbsolutePath,
    /// `ext4` or `xfs`.
    #[attribute(exported)]
    fstype: FilesystemKind,
    /// Name for `LABEL=…` in a `mount`. At most 16 characters for ext4, and 12 for XFS.
    #[attribute(identity, exported)]
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
}

#[derive(AttributeType, Debug, Clone, Copy, PartialEq)]
enum FilesystemKind {
    Ext4,
    Xfs,
}

impl Desired {
    fn kind(&self) -> &'static str {
        match self.fstype {
            FilesystemKind::Ext4 => "ext4",
            FilesystemKind::Xfs => "xfs",
        }
    }

    /// Returns false for a blank device, and fails for a device with anything else than this file system.
    fn is_among(&self, found: &[Signature]) -> Result<bool, Diagnostic> {
        let device = &self.device.0;
        match (found, &self.label) {
            ([], _) => Ok(false),
            ([one], Some(label)) if one.kind == self.kind() && one.label != self.label => {
                let has = one
                    .label
                    .as_ref()
                    .map_or("no label".to_owned(), |other| format!("the label `{other}`"));
                let program =
                    if self.fstype == FilesystemKind::Ext4 { "tune2fs" } else { "xfs_admin" };
                Err(Diagnostic::at("label", format!("the file system on `{device}` has {has}, so this may be the wrong disk"))
                    .hint(format!("check it with `lsblk -f`; if it is the right disk, run `{program} -L {label} {device}`")))
            }
            ([one], _) if one.kind == self.kind() => Ok(true),
            _ => {
                let kinds = found
                    .iter()
                    .map(|signature| signature.kind.as_str())
                    .collect::<Vec<_>>()
                    .join("`, `");
                Err(Diagnostic::at("device", format!("`{device}` holds `{kinds}`, so it is not formatted"))
                    .hint(format!("check it with `lsblk -f {device}`; if you need nothing on the device, `blkdiscard --force --zeroout {device}` erases all of it")))
            }
        }
    }

    fn creation(&self) -> NodeResult<Vec<Change>> {
        let values = [("fstype", Some(self.kind())), ("label", self.label.as_deref())];
        values
            .into_iter()
            .filter_map(|(name, value)| {
                Some(Change::new(name, None, Some(value?.into()), "the device is blank"))
            })
            .collect()
    }
}

impl Definition for Filesystem {
    const TYPE: &'static str = "filesystem";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "An ext4 or XFS file system, created only on a blank device, and never erased.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("disks", "read", "*", "to see what the device holds"),
            Capability::new("disks", "format", "*", "to format the device if it is blank"),
        ]
    }

    /// The keys of the claims are the sources by which a `mount` finds this resource.
    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let device = Desired::device(parameters)?.0;
        let label = Desired::label(parameters)?;
        let is_device =
            device.starts_with("/dev/") && device.chars().all(|c| c.is_ascii_graphic() && c != '*');
        require(is_device, "device", "must be a path in `/dev`, without spaces")?;
        let is_label = |label: &String| {
            (1..=16).contains(&label.len())
                && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        require(
            label.iter().all(is_label),
            "label",
            "must have 1 to 16 letters, digits, `-`, `_` and `.`",
        )?;
        let mut footprint =
            Footprint::empty().effect(Effect::object("device", &device, &["read", "format"]));
        footprint.claims.extend(label.map(|label| Claim::new("label", format!("LABEL={label}"))));
        Ok(footprint)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Self::footprint(parameters)?;
        let desired: Desired = runtime_sdk::Attributes::read(parameters)?;
        let fits = desired.fstype != FilesystemKind::Xfs
            || desired.label.iter().all(|label| label.len() <= 12);
        require(fits, "label", "can have at most 12 characters for XFS")?;
        Ok(Compiled::new(desired))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        Ok(Semantics { needs: Facilities::DEVICE, ..Semantics::of::<Self>(desired, TIMEOUT)? })
    }
}

impl ResourceType for Filesystem {
    type Work = ();
    type Applied = ();

    fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<()>> {
        if !context.live {
            return Ok(CheckResult::Skipped("only the running system has disks".to_owned()));
        }
        let found = match disks::probe(&desired.device.0) {
            // Another resource may create the logical volume.
            Err(HostError::NotFound) => {
                return Ok(CheckResult::CannotPlan(format!(
                    "`{}` does not exist; `lsblk` lists the devices",
                    desired.device.0
                )));
            }
            found => found.before_change("use the device")?,
        };
        Ok(if desired.is_among(&found).map_err(unchanged)? {
            CheckResult::InSync(Reading::default())
        } else {
            CheckResult::NeedsApply(Needed {
                irreversible: Some("a file system is never erased".to_owned()),
                ..Needed::new(Action::Create, desired.creation()?, ())
            })
        })
    }

    fn apply(desired: &Desired, (): &(), _: &Context) -> NodeResult<(Outcome, ())> {
        let filesystem =
            Signature { kind: desired.kind().to_owned(), label: desired.label.clone() };
        Progress::new()
            .whole("format the device", disks::format(&desired.device.0, &filesystem))?;
        Ok((Outcome::changed(), ()))
    }

    fn verify(desired: &Desired, (): &(), (): &(), _: &Context) -> NodeResult<Verification> {
        let found = disks::probe(&desired.device.0).before_change("read the new file system")?;
        Ok(if desired.is_among(&found) == Ok(true) {
            Verification::Converged(None)
        } else {
            Verification::NotConverged(desired.creation()?)
        })
    }

    /// Half a file system is not blank, so the next check leaves it to the operator.
    fn recover(_: &Desired, _: &InterruptedOperation, _: &Context) -> NodeResult<()> {
        Ok(())
    }
}
