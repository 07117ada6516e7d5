//! Package sources of apt (sources.list(5)), one-line files and deb822, read as apt 2.6 to 3.0 read them: of a field that
//! stands twice the last counts, and a line of blanks ends nothing. A file of somebody else's is given back byte for byte, but for
//! the one entry that is switched off. Pure.

use std::ops::Range;

/// Words of `Enabled` that switch an entry off; with any other one it is in use, as in `no # for now`.
const OFF: [&str; 6] = ["no", "false", "without", "off", "disable", "0"];

/// One entry: a line, or a paragraph.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// Whether apt uses it.
    pub is_enabled: bool,
    /// Where packages come from.
    pub uris: Vec<String>,
    /// As in `trixie-updates`.
    pub suites: Vec<String>,
    /// As in `main`.
    pub components: Vec<String>,
    /// Whose signature counts; `None` where every key of apt does.
    pub signed_by: Option<String>,
    /// Lines of the file.
    lines: Range<usize>,
    /// The line of `Enabled`, and that of the first field: only a paragraph has them.
    enabled_at: Option<usize>,
    field_at: Option<usize>,
}

impl Source {
    /// One that is in use, with one address.
    pub fn new(uri: String, suite: &str, component: String, signed_by: Option<String>) -> Self {
        Self {
            is_enabled: true,
            uris: vec![uri],
            suites: vec![suite.to_owned()],
            components: vec![component],
            signed_by,
            ..Self::default()
        }
    }

    /// Whether one of its addresses is on that host.
    pub fn is_on(&self, host: &str) -> bool {
        self.uris.iter().any(|uri| host_of(uri) == host)
    }

    /// Whether it has this component for packages of this release.
    pub fn offers(&self, release: &str, component: &str) -> bool {
        self.is_enabled
            && self.suites.iter().any(|suite| suite == release)
            && self.components.iter().any(|own| own == component)
    }
}

