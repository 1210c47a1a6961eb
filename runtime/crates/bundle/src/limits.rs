//! Size limits of a bundle. Each is checked before anything of that size is allocated or read.

/// Maximum size of a catalog, in bytes. Enough for some hundred thousand resources, and parsed in
/// seconds.
pub const MAX_CATALOG_BYTES: u64 = 128 << 20;

/// Maximum size of a component, in bytes.
///
/// The built-in components are below 200 KB. A component that contains a language runtime still
/// fits. Compiling larger ones could occupy the node's processor for minutes.
pub const MAX_COMPONENT_BYTES: u64 = 64 << 20;

/// Maximum size of an asset, in bytes. The size field of a ustar header has 11 octal digits, one
/// byte short of 8 GiB.
pub const MAX_ASSET_BYTES: u64 = (8 << 30) - 1;

/// Maximum size of the secrets layer, in bytes. It is kept in memory.
pub const MAX_SECRETS_BYTES: u64 = 16 << 20;

/// Maximum size of a bundle, in bytes. Limits the time for hashing an untrusted file.
pub const MAX_BUNDLE_BYTES: u64 = 64 << 30;

/// Maximum number of components. A bundle has one for each resource type and provider.
pub const MAX_COMPONENTS: usize = 1 << 10;

/// Maximum number of assets.
pub const MAX_ASSETS: usize = 1 << 17;

/// Maximum number of members: components, assets, manifest, catalog, secrets, `index.json` and
/// `oci-layout`.
pub const MAX_MEMBERS: usize = MAX_COMPONENTS + MAX_ASSETS + 5;

/// Maximum size of the OCI manifest, in bytes: [`MAX_MEMBERS`] descriptors of at most 180 bytes.
pub const MAX_MANIFEST_BYTES: u64 = 180 * MAX_MEMBERS as u64;

/// Maximum size of `index.json`, in bytes, which has one descriptor.
pub const MAX_INDEX_BYTES: u64 = 16 << 10;

/// Maximum nesting of the catalog's JSON. A scan without recursion checks it. The JSON parser's
/// own limit is 128.
pub const MAX_JSON_DEPTH: usize = 120;

/// Maximum number of resources in a catalog.
pub const MAX_RESOURCES: usize = 1 << 17;

/// Maximum number of edges in a catalog.
pub const MAX_EDGES: usize = 1 << 20;
