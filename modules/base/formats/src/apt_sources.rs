//! Parses and edits APT sources (sources.list(5)) in the one-line and deb822 formats.
//!
//! Parsing follows apt 2.6 to 3.0: if a field is repeated, the last occurrence wins, and a line that contains only
//! whitespace does not end a stanza. Disabling an entry preserves the rest of the file byte for byte.

use std::ops::Range;

/// The values of `Enabled` that disable an entry. Any other value, even `no # for now`, leaves it enabled.
const DISABLED_VALUES: [&str; 6] = ["no", "false", "without", "off", "disable", "0"];

/// A source entry: a line in the one-line format, or a deb822 stanza.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// Whether apt uses the entry.
    pub is_enabled: bool,
    /// The repository URIs.
    pub uris: Vec<String>,
    /// The suites, such as `trixie-updates`.
    pub suites: Vec<String>,
    /// The components, such as `main`.
    pub components: Vec<String>,
    /// The key that must have signed the repository, or `None` if any key that apt trusts is accepted.
    pub signed_by: Option<String>,
    /// The lines that the entry occupies in its file.
    lines: Range<usize>,
    /// The indices of the `Enabled` line and of the first field. Both are `None` in the one-line format.
    enabled_line: Option<usize>,
    first_field_line: Option<usize>,
}

impl Source {
    /// Creates an enabled entry with a single URI.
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

    /// Returns whether any of the entry's URIs points to `host`.
    pub fn uses_host(&self, host: &str) -> bool {
        self.uris.iter().any(|uri| host_of(uri) == host)
    }

    /// Returns whether the entry is enabled and provides `component` for `release`.
    pub fn provides(&self, release: &str, component: &str) -> bool {
        self.is_enabled
            && self.suites.iter().any(|suite| suite == release)
            && self.components.iter().any(|candidate| candidate == component)
    }
}

/// Returns the host of a URI, without the scheme, user or port.
pub fn host_of(uri: &str) -> &str {
    let rest = uri.split_once("://").map_or(uri, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    host.split(':').next().unwrap_or_default()
}

/// Returns a URI without its scheme and trailing slashes. Entries with the same host, path and suite must have the same
/// `Signed-By`; otherwise apt rejects all sources.
pub fn host_and_path(uri: &str) -> &str {
    uri.split_once("://").map_or(uri, |(_, rest)| rest).trim_end_matches('/')
}

/// Returns whether apt reads a file with this name in `sources.list.d`.
pub fn is_source_file_name(name: &str) -> bool {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "_-.".contains(character);
    (name.ends_with(".list") || name.ends_with(".sources")) && name.chars().all(is_allowed)
}

/// Parses all entries of a file, including disabled ones. Malformed entries are skipped, because apt reports them
/// itself.
pub fn parse(path: &str, text: &str) -> Vec<Source> {
    let lines: Vec<&str> = text.lines().collect();
    if path.ends_with(".sources") {
        stanza_ranges(&lines).filter_map(|range| parse_stanza(&lines, range)).collect()
    } else {
        lines.iter().enumerate().filter_map(|(index, line)| parse_line(index, line)).collect()
    }
}

/// Returns the file's text with `source` disabled.
pub fn disable_entry(text: &str, source: &Source) -> String {
    let mut edited = String::with_capacity(text.len() + 16);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let line_ending = if line.ends_with("\r\n") { "\r\n" } else { "\n" };
        let is_first_field = source.enabled_line.is_none() && source.first_field_line == Some(index);
        if source.enabled_line == Some(index) || is_first_field {
            edited.push_str("Enabled: no");
            edited.push_str(line_ending);
        }
        match source.first_field_line {
            None if source.lines.contains(&index) => edited.extend(["# ", line]),
            Some(_) if source.enabled_line == Some(index) => {}
            _ => edited.push_str(line),
        }
    }
    edited
}

/// Passes each token of the enabled entries to `replacement` and returns the updated text. A token is kept if
/// `replacement` returns `None`. Comments and whitespace are preserved.
pub fn replace_tokens(path: &str, text: &str, replacement: impl Fn(&str) -> Option<String>) -> String {
    let sources = parse(path, text);
    let mut edited = String::with_capacity(text.len());
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let source = sources.iter().find(|source| source.is_enabled && source.lines.contains(&index));
        let end = source.map_or(0, |_| line.find('#').unwrap_or(line.len()));
        // The colon after a field name does not have to be followed by a space.
        let is_field =
            source.is_some_and(|source| source.first_field_line.is_some()) && !line.starts_with([' ', '\t']);
        let start = line[..end].find(':').filter(|_| is_field).map_or(0, |colon| colon + 1);
        edited.push_str(&line[..start]);
        for chunk in line[start..end].split_inclusive(char::is_whitespace) {
            let token = chunk.trim_end();
            edited.push_str(replacement(token).as_deref().unwrap_or(token));
            edited.push_str(&chunk[token.len()..]);
        }
        edited.push_str(&line[end..]);
    }
    edited
}

fn stanza_ranges(lines: &[&str]) -> impl Iterator<Item = Range<usize>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for (index, line) in lines.iter().chain([&""]).enumerate() {
        if line.trim_end_matches('\r').is_empty() {
            ranges.push(start..index);
            start = index + 1;
        }
    }
    ranges.into_iter()
}

