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
    let listings =
        Vec::from_iter(members.iter().map(|(member, name)| (format!("={member} "), datasets(name))));
    fake.on(move |_, cmd| {
        let line = Some(cmd.line()).filter(|line| line.contains("volume,snapshot"))?;
        let (_, text) = listings.iter().find(|(alias, _)| cmd.program == "zfs" || line.contains(alias))?;
        Some(Ok(crate::success(text.clone())))
    });
}
