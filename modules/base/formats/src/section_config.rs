//! Edits section files such as `storage.cfg` and `jobs.cfg` (PVE/SectionConfig.pm). Each section retains its original
//! text, so unchanged sections are preserved byte for byte.

/// A section with its original text.
#[derive(Clone, Copy, Debug)]
pub struct Section<'t> {
    /// The section type, such as `dir`.
    pub kind: &'t str,
    /// The section name.
    pub id: &'t str,
    /// All lines of the section.
    pub text: &'t str,
}

/// Decodes a file so that [`encode`] restores the same bytes regardless of the encoding. This is needed because Proxmox
/// VE writes some comments in Latin-1. The only change is that whitespace-only lines become empty, since they also end
/// a section.
pub fn decode(bytes: &[u8]) -> String {
    let lines = bytes
        .split(|byte| *byte == b'\n')
        .map(|line| if line.trim_ascii().is_empty() { &[][..] } else { line });
    Vec::from_iter(lines).join(&b'\n').into_iter().map(char::from).collect()
}

/// Converts text from [`decode`] back to bytes.
pub fn encode(text: &str) -> Vec<u8> {
    text.chars().map(|character| u8::try_from(character).unwrap_or(b'?')).collect()
}

/// Returns the sections of a file.
pub fn sections(text: &str) -> impl Iterator<Item = Section<'_>> {
    text.split("\n\n").filter_map(Section::parse)
}

/// Returns the section with the given name.
pub fn find<'t>(text: &'t str, id: &str) -> Option<Section<'t>> {
    sections(text).find(|section| section.id == id)
}

/// Returns the file's text with `section` replacing the section of the same name, or appended if there is none.
pub fn upsert(text: &str, section: &str) -> String {
    let (id, section) = (Section::parse(section).map(|parsed| parsed.id), section.trim_matches('\n'));
    let mut blocks: Vec<&str> =
        text.split("\n\n").map(|block| block.trim_matches('\n')).filter(|block| !block.is_empty()).collect();
    match blocks
        .iter_mut()
        .find(|block| Section::parse(block).is_some_and(|existing| Some(existing.id) == id))
    {
        Some(block) => *block = section,
        None => blocks.push(section),
    }
    blocks.join("\n\n") + "\n\n"
}

/// Returns a section's text with `key` set to `value`, or removed if `value` is `None`.
pub fn with_value(section: &str, key: &str, value: Option<&str>) -> String {
    let other_lines = section.lines().filter(|line| !line.is_empty() && value_in(line, key).is_none());
    let new_line = value.map(|value| format!("\t{key} {value}"));
    other_lines.chain(new_line.as_deref()).collect::<Vec<_>>().join("\n")
}

impl<'t> Section<'t> {
    /// Parses the text of a single section.
    pub fn parse(text: &'t str) -> Option<Self> {
        let mut lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
        let (kind, id) = lines.next()?.split_once(": ")?;
        Some(Self { kind, id: id.trim(), text })
    }

    /// Returns the value of a setting, which is empty for a key without a value.
    pub fn value(&self, key: &str) -> Option<&'t str> {
        self.text.lines().find_map(|line| value_in(line, key))
    }

    /// Returns whether a boolean setting is enabled.
    pub fn is_set(&self, key: &str) -> bool {
        self.value(key).is_some_and(|value| value != "0")
    }
}

fn value_in<'t>(line: &'t str, key: &str) -> Option<&'t str> {
    let rest = line.strip_prefix([' ', '\t'])?.trim().strip_prefix(key)?;
    (rest.is_empty() || rest.starts_with([' ', '\t'])).then(|| rest.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "# ours\ndir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tnodes a\n\tnodes-too b\n";

    #[test]
    fn editing_one_section_preserves_the_others() {
        let nas = with_value(find(FILE, "nas").unwrap().text, "nodes", Some("a,b"));
        let changed = "# ours\ndir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tnodes-too b\n\tnodes a,b\n\n";
        assert_eq!(upsert(FILE, &nas), changed);
        assert_eq!(upsert(changed, "dir: new\n\tpath /srv\n"), format!("{changed}dir: new\n\tpath /srv\n\n"));
        assert_eq!(upsert("", &with_value(&nas, "nodes", None)), "nfs: nas\n\tnodes-too b\n\n");
    }
}
