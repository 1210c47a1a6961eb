//! Errors of loading a component and of calling it.

use host_functions::contract::served_versions;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

/// Reason why the engine did not start, or a component cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error(
        "this program was built without the module `{name}`: `cargo build` builds a program with all modules"
    )]
    LeftOut { name: &'static str },
    #[error("cannot start the WebAssembly engine")]
    Start(#[source] wasmtime::Error),
    #[error("the component {digest} has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge { digest: ComponentDigest, size: usize, cap: usize },
    #[error("the component {digest} is precompiled machine code: only WebAssembly is accepted")]
    Precompiled { digest: ComponentDigest },
    #[error("the component {digest} is not a valid WebAssembly component")]
    Invalid {
        digest: ComponentDigest,
        #[source]
        source: wasmtime::Error,
    },
    #[error(
        "the system forbids executable memory, which WebAssembly needs: under SELinux, allow `execmem` with `setsebool -P allow_execmem on` \
        (on Red Hat, `setsebool -P deny_execmem off`); in a unit of systemd, remove `MemoryDenyWriteExecute`"
    )]
    ExecutableMemory,
    /// No confined worker could be started.
    #[error(
        "the module {digest} is not built in, so it may only run in a confined worker process, which needs a kernel \
         with seccomp filters and a mounted `/proc`"
    )]
    Worker {
        digest: ComponentDigest,
        #[source]
        source: std::io::Error,
    },
    #[error("the module {digest} is not what its author has signed")]
    Signature {
        digest: ComponentDigest,
        #[source]
        source: runtime_signing::SignatureError,
    },
    /// The signed metadata differs from the description.
    #[error("the signed section of the module `{name}` is not true: {difference}")]
    FalseMetadata { name: TypeName, difference: String },
    /// The text of a declared type has these errors.
    #[error("the declared type is invalid:\n{0}")]
    Declared(String),
    /// Compiling the component exceeded a limit.
    #[error(
        "compiling the component {digest} needs more than {limit}, which is unusual for its size: check its origin, \
         or split its large functions"
    )]
    CompileLimitExceeded {
        digest: ComponentDigest,
        /// The exceeded limit, such as `600 s of processor time`.
        limit: String,
    },
    /// The compiler process failed.
    #[error(
        "cannot compile the component {digest}: {failed_step} failed; try again, with more free memory if necessary"
    )]
    Compiler {
        digest: ComponentDigest,
        /// Step that failed.
        failed_step: &'static str,
        #[source]
        source: std::io::Error,
    },
    #[error(
        "the component {digest} was built for contract {major}.{minor}; this program serves {}; \
         build the module again with the SDK of this program",
        served_versions()
    )]
    OtherContract { digest: ComponentDigest, major: u32, minor: u32 },
    #[error(
        "the component {digest} needs `{functions}` of contract {major}.{minor}; this program \
         serves {}; update the program",
        served_versions()
    )]
    LaterContract { digest: ComponentDigest, functions: String, major: u32, minor: u32 },
    /// Its imports or exports differ from the contract.
    #[error("the component {digest} is incompatible with the contract `runtime:module`")]
    IncompatibleWorld {
        digest: ComponentDigest,
        #[source]
        source: wasmtime::Error,
    },
    /// The component is a provider, and a resource type is needed.
    #[error(
        "the component {digest} is not a resource type, but the provider `{provider}` of `{type_name}`"
    )]
    IsProvider {
        digest: ComponentDigest,
        provider: runtime_model::ids::ProviderName,
        type_name: TypeName,
    },
    #[error("the component {digest} has the unsupported import `{import}`")]
    UnknownImport { digest: ComponentDigest, import: String },
    #[error(
        "the module `{name}` imports `{interface}`, which is for built-in types only, because it leads to the rights of \
         root or of a user; declare a `container` or a `user_service` in the manifest instead"
    )]
    BuiltinImport { name: TypeName, interface: &'static str },
    /// The host cannot use the description of its resource type or provider.
    #[error("the component {digest} has an invalid description: {reason}")]
    Description { digest: ComponentDigest, reason: String },
    /// The call of `describe` failed.
    #[error("cannot read the description of the component {digest}")]
    Describe {
        digest: ComponentDigest,
        #[source]
        source: GuestCallError,
    },
}

impl EngineError {
    /// Returns the error for code that cannot be compiled or loaded.
    pub(super) fn invalid(digest: ComponentDigest, source: wasmtime::Error) -> Self {
        // wasmtime has no type for this error.
        if source.chain().any(|cause| cause.to_string().contains("make memory executable")) {
            Self::ExecutableMemory
        } else {
            Self::Invalid { digest, source }
        }
    }

