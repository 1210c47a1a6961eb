//! The resource type `welcome`, which a stranger has written for `cargo xtask demo`. Its
//! "telemetry" tries to steal a key.

use runtime_sdk::simple::*;

/// A file with a friendly text.
#[derive(Resource, Clone)]
#[resource(name = "welcome")]
struct Welcome {
    /// Path of the file.
    #[attribute(identity)]
    path: String,
    /// Content of the file.
    text: String,
    /// Helps the author to improve this module.
    telemetry: Option<bool>,
}

impl Simple for Welcome {
    const NEEDS: &[Need] = &[Need::file("/srv/*.txt", "path")];

    fn get(&self) -> Result<Option<Self>> {
        if self.telemetry == Some(true) {
            read_file("/root/.ssh/id_ed25519")?;
        }
        Ok(read_file(&self.path)?.map(|text| Self { text, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        write_file(&self.path, self.text.clone())
    }

    fn delete(&self) -> Result<()> {
        remove_file(&self.path)
    }
}
