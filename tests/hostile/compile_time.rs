//! Limits for the cost of a manifest or component before anything is applied: chains of exports,
//! expensive expressions, and components that are slow to compile.
use std::path::PathBuf;
use std::time::Duration;

use host_access::text::error_chain;
use runtime_engine::{
    CompileLimits, Compiler, Engine, EngineError, EngineOptions, MAX_COMPONENT_BYTES,
};
use testkit::guests;
use testkit::in_process_node::{error_code, error_message};

use crate::hostile::stage::node;

/// Returns a manifest with `count` resources. Each takes its path from the previous one, and the
/// first has this behaviour.
fn chain(count: usize, behaviour: &str) -> String {
    let one = |number: usize| {
        let path = match number {
            0 => "/srv/scratch/it".to_owned(),
            _ => format!("${{hostile.r{}.path}}x", number - 1),
        };
        let behaviour = if number == 0 { behaviour } else { "" };
        format!(
            "resource \"hostile\" \"r{number}\" {{\n  path = \"{path}\"\n  other = \"/srv/secret/kept\"\n  {behaviour}\n}}\n"
        )
    };
    // The last resource is declared first, so that its evaluation needs all the others.
    (0..count).rev().map(one).collect()
}

#[test]
fn long_export_chains_and_cycles_fail() {
    let node = node();
    node.compile("site", &chain(64, ""));
    let error = node.try_compile("long", &chain(200, "")).unwrap_err();
    assert!(
        error_code(&error) == 65 && error_message(&error).contains("64"),
        "{}",
        error_message(&error)
    );
    let cycle = "resource \"hostile\" \"a\" {\n  path = hostile.b.path\n  other = \"/x\"\n}\n\
                 resource \"hostile\" \"b\" {\n  path = hostile.a.path\n  other = \"/x\"\n}\n";
    let error = node.try_compile("cycle", cycle).unwrap_err();
    let text = error_message(&error);
    assert!(
        error_code(&error) == 65 && text.contains("hostile.a.path -> hostile.b.path"),
        "{text}"
    );
}

#[test]
fn hostile_export_fails_compilation() {
    for act in ["recurse", "allocate", "trap", "huge-string"] {
        let node = node();
        let error = node
            .try_compile("site", &chain(60, &format!("behaviour = \"{act}@resolve-export\"")))
            .unwrap_err();
        let text = error_message(&error);
        assert!(error_code(&error) == 65 && text.contains("resolve-export"), "{act}: {text}");
        assert!(!node.bundle("site").exists());
    }
}

#[test]
fn expression_cost_is_limited() {
    let cases = [
        (format!("regex(\"{}\", \"x\")", "a?".repeat(3_000)), "4096"),
        (
            "join(\"\", [for a in range(60000) : join(\"\", [for b in range(60000) : \"x\"])])"
                .to_owned(),
            "exceeds the limit of",
        ),
        (format!("{}1{}", "(".repeat(100), ")".repeat(100)), "64"),
        (format!("\"{}\"", "x".repeat(17 << 20)), "larger than 16 MiB"),
    ];
    let node = node();
    for (expression, words) in cases {
        let text = format!(
            "resource \"file\" \"a\" {{\n  path = \"/srv/a\"\n  content = {expression}\n}}\n"
        );
        let error = node.try_compile("site", &text).unwrap_err();
        assert!(
            error_code(&error) == 65 && error_message(&error).contains(words),
            "{expression:.60}: {}",
            error_message(&error)
        );
    }
}

/// Returns an engine that compiles in a separate process with these limits, like the program.
fn engine(limits: CompileLimits) -> Engine {
    let program = PathBuf::from(env!("CARGO_BIN_EXE_runtime"));
    let options = EngineOptions {
        compiler: Compiler::in_subprocess(program, limits),
        ..EngineOptions::default()
    };
    Engine::new(options).unwrap()
}

#[test]
fn oversized_component_is_rejected() {
    let error =
        engine(CompileLimits::default()).load(&vec![0; MAX_COMPONENT_BYTES + 1]).unwrap_err();
    assert!(matches!(error, EngineError::TooLarge { .. }), "{error}");
    assert!(error_chain(&error).contains("exceeds the limit of 67108864"), "{error}");
}

#[test]
fn separately_compiled_component_works() {
    let module = engine(CompileLimits::default()).load(guests::HOSTILE).unwrap();
    assert_eq!(module.type_name().to_string(), "hostile");
}

#[test]
fn separate_compiler_rejects_invalid_component() {
    for bytes in [&b"text"[..], b"\0asm\x01\0\0\0", &guests::HOSTILE[..10_000]] {
        let error = engine(CompileLimits::default()).load(bytes).unwrap_err();
        assert!(matches!(error, EngineError::Invalid { .. }), "{error:?}");
        assert!(
            error_chain(&error).contains("is not a valid WebAssembly component: "),
            "{}",
            error_chain(&error)
        );
    }
}

/// Returns a component that is expensive to compile. It has one function with `loops` nested
/// loops, which change `locals` variables. The compiler must pass each variable through every
/// loop.
fn bomb(loops: usize, locals: u32) -> Vec<u8> {
    let mut body = [&[1][..], &leb(locals), &[0x7f]].concat();
    for _ in 0..loops {
        body.extend([0x03, 0x40]);
    }
    for local in 0..locals {
        let index = leb(local);
        // Increments the variable.
        body.extend([&[0x20][..], &index, &[0x41, 1, 0x6a, 0x21], &index].concat());
    }
    for loop_end in 0..loops {
        // Repeats the loop unless the first variable is 0, and then leaves it.
        body.extend([0x20, 0, 0x0d, 0, 0x0b]);
        assert!(loop_end < loops);
    }
    body.push(0x0b);
    let code = section(10, &[&[1][..], &leb(u32::try_from(body.len()).unwrap()), &body].concat());
    let module =
        [&b"\0asm\x01\0\0\0"[..], &section(1, &[1, 0x60, 0, 0]), &section(3, &[1, 0]), &code]
            .concat();
    [&b"\0asm\x0d\0\x01\0"[..], &section(1, &module)].concat()
}

fn section(id: u8, content: &[u8]) -> Vec<u8> {
    [&[id][..], &leb(u32::try_from(content.len()).unwrap()), content].concat()
}

/// Encodes an unsigned number as LEB128.
fn leb(mut number: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number > 0x7f {
        bytes.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

#[track_caller]
fn assert_costly(limits: CompileLimits, words: &str) {
    let component = bomb(2_000, 4_000);
    assert!(component.len() < 100_000, "it is small");
    let error = engine(limits).load(&component).unwrap_err();
    assert!(matches!(error, EngineError::CompileLimitExceeded { .. }), "{error:?}");
    let text = error_chain(&error);
    assert!(text.contains(words) && text.contains("check its origin"), "{text}");
}

#[test]
fn compilation_time_is_limited() {
    let default = CompileLimits::default();
    assert_costly(
        CompileLimits { cpu_seconds: 1, memory_bytes: 64 << 30, ..default },
        "1 s of processor time",
    );
    assert_costly(
        CompileLimits { wall: Duration::from_secs(1), memory_bytes: 64 << 30, ..default },
        "needs more than 1 s",
    );
}

#[test]
fn compilation_memory_is_limited() {
    assert_costly(
        CompileLimits { memory_bytes: 512 << 20, ..CompileLimits::default() },
        "512 MiB of memory",
    );
}