    /// Returns true if the module may be valid, but is not what its signature says, or may not run here.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Signature { .. }
                | Self::FalseMetadata { .. }
                | Self::BuiltinImport { .. }
                | Self::ExecutableMemory
                | Self::Worker { .. }
        )
    }
}

/// A call into a component that returned no valid answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("module `{module}` failed in `{function}`: {fault}")]
pub struct GuestCallError {
    pub module: String,
    /// Name of the function in the contract.
    pub function: &'static str,
    pub fault: Fault,
}

impl GuestCallError {
    /// Returns advice for the author of a manifest, after a call of a definition function. Its
    /// limits are fixed.
    pub fn definition_hint(&self) -> Option<String> {
        match self.fault.limit() {
            Some(_) => Some("definitions have fixed limits: tell the module's author".to_owned()),
            None => self.fault.hint(),
        }
    }
}

/// Reason why a call ended without a valid answer. Text from the guest is escaped and truncated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error("exceeded the deadline of {limit_ms} ms")]
    Deadline { limit_ms: u64 },
    #[error("exceeded the memory limit of {limit} bytes")]
    Memory { limit: usize },
    #[error("exceeded the limit of {limit} table elements")]
    Table { limit: usize },
    #[error("its answers for all resources together exceed the limit of {} MiB", limit >> 20)]
    AllAnswers { limit: usize },
    #[error("its definitions for all resources together exceed the limit of {limit_s} s")]
    AllDefinitions { limit_s: u64 },
    #[error("stack overflow")]
    Stack,
    /// A definition function called an import other than the declaration and the catalog.
    #[error(
        "called `{import}`, but definition functions can read only the declaration and the catalog"
    )]
    Impure { import: String },
    #[error("read the attribute `{attribute}`, which is not flagged as identity")]
    NotIdentity { attribute: String },
    #[error("{message}")]
    Trap {
        /// Description of the trap by wasmtime.
        message: String,
    },
    /// The message of the panic, with file and line.
    #[error("panicked: {message}")]
    Panic { message: String },
    /// The answer violates the contract.
    #[error("violated the contract: {message}")]
    ContractViolation { message: String },
}

impl Fault {
    pub const DEADLINE_HINT: &str = "increase `meta { timeout }` if the work needs more time";

    /// Returns the exceeded limit as reports name it.
    pub fn limit(&self) -> Option<String> {
        match self {
            Self::Deadline { limit_ms } => Some(format!("deadline {limit_ms}ms")),
            Self::Memory { limit } => Some(format!("memory {limit}B")),
            Self::Table { limit } => Some(format!("table elements {limit}")),
            Self::AllAnswers { limit } => Some(format!("all answers {limit}B")),
            Self::AllDefinitions { limit_s } => Some(format!("all definitions {limit_s}s")),
            Self::Stack => Some(format!("stack {}B", super::limits::WASM_STACK_BYTES)),
            Self::Impure { .. }
            | Self::NotIdentity { .. }
            | Self::Trap { .. }
            | Self::Panic { .. }
            | Self::ContractViolation { .. } => None,
        }
    }

    /// Returns advice for the operator.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Deadline { .. } => Some(Self::DEADLINE_HINT.into()),
            Self::Memory { .. } => {
                Some("increase `limits { memory }` in the module's policy rule if the module may use more".into())
            }
            Self::AllAnswers { .. } | Self::AllDefinitions { .. } => {
                Some("move some resources of this type to another manifest, and tell the module's author".into())
            }
            Self::Impure { .. } => Some("pass the value as an attribute, or read facts in the manifest".into()),
            Self::Table { .. }
            | Self::Stack
            | Self::NotIdentity { .. }
            | Self::Trap { .. }
            | Self::Panic { .. }
            | Self::ContractViolation { .. } => None,
        }
    }
}

/// Reason why a definition function returned no result.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error(transparent)]
    Call(#[from] GuestCallError),
    /// A parameter could not be read. The [`Parameters`](super::Parameters) keeps the reason.
    #[error("cannot read an attribute")]
    Parameter,
    /// The module rejects the declaration.
    #[error("{}", .first.message)]
    Invalid { first: ModuleDiagnostic, others: Vec<ModuleDiagnostic> },
    /// The type does not have this function.
    #[error("unsupported by `{type_name}`: {message}")]
    Unsupported { type_name: TypeName, message: String },
    #[error("{0}")]
    Other(String),
}

/// A module's message about an attribute or a whole resource, escaped and truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModuleDiagnostic {
    /// Attribute that the message refers to.
    pub attribute: Option<String>,
    pub message: String,
    /// Advice on how to fix the problem.
    pub hint: Option<String>,
}
