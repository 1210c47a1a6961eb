//! Turns a symbolic mode into the bits that the host sets in a whole tree.

use runtime_sdk::{Diagnostic, ModeChange};

const SET_GROUP_ID: u32 = 0o2000;

/// Permission bits that objects lose and get.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BitChanges {
    pub remove: u32,
    pub add: u32,
    /// Only for directories, and for files that somebody can execute.
    pub add_execute: u32,
}

impl BitChanges {
    /// Fails unless the bits do the same as `chmod`, whatever the mode of a file is.
    pub fn of(change: &ModeChange) -> Result<Self, Diagnostic> {
        change.check("mode")?;
        let add = change.apply(0, false);
        let bits = Self {
            add,
            add_execute: change.apply(0, true) & !add,
            remove: !change.apply(0o777, false) & 0o777
                | !change.apply(SET_GROUP_ID, true) & SET_GROUP_ID,
        };
        let is_exact = |mode| {
            [false, true].into_iter().all(|is_directory| {
                bits.apply(mode, is_directory) == change.apply(mode, is_directory)
            })
        };
        if add & 0o5000 == 0
            && !change.0.contains('t')
            && change.apply(0o4000, true) & 0o4000 != 0
            && (0..=0o777).all(is_exact)
        {
            return Ok(bits);
        }
        Err(Diagnostic::at("mode", "`permissions` cannot apply this mode").hint("use `r`, `w`, `x`, `X` and `g+s`, and write the clauses with `X` first, as in `u=rwX,go=`"))
    }

    fn apply(self, mode: u32, is_directory: bool) -> u32 {
        let is_executable = is_directory || (mode & 0o111 != 0 && self.remove & 0o111 != 0o111);
        mode & !self.remove | self.add | if is_executable { self.add_execute } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bits(text: &str) -> Option<(u32, u32, u32)> {
        BitChanges::of(&ModeChange(text.into()))
            .ok()
            .map(|bits| (bits.remove, bits.add, bits.add_execute))
    }

    #[test]
    fn clauses_become_bits() {
        assert_eq!(bits("u+rwX,go-w"), Some((0o022, 0o600, 0o100)));
        assert_eq!(bits("a-x,u=rwX,go=rX"), Some((0o133, 0o644, 0o111)));
        assert_eq!(bits("u=rwX,g=rX,o="), Some((0o027, 0o640, 0o110)));
        for invalid in ["", "0644", "u+s", "u-s", "g=u", "k+r", "u+rw,"] {
            assert_eq!(bits(invalid), None, "{invalid:?}");
        }
    }
}
