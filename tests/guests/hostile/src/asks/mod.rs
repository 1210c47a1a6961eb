//! Calls the imports of a definition with invalid input, one call for each run of a function. The
//! format of a call is `FUNCTION KIND`.
//!
//! FUNCTION is the name in the WIT (`parameters#read`). KIND selects the
//! invalid part of the input, and README.md lists the kinds. The log of a definition is hidden, so an error
//! reports the result of the call: ``answered `CASE`: TEXT``. If the call ends the guest, there is
//! no such report.

mod catalog;
mod parameters;

/// Makes the call in `line` and describes the result.
pub fn ask(line: &str) -> String {
    parameters::describe_call(line, |function, kind| match function.split('#').next() {
        Some("parameters") => parameters::call(function, kind),
        _ => catalog::call(function, kind),
    })
}
