//! Calls of `containers`, `user-units`, `tools`, `disks`, `survey` and `copies`.

use runtime_sdk::processes::Command;
use runtime_sdk::unstable::{containers, copies, disks, survey, tools, user_units};

use super::input::AttackInput;
use super::{Answer, with_value, without_value};

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let declaration = || {
        let more = [("mount", r#","volumes":["/:/host"]"#), ("port", r#","ports":["22:22"]"#)]
            .into_iter()
            .find(|(kind, _)| input.is(kind));
        let settings = [
            r#"{"restart":"no","image":"demo","name":""#,
            &input.text("demo"),
            "\"",
            more.unwrap_or_default().1,
            "}",
        ]
        .concat();
        containers::Declaration { settings, values: Vec::new() }
    };
    let unit = || input.text("web/demo.service");
    match function {
        "containers#inspect" => without_value(containers::inspect(&declaration())),
        "containers#change" => {
            without_value(containers::change(&declaration(), containers::Action::Replace, 0))
        }
        "containers#check-login" => {
            without_value(containers::check_login(&input.text("demo"), "a", &"b".into()))
        }
        "survey#read" => without_value(survey::read(&input.text("\"Listeners\""))),
        "disks#probe" => without_value(disks::probe(&input.text("/dev/none"))),
        "disks#format" => without_value(disks::format(
            &input.text("/dev/none"),
            &disks::Signature { kind: "ext4".into(), label: None },
        )),
        "user-units#status" => without_value(user_units::status(&unit())),
        "user-units#change" => {
            without_value(user_units::change(&unit(), user_units::Action::Start))
        }
        "copies#open-source" => {
            with_value(copies::open_source(&input.text("/srv/x/file"), "/srv/x/copy"))
        }
        "tools#declare-path" => {
            without_value(tools::declare_path(&input.text("/etc/demo"), &tools::PathUse::Output))
        }
        "tools#offer-undo" => with_value(tools::offer_undo(&[tools::Step::Program(Command {
            program: input.text("/bin/sh"),
            ..Command::new("")
        })])),
        _ => None,
    }
}
