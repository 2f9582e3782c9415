//! Writes the API reference, one Markdown page for each topic: `docgen [FOLDER]` (default `docs/reference`).

mod api;
mod conditions;
mod enums;
mod fields;
mod markdown;

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

struct Page {
    name: &'static str,
    text: String,
}

fn main() -> ExitCode {
    let folder = std::env::args_os().nth(1).map_or_else(|| PathBuf::from("docs/reference"), PathBuf::from);
    match write(&folder) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Unlike `eprintln!`, this does not panic if standard error is closed.
            let _ = writeln!(std::io::stderr(), "docgen: {}: {error}", folder.display());
            ExitCode::FAILURE
        }
    }
}

fn generate() -> Result<[Page; 2], Box<dyn Error>> {
    Ok([api::page(&seedbed_crds::documented_crds())?, conditions::page()])
}

fn write(folder: &Path) -> Result<(), Box<dyn Error>> {
    std::fs::create_dir_all(folder)?;
    for page in generate()? {
        std::fs::write(folder.join(page.name), page.text)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_links_to_the_specs_that_it_contains() {
        let text = api::page(&seedbed_crds::documented_crds()).unwrap().text;
        assert!(!text.contains("`spec.template.spec."));
        for kind in ["DevCluster", "NodePool"] {
            assert!(text.contains(&format!("See [{kind} spec](#{}-spec).", kind.to_lowercase())), "{kind}");
            assert!(text.contains(&format!("### {kind} spec\n")), "{kind}");
        }
    }

    #[test]
    fn generated_reference_matches_types() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference");
        for page in generate().unwrap() {
            assert!(
                std::fs::read_to_string(folder.join(page.name)).is_ok_and(|found| found == page.text),
                "docs/reference/{} does not match the types: run `make generate` and commit the result",
                page.name
            );
        }
    }
}
