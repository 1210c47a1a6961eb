//! Programs that the host runs on the node.
//!
//! `query` runs a program that cannot change anything, and `run` one that can. A [`Command`]
//! describes the program with its inputs. It is checked against policy before the host looks at
//! the node, and then [`host_base::native`] runs it. There is no shell, no search for the program, and no
//! inherited environment.

mod checks;
mod command;
mod files_run;
mod host;
pub(crate) mod requests;
mod reveal;
mod sandbox;
mod start;
mod tools;
mod undo_steps;
mod validate;
mod writable_tree;

pub use checks::MissingAnswer;
pub use command::{Command, MAX_SOCKETS, MAX_TEXT_BYTES, MAX_VARIABLES};
pub use reveal::RevealedOutput;
pub use start::check_health;
pub(crate) use tools::Writers;
pub use validate::ValidatorResult;

pub use crate::secrets::text::{GuestText, SecretPart};
pub use host_base::tcp_server::TcpServer;
