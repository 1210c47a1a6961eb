//! Takes all privileges from a worker, and limits it to the system calls that computing needs.
//!
//! It needs no namespace, so it also works without root and in `docker build`. On other systems
//! than Linux, a worker is not confined.

#[cfg(target_os = "linux")]
pub(crate) use linux::{drop_privileges, restrict_to_loading, restrict_to_running};
#[cfg(not(target_os = "linux"))]
pub(crate) use other::{drop_privileges, restrict_to_loading, restrict_to_running};

#[cfg(not(target_os = "linux"))]
mod other {
    pub(crate) fn drop_privileges() -> std::io::Result<()> {
        Ok(())
    }

    pub(crate) fn restrict_to_loading() -> std::io::Result<()> {
        Ok(())
    }

    pub(crate) fn restrict_to_running(_memory_bytes: u64) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(target_os = "linux")]
mod linux;
