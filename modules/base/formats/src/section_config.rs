//! Files of sections, such as `storage.cfg` and `jobs.cfg`, with each section's own text: what is not changed stays byte for byte
//! (PVE/SectionConfig.pm).

/// A section as its file has it.
#[derive(Clone, Copy, Debug)]
pub struct Section<'t> {
    /// Its type, as in `dir`.
    pub kind: &'t str,
    /// Its name.
    pub id: &'t str,
    /// All its lines.
    pub text: &'t str,
}

/// A file as text that [`encode`] turns back into the same bytes, whatever its encoding: Proxmox VE writes some comments in Latin-1.
/// Only lines of white space change, to empty ones, since they end a section too.
pub fn decode(bytes: &[u8]) -> String {
    let lines = bytes
        .split(|byte| *byte == b'\n')
        .map(|line| if line.trim_ascii().is_empty() { &[][..] } else { line });
    Vec::from_iter(lines).join(&b'\n').into_iter().map(char::from).collect()
}

/// The bytes of a text from [`decode`].
pub fn encode(text: &str) -> Vec<u8> {
    text.chars().map(|letter| u8::try_from(letter).unwrap_or(b'?')).collect()
}

/// The sections of a file.
pub fn sections(text: &str) -> impl Iterator<Item = Section<'_>> {
    text.split("\n\n").filter_map(Section::read)
}

/// The section of a name.
pub fn find<'t>(text: &'t str, id: &str) -> Option<Section<'t>> {
    sections(text).find(|section| section.id == id)
}

/// The file with this section in place of the one of its name, or behind all others.
pub fn put(text: &str, section: &str) -> String {
    let (id, section) = (Section::read(section).map(|new| new.id), section.trim_matches('\n'));
    let mut parts: Vec<&str> =
        text.split("\n\n").map(|part| part.trim_matches('\n')).filter(|part| !part.is_empty()).collect();
    match parts.iter_mut().find(|part| Section::read(part).is_some_and(|old| Some(old.id) == id)) {
        Some(part) => *part = section,
        None => parts.push(section),
    }
    parts.join("\n\n") + "\n\n"
}

/// The text of a section with this value at a key, or without the key.
pub fn with_value(section: &str, key: &str, value: Option<&str>) -> String {
    let kept = section.lines().filter(|line| !line.is_empty() && value_in(line, key).is_none());
    let new = value.map(|value| format!("\t{key} {value}"));
    kept.chain(new.as_deref()).collect::<Vec<_>>().join("\n")
}

impl<'t> Section<'t> {
    /// Reads the text of one.
    pub fn read(text: &'t str) -> Option<Self> {
        let mut lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
        let (kind, id) = lines.next()?.split_once(": ")?;
        Some(Self { kind, id: id.trim(), text })
    }

    /// A setting; empty where the key stands alone.
    pub fn value(&self, key: &str) -> Option<&'t str> {
        self.text.lines().find_map(|line| value_in(line, key))
    }

    /// Whether a switch is on.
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
    fn one_section_changes_and_the_others_stay() {
        let nas = with_value(find(FILE, "nas").unwrap().text, "nodes", Some("a,b"));
        let changed = "# ours\ndir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tnodes-too b\n\tnodes a,b\n\n";
        assert_eq!(put(FILE, &nas), changed);
        assert_eq!(put(changed, "dir: new\n\tpath /srv\n"), format!("{changed}dir: new\n\tpath /srv\n\n"));
        assert_eq!(put("", &with_value(&nas, "nodes", None)), "nfs: nas\n\tnodes-too b\n\n");
    }
}
