//! Text files for the built-in types: their parts, their formats and the programs that read them.

pub mod assignments;
pub mod owned_files;
pub mod readers;
pub mod text_file;

pub use owned_files::{FoundFile, OwnedFile};
pub use text_file::{TextFile, TextFileType};