fn parse_stanza(lines: &[&str], range: Range<usize>) -> Option<Source> {
    let mut fields: Vec<(String, String)> = Vec::new();
    let (mut enabled_line, mut first_field_line) = (None, None);
    for index in range.clone() {
        let line = lines[index].trim_end_matches('\r');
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
        first_field_line = first_field_line.or(Some(index));
        if key == "enabled" {
            enabled_line = Some(index);
        }
        fields.push((key, value.trim().to_owned()));
    }
    let field =
        |name: &str| fields.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let list_field =
        |name: &str| field(name).unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    field("uris").or(field("types"))?;
    Some(Source {
        is_enabled: !field("enabled")
            .is_some_and(|setting| DISABLED_VALUES.contains(&setting.to_ascii_lowercase().as_str())),
        uris: list_field("uris"),
        suites: list_field("suites"),
        components: list_field("components"),
        signed_by: field("signed-by").map(str::to_owned),
        lines: range,
        enabled_line,
        first_field_line,
    })
}

fn parse_line(index: usize, line: &str) -> Option<Source> {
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
    let mut tokens = rest.split_whitespace().map(str::to_owned);
    let signed_by = options.split_whitespace().find_map(|option| option.strip_prefix("signed-by="));
    Some(Source {
        is_enabled: true,
        uris: vec![tokens.next()?],
        suites: tokens.next().into_iter().collect(),
        components: tokens.collect(),
        signed_by: signed_by.map(str::to_owned),
        lines: index..index + 1,
        ..Source::default()
    })
}

/// Formats an entry in the one-line format, which Proxmox VE 8 and earlier use.
pub fn format_line(source: &Source) -> String {
    let options = source.signed_by.as_ref().map_or(String::new(), |key| format!("[signed-by={key}] "));
    let tokens = source.uris.iter().chain(&source.suites).chain(&source.components);
    format!("deb {options}{}\n", tokens.map(String::as_str).collect::<Vec<_>>().join(" "))
}

/// Formats an entry as a deb822 stanza.
pub fn format_stanza(source: &Source) -> String {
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
    fn stanzas_are_parsed_the_way_apt_parses_them() {
        let entries = sources(MIXED);
        assert_eq!(entries.len(), 2);
        assert!(
            entries[0].uses_host("enterprise.proxmox.com") && entries[0].provides("trixie", "pve-enterprise")
        );
        assert!(!entries[0].provides("bookworm", "pve-enterprise"));
        assert_eq!(entries[1].uris, ["http://mirror.example/pve"]);
        assert!(!entries[1].is_enabled);
        // apt 2.6.1 treats both of the following entries as enabled.
        let stanza = "Types: deb\nURIs: http://a.example/x\nSuites: trixie\nComponents: main\n";
        assert!(sources(&format!("{stanza}Enabled: no # for now\n"))[0].is_enabled);
        assert!(sources(&format!("{stanza}Enabled: no\nEnabled: yes\n"))[0].is_enabled);
        assert_eq!(sources(&format!("{stanza} \t\n{stanza}")).len(), 1);
        assert_eq!(sources("# Types: deb\n# URIs: http://a.example/x\n"), []);
    }

    #[test]
    fn one_line_entries_may_have_options_and_comments() {
        let text = "deb [ arch=amd64 signed-by=/x ] http://u@a.example:81/x trixie main contrib # a remark\n\
                    #deb http://b.example/x trixie main\n\tdeb-src http://c.example ./\r\ndebris\ndeb cdrom:[x]/\n";
        let entries = parse("/etc/apt/sources.list", text);
        let hosts: Vec<&str> = entries.iter().map(|source| host_of(&source.uris[0])).collect();
        assert_eq!(hosts, ["a.example", "c.example", "cdrom"]);
        assert_eq!(entries[0].components, ["main", "contrib"]);
        assert_eq!(entries[0].signed_by.as_deref(), Some("/x"));
    }

    #[test]
    fn disabling_an_entry_preserves_the_rest_of_the_file() {
        let disabled = disable_entry(MIXED, &sources(MIXED)[0]);
        assert_eq!(disabled, MIXED.replacen("Types: deb\r\n", "Enabled: no\r\nTypes: deb\r\n", 1));
        assert!(!sources(&disabled)[0].is_enabled);
        let text = "Types: deb\nEnabled: yes\nURIs: http://a.example/x\nSuites: trixie\nComponents: main";
        assert_eq!(disable_entry(text, &sources(text)[0]), text.replace("yes", "no"));
        let list = "deb http://a.example/x trixie main\ndeb http://b.example/x trixie main\r\n";
        let entries = parse("a.list", list);
        assert_eq!(disable_entry(list, &entries[1]), list.replace("deb http://b", "# deb http://b"));
    }

    #[test]
    fn formatted_entry_round_trips() {
        let key = Some("/x.gpg".to_owned());
        let source = Source::new("http://a.example/x".to_owned(), "trixie", "main".to_owned(), key);
        let summary = |entries: &[Source]| {
            format!("{:?}", (&entries[0].uris, &entries[0].suites, &entries[0].signed_by))
        };
        assert_eq!(summary(&sources(&format_stanza(&source))), summary(std::slice::from_ref(&source)));
        assert_eq!(summary(&parse("a.list", &format_line(&source))), summary(&[source]));
    }

    #[test]
    fn file_names_that_apt_ignores_are_rejected() {
        for (name, expected) in
            [("a.list", true), ("A_b-1.sources", true), ("a.sources.bak", false), ("a b.list", false)]
        {
            assert_eq!(is_source_file_name(name), expected, "{name}");
        }
    }
}
