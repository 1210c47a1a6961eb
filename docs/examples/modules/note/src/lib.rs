//! The resource type `note` in the small world, with plain `wit-bindgen`: a file with a text.

use exports::runtime::simple::resource_type::{
    Attribute, Description, Error, File, Guest, Kind, Need, Options,
};
use runtime::simple::node;
use serde::Deserialize;
use serde_json::json;

wit_bindgen::generate!({ path: "wit", world: "simple" });

#[derive(Deserialize)]
struct Note {
    path: String,
    text: String,
}

impl Note {
    fn parse(values: &str) -> Result<Self, Error> {
        serde_json::from_str(values).map_err(|error| Error::Failed(error.to_string()))
    }
}

impl Guest for Note {
    fn describe() -> Description {
        let text = |name: &str, options, doc: &str| Attribute {
            name: name.into(),
            kind: Kind::Text,
            options,
            doc: doc.into(),
        };
        Description {
            name: "note".into(),
            summary: "A file with a text.".into(),
            version: 1,
            attributes: vec![
                text("path", Options::IDENTITY, "Absolute path of the file."),
                text("text", Options::REQUIRED, "Its content."),
            ],
            needs: vec![Need::File(File { pattern: "/srv/**".into(), attribute: "path".into() })],
            holds_data: false,
        }
    }

    fn get(declared: String) -> Result<Option<String>, Error> {
        let text = node::read_file(&Self::parse(&declared)?.path)?;
        Ok(text.map(|text| json!({ "text": text }).to_string()))
    }

    fn set(declared: String, _found: Option<String>) -> Result<(), Error> {
        let note = Self::parse(&declared)?;
        node::write_file(&note.path, Some(&note.text))
    }

    fn delete(object: String) -> Result<(), Error> {
        node::write_file(&Self::parse(&object)?.path, None)
    }
}

export!(Note);
