//! Verifies that an edit has its effect and changes nothing else, on generated files.

use formats::guest_file::{GuestFile, Kind};
use formats::section_file::{Dialect, Section, SectionFile};
use formats::vzdump_cron::CronJob;
use formats::{encoding, firewall_file, list, options_file, property_string};

use crate::inputs::{Editor, generate};

const COUNT: usize = 200;

fn texts(is_wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = (&'static str, String)> {
    generate(COUNT).into_iter().filter(move |(name, _)| is_wanted(name))
}

fn section_files() -> impl Iterator<Item = (Dialect, SectionFile, String)> {
    texts(|name| name.ends_with(".cfg") && !["datacenter.cfg", "user.cfg"].contains(&name))
        .map(|(name, text)| (Dialect::of(name), SectionFile::parse(Dialect::of(name), &text), text))
}

/// Asserts that at most one line was changed or added.
fn assert_one_line_differs(before: &str, after: &str) {
    let [old, new] = [before, after].map(|text| text.split_terminator('\n').collect::<Vec<_>>());
    let same_start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let [old, new] = [&old[same_start..], &new[same_start..]];
    assert!(
        new.get(1..).is_none_or(|rest| rest == old || Some(rest) == old.get(1..)),
        "{before:?} became {after:?}"
    );
}

#[test]
fn any_bytes_survive_parsing() {
    let mut editor = Editor(2);
    for (name, text) in generate(COUNT) {
        let mut bytes = text.into_bytes();
        let position = editor.below(bytes.len() + 1);
        bytes.splice(
            position..position,
            editor.pick(&[&b""[..], b"\xfc", b"\xc3", b"\0", "\u{10fefc}".as_bytes()]).to_vec(),
        );
        assert_eq!(encoding::encode(&encoding::decode(&bytes)), bytes);
        assert_eq!(SectionFile::from_bytes(Dialect::of(name), &bytes).to_bytes(), bytes);
        assert_eq!(GuestFile::from_bytes(editor.pick(&[Kind::Qemu, Kind::Lxc]), &bytes).to_bytes(), bytes);
    }
}

#[test]
fn setting_a_value_or_an_id_changes_one_line() {
    let mut editor = Editor(3);
    for (dialect, mut file, text) in section_files() {
        let Some(section) = file.sections_mut().last() else { continue };
        let keys: Vec<_> =
            section.settings().map(|(key, _)| key.to_owned()).chain(["new".to_owned()]).collect();
        let (key, id) = (&keys[editor.below(keys.len())], section.id.clone());
        section.set(key, "changed");
        let edited = file.to_string();
        assert_one_line_differs(&text, &edited);
        assert_eq!(SectionFile::parse(dialect, &edited), file, "{text:?}");
        assert_eq!(file.get(&id).and_then(|section| section.value(key)), Some("changed"), "{text:?}");

        let new_id = format!("{id}1");
        file.get_mut(&id).expect("the section exists").rename(&new_id);
        assert_one_line_differs(&edited, &file.to_string());
        assert!(
            SectionFile::parse(dialect, &file.to_string())
                .sections()
                .any(|section| section.value(key) == Some("changed") && section.id != id)
        );
    }
}

#[test]
fn removing_and_adding_a_section_leaves_the_others_as_they_are() {
    let others = |file: &SectionFile, id: &str| {
        let others = file.sections().filter(|section| section.id != id);
        others.map(|section| section.to_string().trim_end_matches('\n').to_owned()).collect::<Vec<_>>()
    };
    for (dialect, mut file, text) in section_files() {
        let Some(section): Option<Section> = file.sections().next().cloned() else { continue };
        let (id, expected) = (section.id.clone(), others(&file, &section.id));
        assert!(file.remove(&id));
        let removed = file.to_string();
        let mut lines = text.split_inclusive('\n');
        assert!(removed.split_inclusive('\n').all(|kept| lines.any(|line| line == kept)), "{text:?}");
        let reread = SectionFile::parse(dialect, &removed);
        assert_eq!((reread.get(&id), others(&reread, &id)), (None, expected.clone()), "{text:?}");

        file.upsert(section.clone());
        let reread = SectionFile::parse(dialect, &file.to_string());
        assert!(file.to_string().starts_with(&removed), "{text:?}");
        assert_eq!(
            (reread.get(&id).map(Section::to_map), others(&reread, &id)),
            (Some(section.to_map()), expected),
            "{text:?}"
        );
    }
}

#[test]
fn setting_a_value_of_a_guest_changes_one_line() {
    for (name, text) in texts(|name| name.ends_with(".conf")) {
        let kind = if name.starts_with("lxc") { Kind::Lxc } else { Kind::Qemu };
        let mut file = GuestFile::parse(kind, &text);
        file.current_mut().set("onboot", "0");
        assert_one_line_differs(&text, &file.to_string());
        assert_eq!(
            GuestFile::parse(kind, &file.to_string()).current().flag("onboot"),
            Some(false),
            "{text:?}"
        );
    }
}

#[test]
fn editing_an_option_an_item_or_a_property_keeps_the_rest() {
    for (_, text) in texts(|name| name == "datacenter.cfg") {
        let edited = options_file::edit(&text, "keyboard", |value| Some(value.replace("de", "XX")));
        assert_eq!(edited.replace("XX", "de"), text);
        assert_eq!(
            options_file::value(&edited, "keyboard") == Some("XX"),
            options_file::value(&text, "keyboard") == Some("de")
        );
    }
    for (_, text) in texts(|name| name == "list") {
        assert_eq!(list::edit(&text, |item| Some(item.replace("pve1", "new"))), text.replace("pve1", "new"));
        let rest = list::edit(&text, |item| (item != "pve1").then(|| item.to_owned()));
        assert!(list::items(&rest).eq(list::items(&text).skip(1)), "{text:?} became {rest:?}");
    }
    for (_, text) in texts(|name| name == "property string") {
        assert_eq!(
            property_string::edit(&text, "on", |value| Some(format!("x{value}"))),
            text.replace("on=", "on=x")
        );
        let rest = property_string::edit(&text, "on", |_| None);
        assert!(
            property_string::parts(&rest).eq(property_string::parts(&text).filter(|(key, _)| *key != "on"))
        );
    }
}

#[test]
fn added_firewall_rule_is_active_and_all_other_lines_remain() {
    use firewall_file::{FirewallFile, Scope, with_rules_replaced};
    const RULE: &str = "IN ACCEPT -p 112 # marked";
    for (_, text) in texts(|name| name == "firewall/cluster.fw") {
        let edited = with_rules_replaced(&text, "# marked", &[RULE.to_owned()]);
        let rules = FirewallFile::parse(Scope::Cluster, &edited).rules();
        assert_eq!(rules.last().map(|rule| rule.line), Some(RULE), "{text:?}");
        let removed = with_rules_replaced(&edited, "# marked", &[]);
        assert_eq!(removed, edited.replace(&format!("{RULE}\n"), ""));
        let mut remaining = removed.split('\n');
        assert!(
            text.split('\n').all(|line| remaining.any(|other| other == line)),
            "{text:?} became {removed:?}"
        );
    }
}

#[test]
fn editing_a_cron_job_changes_one_option() {
    for (_, text) in texts(|name| name == "vzdump.cron") {
        for (line, job) in text.split('\n').filter_map(|line| Some((line, CronJob::parse(line)?))) {
            assert_eq!(job.edit(|_, value| value.to_owned()), line);
            let mut expected = job.options();
            expected.insert("node".to_owned(), "pve9".to_owned());
            assert_eq!(
                CronJob::parse(&job.with_node("pve9")).map(|job| job.options()),
                Some(expected),
                "{line:?}"
            );
        }
    }
}
