//! The test guests, as components built from `tests/guests/`.
//!
//! Compilation fails if a guest named here has no directory.

/// Name, bytes, SHA-256 digest and size, as the build script wrote them.
type EmbeddedComponent = (&'static str, &'static [u8], [u8; 32], usize);

const EMBEDDED: &[EmbeddedComponent] = include!(concat!(env!("OUT_DIR"), "/components.rs"));

/// A resource type that misbehaves as its declaration requests.
pub const HOSTILE: &[u8] = named("hostile");

/// A provider that misbehaves as its options request.
pub const HOSTILE_SHELF: &[u8] = named("hostile_shelf");

/// A guest that follows the contract, until a test inserts a flaw into its bytes.
pub const BROKEN: &[u8] = named("broken");

/// Returns [`BROKEN`] with the flaw named `word`.
///
/// # Panics
/// If the component does not have exactly one slot for the name, or if the name is too long.
pub fn broken(word: &str) -> Vec<u8> {
    marked(BROKEN, b"broken-behaviour=", 48, word)
}

/// Returns [`HOSTILE`] with a fixed behaviour, for functions that receive no declaration.
///
/// # Panics
/// As [`broken`].
pub fn hostile(behaviour: &str) -> Vec<u8> {
    marked(HOSTILE, b"hostile-behaviour=", 64, behaviour)
}

/// Returns [`HOSTILE_SHELF`] with a fixed behaviour, like [`hostile`].
///
/// # Panics
/// As [`broken`].
pub fn hostile_shelf(behaviour: &str) -> Vec<u8> {
    marked(HOSTILE_SHELF, b"hostile-behaviour=", 64, behaviour)
}

/// Returns `component` with `word` in its slot, which starts with `mark` and is `room` bytes long.
fn marked(component: &[u8], mark: &[u8], room: usize, word: &str) -> Vec<u8> {
    crate::code_cache::with_edited_data(component, |bytes| write_word(bytes, mark, room, word))
}

fn write_word(bytes: &mut [u8], mark: &[u8], room: usize, word: &str) {
    let mut found = memchr::memmem::find_iter(bytes, mark);
    let (at, other) = (found.next().expect("the component has a place for the word"), found.next());
    assert_eq!(other, None, "the component has two places for the word");
    let place = &mut bytes[at + mark.len()..at + room];
    assert!(word.len() < place.len(), "`{word}` fits");
    place.fill(b'.');
    place[..word.len()].copy_from_slice(word.as_bytes());
}

/// Returns [`HOSTILE`] with a table of this many elements in its first module.
///
/// # Panics
/// If that module does not have exactly one table.
pub fn hostile_with_table(elements: u32) -> Vec<u8> {
    const MODULE: u8 = 1;
    const TABLES: u8 = 4;
    let table = [&[1, 0x70, 0][..], &leb(elements)].concat();
    let mut replaced = false;
    let component = with_section(HOSTILE, MODULE, &mut |module| {
        let module = with_section(module, TABLES, &mut |tables| {
            assert_eq!(tables[..2], [1, 0x70], "one table of functions");
            table.clone()
        });
        replaced = true;
        module
    });
    assert!(replaced && component != HOSTILE, "a module has a table");
    component
}

/// Replaces the first section of this kind in a module or component with the result of `make`.
fn with_section(binary: &[u8], kind: u8, make: &mut dyn FnMut(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let (mut rewritten, mut rest) = binary.split_at(8);
    let mut out = rewritten.to_vec();
    let mut is_replaced = false;
    while let [id, after @ ..] = rest {
        let (size, after) = read_leb(after);
        (rewritten, rest) = after.split_at(size);
        let section =
            if *id == kind && !is_replaced { make(rewritten) } else { rewritten.to_vec() };
        is_replaced |= *id == kind;
        out.push(*id);
        out.extend(leb(u32::try_from(section.len()).expect("a section is not that large")));
        out.extend(section);
    }
    out
}

/// Encodes an unsigned number as LEB128.
fn leb(mut number: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let low = (number & 0x7f) as u8;
        number >>= 7;
        bytes.push(if number == 0 { low } else { low | 0x80 });
        if number == 0 {
            return bytes;
        }
    }
}

/// Decodes the LEB128 number at the start of `bytes`. Returns it with the remaining bytes.
fn read_leb(bytes: &[u8]) -> (usize, &[u8]) {
    let length = bytes.iter().position(|byte| byte & 0x80 == 0).expect("a number ends") + 1;
    let number =
        bytes[..length].iter().rev().fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f));
    (number, &bytes[length..])
}

/// A well-behaved guest that uses every feature of a definition.
pub const ALL_TYPES: &[u8] = named("all_types");
/// A guest with three assets, each from a separate attribute.
pub const MULTI_ASSET: &[u8] = named("multi_asset");

/// A resource type that delegates its work to a provider.
pub const GADGET: &[u8] = named("gadget");

/// A provider for `gadget`.
pub const GADGET_SHELF: &[u8] = named("gadget_shelf");

/// A guest that accepts refreshes and requests a shared action.
pub const REFRESHABLE: &[u8] = named("refreshable");

/// A guest whose objects have ids and are replaced.
pub const VOLUME: &[u8] = named("volume");

/// A guest that looks objects up by their id, and has required attributes and a sensitive
/// credential.
pub const BUCKET: &[u8] = named("bucket");

/// A provider for `package` that attempts more than its permissions allow.
pub const PACKAGE_ROGUE: &[u8] = named("package_rogue");

/// The example of the trait `Simple`.
pub const EXAMPLE_ROLE: &[u8] = named("example_role");

/// A guest that makes the host calls of a generated script.
pub const SCRIPTED: &[u8] = named("scripted");

/// The example of the small world.
pub const SMALL_NOTE: &[u8] = named("small_note");

/// A guest that calls servers and programs as its declaration says.
pub const ERRAND: &[u8] = named("errand");

/// A resource type that breaks the rule of `module try` that its declaration names.
pub const FLAWED: &[u8] = named("flawed");

/// A simple type whose resources share a file.
pub const LISTED_NAME: &[u8] = named("listed_name");

/// Returns a component in which a text of the same length replaces each `old`.
pub fn renamed(component: &[u8], old: &str, new: &str) -> Vec<u8> {
    let mut bytes = component.to_vec();
    for (at, text) in component.windows(old.len()).enumerate() {
        if text == old.as_bytes() {
            bytes[at..at + old.len()].copy_from_slice(new.as_bytes());
        }
    }
    bytes
}

/// Returns the `module` rule in the output of `module inspect`.
///
/// # Panics
/// If it has none.
pub fn policy_rule(inspected: &str) -> String {
    let (_, rest) = inspected.split_once("policy rule that grants them\n").expect("a rule");
    rest.split_inclusive('\n').take_while(|line| line.starts_with(' ')).collect()
}

/// Returns the name and the component of every guest.
pub fn all() -> impl Iterator<Item = (&'static str, &'static [u8])> {
    EMBEDDED.iter().map(|(name, component, ..)| (*name, *component))
}

const fn named(name: &str) -> &'static [u8] {
    let mut index = 0;
    while index < EMBEDDED.len() {
        if is_equal(EMBEDDED[index].0.as_bytes(), name.as_bytes()) {
            return EMBEDDED[index].1;
        }
        index += 1;
    }
    panic!("there is no such directory under `tests/guests`")
}

const fn is_equal(left: &[u8], right: &[u8]) -> bool {
    let mut index = 0;
    while index < left.len() && index < right.len() && left[index] == right[index] {
        index += 1;
    }
    index == left.len() && index == right.len()
}
