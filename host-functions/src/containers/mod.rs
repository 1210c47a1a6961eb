//! The WIT functions of `containers`. They authorise each call, and leave the work to [`host_drivers::engines`].

mod access;
mod host;
mod images;
mod mounts;
mod watch;

pub(crate) use mounts::Redirection;
pub use watch::DeclaredContainer;
