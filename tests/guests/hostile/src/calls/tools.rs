//! Calls of `tools`, `disks`, `survey`, `copies` and `undo`.

use runtime_sdk::processes::Command;
use runtime_sdk::undo;
use runtime_sdk::unstable::{copies, disks, survey, tools};

use super::input::AttackInput;
use super::{Answer, with_value, without_value};

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    match function {
        "survey#read" => without_value(survey::read(&input.text("\"Listeners\""))),
        "disks#probe" => without_value(disks::probe(&input.text("/dev/none"))),
        "disks#format" => without_value(disks::format(
            &input.text("/dev/none"),
            &disks::Signature { kind: "ext4".into(), label: None },
        )),
        "copies#open-source" => {
            with_value(copies::open_source(&input.text("/srv/x/file"), "/srv/x/copy"))
        }
        "tools#declare-path" => {
            without_value(tools::declare_path(&input.text("/etc/demo"), &tools::PathUse::Output))
        }
        "undo#offer" => with_value(undo::offer(&[undo::Step::Program(Command {
            program: input.text("/bin/sh"),
            ..Command::new("")
        })])),
        _ => None,
    }
}
