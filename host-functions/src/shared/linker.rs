//! Links the interfaces of `runtime:host` to components.

use wasmtime::component::{HasSelf, Linker};

use crate::shared::bindings::runtime::{host, unstable};
use crate::shared::context::{HostContext, HostView};

/// Adds all interfaces of `runtime:host` to the linker of lifecycle stores.
///
/// # Errors
/// Fails if the linker already has one of them.
pub fn add_to_linker<T: HostView + Send + 'static>(linker: &mut Linker<T>) -> wasmtime::Result<()> {
    type Data = HasSelf<HostContext>;
    host::types::add_to_linker::<T, Data>(linker, T::host)?;
    host::files::add_to_linker::<T, Data>(linker, T::host)?;
    host::assets::add_to_linker::<T, Data>(linker, T::host)?;
    host::accounts::add_to_linker::<T, Data>(linker, T::host)?;
    host::processes::add_to_linker::<T, Data>(linker, T::host)?;
    host::secrets::add_to_linker::<T, Data>(linker, T::host)?;
    host::http::add_to_linker::<T, Data>(linker, T::host)?;
    host::facts::add_to_linker::<T, Data>(linker, T::host)?;
    host::systemd::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::openrc::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::archives::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::kernel::add_to_linker::<T, Data>(linker, T::host)?;
    host::packages::add_to_linker::<T, Data>(linker, T::host)?;
    host::log::add_to_linker::<T, Data>(linker, T::host)?;
    host::undo::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::upgrades::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::copies::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::backups::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::checks::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::containers::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::tools::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::survey::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::disks::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::user_units::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::logins::add_to_linker::<T, Data>(linker, T::host)?;
    unstable::permissions::add_to_linker::<T, Data>(linker, T::host)?;
    host::results::add_to_linker::<T, Data>(linker, T::host)?;
    host::providers::add_to_linker::<T, Data>(linker, T::host)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Data(HostContext);

    impl HostView for Data {
        fn host(&mut self) -> &mut HostContext {
            &mut self.0
        }
    }

    #[test]
    fn every_interface_is_linked_once() {
        let engine = wasmtime::Engine::default();
        let mut linker = Linker::<Data>::new(&engine);
        add_to_linker(&mut linker).unwrap();
        assert!(add_to_linker(&mut linker).is_err(), "nothing is shadowed");
    }
}
