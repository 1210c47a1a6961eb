//! The WIT functions of `facts`. They authorise each call, and leave the work to [`host_drivers::facts`].

mod host;
pub(crate) mod requests;
