//! The WIT functions of `assets`. They authorise each call, and leave the work to [`host_base::assets`].

mod host;
pub(crate) mod requests;
