//! Compiles the libraries that the lab preloads into its servers.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    for name in ["admission", "clock"] {
        compile_library(&format!("{name}.c"), &out.join(format!("{name}.so")))?;
    }
    Ok(())
}

/// Compiles a library that the binary embeds, so that running the lab needs no compiler. The file
/// is empty for a system other than Linux, where the lab does not run.
fn compile_library(source: &str, library: &Path) -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={source}");
    if env::var("CARGO_CFG_TARGET_OS")? != "linux" {
        return Ok(fs::write(library, "")?);
    }

    // This is C23. Releases are built on Debian 12 for its older C library, and its GCC has only this name.
    let mut compiler = cc::Build::new()
        .std("gnu2x")
        .opt_level(2)
        .try_get_compiler()?
        .to_command();
    compiler.args(["-shared", "-fPIC", source, "-o"]);
    if !compiler.arg(library).status()?.success() {
        return Err(format!("{source} could not be compiled").into());
    }
    Ok(())
}
