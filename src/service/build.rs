//! Generates the list of migrations.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    Ok(fs::write(out.join("migrations.rs"), migrations()?)?)
}

/// Embeds every file in `migrations/`, so that a new migration cannot be left out of the binary.
fn migrations() -> Result<String, Box<dyn Error>> {
    println!("cargo::rerun-if-changed=migrations");

    let mut code = String::new();
    for dialect in ["mysql", "postgres", "sqlite"] {
        let mut files = Vec::new();
        for entry in fs::read_dir(Path::new("migrations").join(dialect))? {
            files.push(entry?.file_name().to_string_lossy().into_owned());
        }
        files.sort();

        writeln!(code, "const {}: &[Script] = &[", dialect.to_uppercase())?;
        for stem in files.iter().filter_map(|file| file.strip_suffix(".sql")) {
            let path = format!("/migrations/{dialect}/{stem}.sql");
            let parts = stem
                .split_once('_')
                .and_then(|(number, name)| Some((number.parse::<u32>().ok()?, name)));
            let (version, name) = parts.ok_or(format!("{path} must be named NUMBER_NAME.sql"))?;
            let sql = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))");
            writeln!(
                code,
                "Script {{ version: {version}, name: {name:?}, sql: {sql} }},"
            )?;
        }
        writeln!(code, "];")?;
    }
    Ok(code)
}
