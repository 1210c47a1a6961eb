//! Processing of a declaration that controller and node share. It depends on data alone.

pub mod comparison;
pub mod compile;
pub mod deletion;
pub mod providers;
pub mod relations;
