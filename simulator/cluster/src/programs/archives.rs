//! `tar`, `base64`, and `find` as it selects the files for an archive.

use std::io;

use base64::prelude::{BASE64_STANDARD, Engine};
use host::FileKind;

use super::{Ran, print};
use crate::node::tree::descendants;
use crate::process::Process;

pub fn run(process: &Process, program: &str, args: &[&str], input: &str) -> Ran {
    match (program, args) {
        ("base64", ["--wrap=0"]) => print(&BASE64_STANDARD.encode(input)),
        ("tar", ["--create", "--gzip", "--file", archive, "--directory", "/", directory]) => {
            process.write_in_place(archive, pack(process, &[directory])?).and_then(|()| print(""))
        }
        // A simulated node has only small regular files, which are all packed. The listing would add nothing.
        ("find", ["-H", .., "-printf", _]) => print(""),
        ("find", ["-L", paths @ .., "-xtype", "l", "-prune", ",", "-type", "f", "-size", _, "-print0"]) => {
            print(&paths.iter().map(|path| path.trim_matches('/')).collect::<Vec<_>>().join("\0"))
        }
        ("tar", ["--create", "--null", .., "--files-from=-"]) => {
            let archive = pack(process, &input.split('\0').collect::<Vec<_>>())?;
            print(&String::from_utf8(archive).map_err(io::Error::other)?)
        }
        _ => Ok(None),
    }
}

/// Returns an uncompressed archive of the files at or below these paths, which are relative to the root.
fn pack(process: &Process, paths: &[&str]) -> io::Result<Vec<u8>> {
    let (world, mut archive) = (process.enter()?, tar::Builder::new(Vec::new()));
    let shared = world.pmxcfs(process.node).map(|pmxcfs| &pmxcfs.database.tree);
    for tree in [Some(&world.nodes[process.node].disk.tree), shared].into_iter().flatten() {
        for root in paths.iter().map(|path| format!("/{path}")) {
            let entries = tree.get_key_value(root.as_str()).into_iter().chain(descendants(tree, &root));
            for (path, entry) in entries.filter(|(_, entry)| entry.kind == FileKind::File) {
                let mut header = tar::Header::new_gnu();
                header.set_mode(entry.mode);
                header.set_size(entry.data.len() as u64);
                archive.append_data(&mut header, &path[1..], &*entry.data)?;
            }
        }
    }
    archive.into_inner()
}
