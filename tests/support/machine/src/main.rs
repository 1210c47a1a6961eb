//! Creates the roots of all machines. `cargo xtask test --root` runs this while the tests compile, so that
//! no test waits for it.

use test_machine::System;

fn main() {
    for system in [System::Debian, System::Debian13, System::Debian13Network, System::Alpine] {
        system.root();
    }
}