/// The host of an address: neither scheme, nor user, nor port.
pub fn host_of(uri: &str) -> &str {
    let rest = uri.split_once("://").map_or(uri, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    host.split(':').next().unwrap_or_default()
}

/// Host and path: two entries of which these and the suite are the same must agree in `Signed-By`, or apt reads no source at all.
pub fn place_of(uri: &str) -> &str {
    uri.split_once("://").map_or(uri, |(_, rest)| rest).trim_end_matches('/')
}

/// Whether apt reads a file of `sources.list.d` that has this name.
pub fn is_read(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    (name.ends_with(".list") || name.ends_with(".sources")) && name.chars().all(is_plain)
}

/// The entries of a file, in use or not. What is no entry is passed over: apt itself says what it can't read.
pub fn parse(path: &str, text: &str) -> Vec<Source> {
    let lines: Vec<&str> = text.lines().collect();
    match path.ends_with(".sources") {
        true => paragraphs(&lines).filter_map(|range| paragraph(&lines, range)).collect(),
        false => lines.iter().enumerate().filter_map(|(at, line)| one_line(at, line)).collect(),
    }
}

/// The same file with one entry switched off.
pub fn switched_off(text: &str, source: &Source) -> String {
    let mut after = String::with_capacity(text.len() + 16);
    for (at, line) in text.split_inclusive('\n').enumerate() {
        let end = if line.ends_with("\r\n") { "\r\n" } else { "\n" };
        let is_first_field = source.enabled_at.is_none() && source.field_at == Some(at);
        if source.enabled_at == Some(at) || is_first_field {
            after.push_str("Enabled: no");
            after.push_str(end);
        }
        match source.field_at {
            None if source.lines.contains(&at) => after.extend(["# ", line]),
            Some(_) if source.enabled_at == Some(at) => {}
            _ => after.push_str(line),
        }
    }
    after
}

/// The same file with other words in the entries that are in use. Remarks and blanks stay.
pub fn reworded(path: &str, text: &str, other: impl Fn(&str) -> Option<String>) -> String {
    let sources = parse(path, text);
    let mut after = String::with_capacity(text.len());
    for (at, line) in text.split_inclusive('\n').enumerate() {
        let source = sources.iter().find(|source| source.is_enabled && source.lines.contains(&at));
        let end = source.map_or(0, |_| line.find('#').unwrap_or(line.len()));
        // No blank has to follow the name of a field.
        let is_field =
            source.is_some_and(|source| source.field_at.is_some()) && !line.starts_with([' ', '\t']);
        let begin = line[..end].find(':').filter(|_| is_field).map_or(0, |colon| colon + 1);
        after.push_str(&line[..begin]);
        for part in line[begin..end].split_inclusive(char::is_whitespace) {
            let word = part.trim_end();
            after.push_str(other(word).as_deref().unwrap_or(word));
            after.push_str(&part[word.len()..]);
        }
        after.push_str(&line[end..]);
    }
    after
}

fn paragraphs(lines: &[&str]) -> impl Iterator<Item = Range<usize>> {
    let mut found = Vec::new();
    let mut begin = 0;
    for (at, line) in lines.iter().chain([&""]).enumerate() {
        if line.trim_end_matches('\r').is_empty() {
            found.push(begin..at);
            begin = at + 1;
        }
    }
    found.into_iter()
}

fn paragraph(lines: &[&str], range: Range<usize>) -> Option<Source> {
    let mut fields: Vec<(String, String)> = Vec::new();
    let (mut enabled_at, mut field_at) = (None, None);
    for at in range.clone() {
        let line = lines[at].trim_end_matches('\r');
        if line.starts_with('#') {
            continue;
        }
        if line.starts_with([' ', '\t']) {
            if let Some((_, value)) = fields.last_mut() {
                value.push('\n');
                value.push_str(line);
            }
            continue;
        }
        let Some((key, value)) = line.split_once(':') else { continue };
        let key = key.trim().trim_start_matches('\u{feff}').to_ascii_lowercase();
        field_at = field_at.or(Some(at));
        if key == "enabled" {
            enabled_at = Some(at);
        }
        fields.push((key, value.trim().to_owned()));
    }
    let field =
        |name: &str| fields.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let words = |name: &str| field(name).unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    field("uris").or(field("types"))?;
    Some(Source {
        is_enabled: !field("enabled").is_some_and(|word| OFF.contains(&word.to_ascii_lowercase().as_str())),
        uris: words("uris"),
        suites: words("suites"),
        components: words("components"),
        signed_by: field("signed-by").map(str::to_owned),
        lines: range,
        enabled_at,
        field_at,
    })
}

fn one_line(at: usize, line: &str) -> Option<Source> {
    let line = line.split('#').next().unwrap_or_default().trim();
    let rest = line.strip_prefix("deb-src").or_else(|| line.strip_prefix("deb"))?;
    if !rest.starts_with([' ', '\t', '[']) {
        return None;
    }
    let rest = rest.trim_start();
    let (options, rest) = match rest.strip_prefix('[') {
        Some(options) => options.split_once(']')?,
        None => ("", rest),
    };
    let mut words = rest.split_whitespace().map(str::to_owned);
    let signed_by = options.split_whitespace().find_map(|option| option.strip_prefix("signed-by="));
    Some(Source {
        is_enabled: true,
        uris: vec![words.next()?],
        suites: words.next().into_iter().collect(),
        components: words.collect(),
        signed_by: signed_by.map(str::to_owned),
        lines: at..at + 1,
        ..Source::default()
    })
}

/// An entry as one line, for Proxmox VE 8 and earlier.
pub fn as_line(source: &Source) -> String {
    let options = source.signed_by.as_ref().map_or(String::new(), |key| format!("[signed-by={key}] "));
    let words = source.uris.iter().chain(&source.suites).chain(&source.components);
    format!("deb {options}{}\n", words.map(String::as_str).collect::<Vec<_>>().join(" "))
}

/// An entry as a paragraph.
pub fn as_paragraph(source: &Source) -> String {
    let key = source.signed_by.as_ref().map_or(String::new(), |key| format!("Signed-By: {key}\n"));
    format!(
        "Types: deb\nURIs: {}\nSuites: {}\nComponents: {}\n{key}",
        source.uris.join(" "),
        source.suites.join(" "),
        source.components.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(text: &str) -> Vec<Source> {
        parse("/etc/apt/sources.list.d/a.sources", text)
    }

    const MIXED: &str = "# of the installer\r\nTypes: deb\r\nURIs: https://enterprise.proxmox.com/debian/pve\r\nSuites: trixie\r\nComponents: pve-enterprise\r\n\r\n\
                         # our mirror\r\nTypes: deb\r\nURIs:\r\n http://mirror.example/pve\r\nSuites: trixie\r\nComponents: pve-no-subscription\r\nenabled : False\r\n";

    #[test]
    fn paragraphs_are_read_as_apt_reads_them() {
        let found = sources(MIXED);
        assert_eq!(found.len(), 2);
        assert!(found[0].is_on("enterprise.proxmox.com") && found[0].offers("trixie", "pve-enterprise"));
        assert!(!found[0].offers("bookworm", "pve-enterprise"));
        assert_eq!(found[1].uris, ["http://mirror.example/pve"]);
        assert!(!found[1].is_enabled);
        // apt 2.6.1 uses both.
        let paragraph = "Types: deb\nURIs: http://a.example/x\nSuites: trixie\nComponents: main\n";
        assert!(sources(&format!("{paragraph}Enabled: no # for now\n"))[0].is_enabled);
        assert!(sources(&format!("{paragraph}Enabled: no\nEnabled: yes\n"))[0].is_enabled);
        assert_eq!(sources(&format!("{paragraph} \t\n{paragraph}")).len(), 1);
        assert_eq!(sources("# Types: deb\n# URIs: http://a.example/x\n"), []);
    }

    #[test]
    fn lines_are_read_with_options_and_remarks() {
        let text = "deb [ arch=amd64 signed-by=/x ] http://u@a.example:81/x trixie main contrib # a remark\n\
                    #deb http://b.example/x trixie main\n\tdeb-src http://c.example ./\r\ndebris\ndeb cdrom:[x]/\n";
        let found = parse("/etc/apt/sources.list", text);
        let hosts: Vec<&str> = found.iter().map(|source| host_of(&source.uris[0])).collect();
        assert_eq!(hosts, ["a.example", "c.example", "cdrom"]);
        assert_eq!(found[0].components, ["main", "contrib"]);
        assert_eq!(found[0].signed_by.as_deref(), Some("/x"));
    }

    #[test]
    fn only_the_one_entry_is_switched_off() {
        let off = switched_off(MIXED, &sources(MIXED)[0]);
        assert_eq!(off, MIXED.replacen("Types: deb\r\n", "Enabled: no\r\nTypes: deb\r\n", 1));
        assert!(!sources(&off)[0].is_enabled);
        let text = "Types: deb\nEnabled: yes\nURIs: http://a.example/x\nSuites: trixie\nComponents: main";
        assert_eq!(switched_off(text, &sources(text)[0]), text.replace("yes", "no"));
        let list = "deb http://a.example/x trixie main\ndeb http://b.example/x trixie main\r\n";
        let found = parse("a.list", list);
        assert_eq!(switched_off(list, &found[1]), list.replace("deb http://b", "# deb http://b"));
    }

    #[test]
    fn an_entry_that_is_written_reads_back() {
        let key = Some("/x.gpg".to_owned());
        let source = Source::new("http://a.example/x".to_owned(), "trixie", "main".to_owned(), key);
        let shown =
            |found: &[Source]| format!("{:?}", (&found[0].uris, &found[0].suites, &found[0].signed_by));
        assert_eq!(shown(&sources(&as_paragraph(&source))), shown(std::slice::from_ref(&source)));
        assert_eq!(shown(&parse("a.list", &as_line(&source))), shown(&[source]));
    }

    #[test]
    fn names_that_apt_passes_over() {
        for (name, is_it) in
            [("a.list", true), ("A_b-1.sources", true), ("a.sources.bak", false), ("a b.list", false)]
        {
            assert_eq!(is_read(name), is_it, "{name}");
        }
    }
}
