//! Renders corosync.conf byte for byte like `write_conf` in Proxmox VE, so that versions written by this collection and
//! by Proxmox VE differ only in what was actually changed.

use super::{Entry, Section};

pub(super) fn document(root: &Section) -> String {
    let mut text = String::new();
    write_section(root, "", &mut text);
    text
}

fn write_section(parent: &Section, indent: &str, text: &mut String) {
    for (key, entry) in &parent.entries {
        match entry {
            Entry::Value(value) => text.push_str(&format!("{indent}{key}: {value}\n")),
            Entry::Sections(sections) => {
                let mut sections: Vec<&Section> = sections.iter().collect();
                sections.sort_by(|a, b| a.sort_key().cmp(b.sort_key()));
                for child in sections {
                    text.push_str(&format!("{indent}{key} {{\n"));
                    write_section(child, &format!("{indent}  "), text);
                    text.push_str(&format!("{indent}}}\n"));
                    if indent.is_empty() {
                        text.push('\n');
                    }
                }
            }
        }
    }
}
