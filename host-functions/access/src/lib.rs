//! Access control for host calls: phases, effects, requested capabilities, grants, and the
//! function that decides.
//!
//! This code is the same for all interfaces. Each host function builds an [`AccessRequest`], and
//! [`authorize()`] checks it before the host looks at the node. The crate also has the escaping of
//! untrusted text, which every layer needs. It does not use wasmtime.

#![deny(missing_docs)]

pub mod asset_name;
pub mod audit;
pub mod authorize;
pub mod code_places;
pub mod denial;
pub mod digest;
pub mod effects;
pub mod gate;
pub mod grant;
pub mod objects;
pub mod path;
pub mod path_pattern;
pub mod paths;
pub mod permissions;
pub mod phase;
pub mod request;
pub mod secret_form;
pub mod terminal;
pub mod text;

pub use asset_name::{AssetName, AssetNameError};
pub use audit::{AccessVerdict, AuditRecord, AuditTrail};
pub use authorize::authorize;
pub use code_places::{is_for_data, needs_code};
pub use denial::{Denial, DenialRule};
pub use effects::{HOME_QUALIFIER, MAKE_DIRECTORY, PATH, PATH_ACTIONS, PermittedEffect};
pub use gate::{ClosedGate, IntentGate};
pub use grant::{
    Access, CapabilityRequest, CapabilityRequestError, FILE_FLAGS, FileGrant, ForeignWriter, Grant,
    GrantedLimits, READ_SECRET_FILES, UNDO_COMMAND_CAPABILITY, is_qualifier,
};
pub use objects::{
    ANY, ArgumentsPattern, CHECK, CONNECT, Domain, EnvironmentVariable, HostInterface, HttpTarget,
    InputGrant, JOIN, KILL, MAX_ARGUMENTS, NamePattern, NamePatternError, ObjectGrant, ObjectRule,
    ProgramInputs, RequestPattern, TCP, files_run, is_exclusive, is_read_only,
};
pub use path::{MAX_NAME, MAX_PATH_BYTES, NodePath, is_beneath, join, split};
pub use path_pattern::{PathPattern, PatternError};
pub use paths::{KERNEL_DIRECTORIES, PathOperation, STAGING_PREFIX};
pub use permissions::{
    AuthorizationContext, DERIVED_SLOT, FormsBySecret, ModuleLabel, Permissions, SecretLimit,
    Sensitivity, is_configuration_slot,
};
pub use phase::{Operation, Phase};
pub use request::{AccessRequest, AssetUse, Attributes, Permission};
pub use secret_form::{AllowedForms, HEADER_OF_SERVER, HashScheme, SECRET, SecretForm};
