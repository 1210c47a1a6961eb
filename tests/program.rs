//! Tests of the whole program that need no machine.

mod architecture;
mod cli;
mod contract;
mod external_module;
mod golden;
mod hostile;
mod language;
mod pipeline;
mod recovery;
mod secrets;
