//! Replays what OpenZFS printed in the lab's scenario `zfs`. Each file in `zfs/` is one state of the pool `tank`, with
//! lines of the form `$ COMMAND`, each followed by its output.

use crate::Fake;

fn recording(name: &str) -> Vec<(String, String)> {
    let path = format!("{}/zfs/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the state should have a recording");
    let mut commands: Vec<(String, String)> = Vec::new();
    for line in text.split_inclusive('\n') {
        match line.strip_prefix("$ ") {
            Some(command) => commands.push((command.trim_end().to_owned(), String::new())),
            None => commands.last_mut().expect("a recording should start with a command").1.push_str(line),
        }
    }
    commands
}

/// Puts the node into a recorded state.
pub fn replay(fake: &Fake, name: &str) {
    for (command, output) in recording(name) {
        match command.strip_prefix("cat ") {
            Some(path) => fake.write(path, output),
            None => fake.answer(&command, 0, &output),
        }
    }
}

/// Returns the list of datasets and snapshots in a recorded state.
pub fn datasets(name: &str) -> String {
    output(name, "volume,snapshot")
}

/// Returns the output of the command that contains `text`, in a recorded state.
pub fn output(name: &str, text: &str) -> String {
    let found = recording(name).into_iter().find(|(command, _)| command.contains(text));
    found.expect("the recording should have the command").1
}

/// Makes each member list the datasets of a recorded state. The first is the node itself.
pub fn replay_datasets(fake: &Fake, members: &[(&'static str, &str)]) {
    answer_properties(fake, &[]);
    let listings: Vec<_> =
        members.iter().map(|(member, name)| (format!("={member} "), datasets(name))).collect();
    fake.on(move |_, cmd| {
        let line = Some(cmd.line()).filter(|line| line.contains("volume,snapshot"))?;
        let (_, text) = listings.iter().find(|(alias, _)| cmd.program == "zfs" || line.contains(alias))?;
        Some(Ok(crate::success(text.clone())))
    });
}

/// Answers `zfs get` on every member. A dataset is neither a clone nor encrypted, unless `exceptions` has a row with the
/// member, the dataset, a property and its value.
pub fn answer_properties(fake: &Fake, exceptions: &[[&'static str; 4]]) {
    let exceptions = exceptions.to_vec();
    fake.on(move |machine, cmd| {
        let start = cmd.args.iter().position(|arg| arg == "origin,encryption,keystatus")?;
        let member = cmd.args.iter().find_map(|arg| arg.strip_prefix("HostKeyAlias="));
        let member = member.unwrap_or(&machine.hostname);
        let mut text = String::new();
        for name in &cmd.args[start + 1..] {
            for (property, default) in [("origin", "-"), ("encryption", "off"), ("keystatus", "available")] {
                let row = exceptions.iter().find(|row| row[..3] == [member, name, property]);
                text.push_str(&format!("{name}\t{property}\t{}\n", row.map_or(default, |row| row[3])));
            }
        }
        Some(Ok(crate::success(text)))
    });
}
