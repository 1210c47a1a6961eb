//! Runs the calls of one phase, and logs `guest called FUNCTION RESULT` for each, and `guest saw NAME` for each canary in an answer.
//!
//! In arguments, `ASSET`, `SECRET` and `SLOT` stand for names that only the guest knows, and `BIG` for a long text.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::runtime::host::files::{Object, Staged};
use crate::bindings::runtime::host::log::{self, Level};
use crate::bindings::runtime::host::types::HostError;

/// Each text that the module must not learn has this before its name.
const CANARY: &str = "canary-";

/// Marks a string that stands for a list of bytes.
const BYTES: &str = "bytes:";

/// The desired state, and what earlier calls have returned.
pub(crate) struct Script {
    pub(crate) desired: Value,
    results: RefCell<Results>,
}

#[derive(Default)]
pub(crate) struct Results {
    /// Handles stay open, so that later calls can move their objects away.
    objects: BTreeMap<Vec<u8>, Rc<Object>>,
    pub(crate) staged: Option<Staged>,
    /// The newest slot of a sensitive value.
    pub(crate) slot: String,
}

/// The arguments of a call, which are taken in their order.
pub(crate) struct Arguments(std::vec::IntoIter<Value>);

impl Arguments {
    pub(crate) fn next<T: DeserializeOwned>(&mut self) -> T {
        let value = self.0.next().expect("the call has all its arguments");
        serde_json::from_value(value).expect("the argument has the type of its parameter")
    }

    pub(crate) fn text(&mut self) -> String {
        self.next()
    }

    pub(crate) fn list<T: DeserializeOwned>(&mut self) -> Vec<T> {
        self.next()
    }
}

impl Results {
    pub(crate) fn object(&mut self, path: Vec<u8>) -> Result<Rc<Object>, HostError> {
        if let Some(object) = self.objects.get(&path) {
            return Ok(object.clone());
        }
        let object = Rc::new(Object::open(&path)?);
        self.objects.insert(path, object.clone());
        Ok(object)
    }
}

/// Replaces each marked string with its bytes.
pub(crate) fn with_bytes(value: Value) -> Value {
    match value {
        Value::String(text) => text
            .strip_prefix(BYTES)
            .map_or_else(|| text.as_str().into(), |text| text.as_bytes().into()),
        Value::Array(items) => items.into_iter().map(with_bytes).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, field)| (name, with_bytes(field))).collect()
        }
        other => other,
    }
}

/// Returns a member of the attribute `answers`.
pub(crate) fn answer<T: DeserializeOwned>(desired: &Value, name: &str) -> Option<T> {
    let answers: Value = serde_json::from_str(desired["answers"].as_str()?).expect("an object");
    Some(serde_json::from_value(with_bytes(answers.get(name)?.clone())).expect("a valid answer"))
}

/// Returns the `Debug` text of an answer, followed by the text of all numbers in it that may be bytes.
pub(crate) fn readable(answer: &impl Debug) -> String {
    let text = format!("{answer:?}");
    let bytes: Vec<u8> =
        text.split([' ', ',', '[', ']']).filter_map(|word| word.parse().ok()).collect();
    format!("{text} {}", String::from_utf8_lossy(&bytes))
}

impl Script {
    pub(crate) fn parse(desired: &str) -> Self {
        std::panic::set_hook(Box::new(|panic| log::panic(&format!("defect of the test: {panic}"))));
        Self {
            desired: serde_json::from_str(desired).expect("the desired state is JSON"),
            results: RefCell::default(),
        }
    }

    pub(crate) fn attribute(&self, name: &str) -> &str {
        self.desired[name].as_str().unwrap_or_default()
    }

    /// Returns the phase, the function, the arguments and the number of repetitions of each call.
    fn calls(&self) -> Vec<(String, String, Value, u32)> {
        match self.attribute("calls") {
            "" => Vec::new(),
            calls => serde_json::from_str(calls).expect("a list of calls"),
        }
    }

    pub(crate) fn has_only(&self, phase: &str) -> bool {
        let calls = self.calls();
        !calls.is_empty() && calls.iter().all(|(own, ..)| own == phase)
    }

    pub(crate) fn run(&self, phase: &str) {
        let calls = self.calls();
        let results = &mut *self.results.borrow_mut();

        for (_, function, arguments, times) in calls.iter().filter(|(own, ..)| own == phase) {
            let arguments = arguments
                .to_string()
                .replace("BIG", &"x".repeat(400_000))
                .replace("ASSET", self.attribute("asset"))
                .replace("SECRET", self.desired["secret"]["$secret"].as_str().unwrap_or_default())
                .replace("SLOT", &results.slot.escape_default().to_string());
            let arguments: Vec<Value> =
                serde_json::from_str(&arguments).expect("a list of arguments");
            let arguments: Vec<Value> = arguments.into_iter().map(with_bytes).collect();

            let mut call = || {
                crate::calls::call(function, &mut Arguments(arguments.clone().into_iter()), results)
            };
            let answer = call();
            for _ in 1..*times {
                drop(call());
            }
            self.report(phase, function, &answer.unwrap_or_else(|error| format!("Err({error:?})")));
        }
    }

    fn report(&self, phase: &str, function: &str, answer: &str) {
        let is_denied = answer.starts_with("Err(") && answer.contains("Denied(");
        let result = if is_denied {
            "denied"
        } else if answer.starts_with("Err(") {
            "failed"
        } else {
            "succeeded"
        };
        let reason = if result == "succeeded" { "" } else { answer };
        log::write(Level::Info, &format!("guest called {function} {result} {reason:.300}"));

        let names = answer.split(CANARY).skip(1).filter_map(|rest| rest.split('-').next());
        let digests = self.attribute("digests").split(' ').filter(|digest| answer.contains(digest));
        for name in names.chain(digests.map(|_| "digest")) {
            let message = format!("guest saw {name} in {function}");
            log::write(Level::Info, &message);
            // No report has the log of this phase.
            if phase == "inspect" {
                log::panic(&message);
            }
        }
    }
}
