//! Embeds the files of `lab/image` in the binary, so that it can build images without a checkout.

use std::fmt::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let image_dir = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../image");
    println!("cargo::rerun-if-changed=../image");
    let (mut pending, mut files) = (vec![image_dir.clone()], Vec::new());
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            fs::read_dir(&path)?.try_for_each(|entry| entry.map(|entry| pending.push(entry.path())))?
        } else {
            files.push(path)
        }
    }
    files.retain(|file| !file.ends_with("README.md"));
    files.sort();
    let mut list = String::from("&[\n");
    for file in files {
        let mode = if fs::metadata(&file)?.permissions().mode() & 0o100 == 0 { "0o644" } else { "0o755" };
        writeln!(list, "({:?}, {mode}, include_str!({file:?})),", file.strip_prefix(&image_dir)?)?;
    }
    Ok(fs::write(PathBuf::from(env::var("OUT_DIR")?).join("recipe.rs"), list + "]")?)
}
