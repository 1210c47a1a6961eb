//! Writes the canonical form of a catalog, or compares bytes with it, piece by piece. Sorting
//! a whole large catalog at once would need several times its size in memory.

use runtime_model::canonical;
use runtime_model::catalog::Catalog;
use serde::Serialize;

/// Reason why bytes are not the canonical form.
#[derive(Debug)]
pub(super) enum CanonicalMismatch {
    /// Offset of the first different byte.
    At(usize),
    /// A piece cannot be serialized.
    Json(serde_json::Error),
}

/// Checks that `bytes` are the canonical form of `catalog`, which was parsed from them.
///
/// # Errors
/// Returns the first difference.
pub(super) fn check(bytes: &[u8], catalog: &Catalog) -> Result<(), CanonicalMismatch> {
    let mut rest = bytes;
    write_chunks(catalog, &mut |expected| {
        let same =
            || rest.iter().zip(expected).take_while(|(found, expected)| found == expected).count();
        rest = rest
            .strip_prefix(expected)
            .ok_or_else(|| CanonicalMismatch::At(bytes.len() - rest.len() + same()))?;
        Ok(())
    })?;
    if rest.is_empty() { Ok(()) } else { Err(CanonicalMismatch::At(bytes.len() - rest.len())) }
}

/// Returns the canonical form of `catalog`.
pub(super) fn write(catalog: &Catalog) -> Result<Vec<u8>, CanonicalMismatch> {
    let mut bytes = Vec::new();
    write_chunks(catalog, &mut |piece| {
        bytes.extend_from_slice(piece);
        Ok(())
    })?;
    Ok(bytes)
}

/// Receiver of the pieces of the canonical form.
type ChunkSink<'s> = &'s mut dyn FnMut(&[u8]) -> Result<(), CanonicalMismatch>;

fn write_chunks(catalog: &Catalog, sink: ChunkSink<'_>) -> Result<(), CanonicalMismatch> {
    // All fields are listed in alphabetical order, so that the compiler reports a forgotten new
    // field.
    let Catalog {
        assets,
        audience,
        catalog_version,
        edges,
        has_rollout,
        host,
        language_version,
        modules,
        node_secrets,
        owner,
        providers,
        resources,
        secrets,
        serial,
        skipped_roles,
        target_facts,
    } = catalog;
    let mut writer = CanonicalWriter(sink);
    writer.write_text(r#"{"assets":{"#)?;
    writer.write_separated(assets.iter(), |writer, (digest, asset)| {
        writer.write_value(digest)?;
        writer.write_text(":")?;
        writer.write_value(asset)
    })?;
    writer.write_text("}")?;
    writer.write_member("audience", audience)?;
    writer.write_member("catalog_version", catalog_version)?;
    writer.write_list_member("edges", edges)?;
    if *has_rollout {
        writer.write_member("has_rollout", has_rollout)?;
    }
    host.iter().try_for_each(|host| writer.write_member("host", host))?;
    writer.write_member("language_version", language_version)?;
    writer.write_member("modules", modules)?;
    writer.write_member("node_secrets", node_secrets)?;
    writer.write_member("owner", owner)?;
    if !providers.is_empty() {
        writer.write_member("providers", providers)?;
    }
    writer.write_list_member("resources", resources)?;
    writer.write_list_member("secrets", secrets)?;
    writer.write_member("serial", serial)?;
    if !skipped_roles.is_empty() {
        writer.write_member("skipped_roles", skipped_roles)?;
    }
    writer.write_member("target_facts", target_facts)?;
    writer.write_text("}")
}

struct CanonicalWriter<'s>(ChunkSink<'s>);

impl CanonicalWriter<'_> {
    fn write_text(&mut self, text: &str) -> Result<(), CanonicalMismatch> {
        self.0(text.as_bytes())
    }

    fn write_value<T: Serialize>(&mut self, value: &T) -> Result<(), CanonicalMismatch> {
        self.write_text(&canonical::text_of_parsed(value).map_err(CanonicalMismatch::Json)?)
    }

    /// Writes an object member other than the first.
    fn write_member<T: Serialize>(
        &mut self,
        name: &str,
        value: &T,
    ) -> Result<(), CanonicalMismatch> {
        self.write_text(&format!(",\"{name}\":"))?;
        self.write_value(value)
    }

    /// Writes an object member whose value is a list, item by item.
    fn write_list_member<T: Serialize>(
        &mut self,
        name: &str,
        items: &[T],
    ) -> Result<(), CanonicalMismatch> {
        self.write_text(&format!(",\"{name}\":["))?;
        self.write_separated(items.iter(), |writer, item| writer.write_value(item))?;
        self.write_text("]")
    }

    fn write_separated<I: Iterator>(
        &mut self,
        items: I,
        mut one: impl FnMut(&mut Self, I::Item) -> Result<(), CanonicalMismatch>,
    ) -> Result<(), CanonicalMismatch> {
        for (index, item) in items.enumerate() {
            if index > 0 {
                self.write_text(",")?;
            }
            one(self, item)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn check_accepts_only_serde_jcs_output() {
        let catalog =
            samples::catalog_of(&samples::component(b"x"), &samples::assets(&[b"one", b"two"]));
        assert!(
            catalog.resources.len() + catalog.assets.len() > 2,
            "lists have more than one item"
        );
        let bytes = serde_jcs::to_vec(&catalog).unwrap();
        assert_eq!(write(&catalog).unwrap(), bytes);
        check(&bytes, &catalog).unwrap();
        for at in 0..bytes.len() {
            let mut other = bytes.clone();
            other[at] ^= 1;
            assert!(
                matches!(check(&other, &catalog), Err(CanonicalMismatch::At(found)) if found == at),
                "{at}"
            );
            assert!(
                matches!(check(&bytes[..at], &catalog), Err(CanonicalMismatch::At(found)) if found == at),
                "{at}"
            );
        }
        assert!(
            matches!(check(&[&bytes[..], b" "].concat(), &catalog), Err(CanonicalMismatch::At(found)) if found == bytes.len())
        );
    }
}
