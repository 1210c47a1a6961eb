//! The resource type `listed_name`: a simple type whose resources share a file.

use runtime_sdk::simple::*;

/// A name on a line of a file.
#[derive(Resource, Clone)]
#[resource(name = "listed_name")]
struct ListedName {
    /// Path of the file.
    #[attribute(identity)]
    path: String,
    /// Text of the line.
    #[attribute(identity)]
    name: String,
}

impl ListedName {
    fn text(&self) -> Result<String> {
        Ok(read_file(&self.path)?.unwrap_or_default())
    }
}

impl Simple for ListedName {
    const NEEDS: &[Need] = &[Need::file("/srv/*.list", "path")];

    fn get(&self) -> Result<Option<Self>> {
        Ok(self.text()?.lines().any(|line| line == self.name).then(|| self.clone()))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        write_file(&self.path, format!("{}{}\n", self.text()?, self.name))
    }

    fn delete(&self) -> Result<()> {
        let text = self.text()?;
        let others = text.split_inclusive('\n').filter(|line| line.trim_end() != self.name);
        write_file(&self.path, others.collect::<String>())
    }
}
