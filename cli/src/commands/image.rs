//! The command `image load`: copies images to the instance's registry.

use std::{path::Path, process::Command};

use seedbed_seed::{Instance, Outcome};
use tempfile::TempDir;

use crate::{console::Console, error::Error};

/// Programs that may have the image.
const TOOLS: [&str; 2] = ["docker", "podman"];

/// Loads the images of an archive, or the image with that name in Docker or Podman.
pub(super) fn load(instance: &Instance, image: &str, console: &Console) -> Result<(), Error> {
    let settings = instance.existing_settings()?;
    let names = if Path::new(image).is_file() {
        instance.load_images(&settings, Path::new(image))?
    } else {
        let tool = find_tool(image)?;
        // /tmp can be in memory, and images can be large.
        let dir = TempDir::with_prefix_in("seedbed-", "/var/tmp")
            .map_err(Error::file("create a directory in", "/var/tmp"))?;
        let archive = dir.path().join("image.tar");
        let status = Command::new(tool)
            .args(["save", "--output"])
            .arg(&archive)
            .arg(image)
            .status()
            .map_err(Error::run(tool))?;
        if !status.success() {
            return Err(Error::Step { what: format!("{tool} save {image}"), status: status.to_string() });
        }
        instance.load_images(&settings, &archive)?
    };
    let what = format!("{}, available to all clusters of {instance}", names.join(", "));
    console.print_outcome("loaded", &Outcome::Changed(what));
    Ok(())
}

/// Returns the program that has the image. The error contains the answer of each, which may be a missing permission.
fn find_tool(image: &str) -> Result<&'static str, Error> {
    let mut answers = Vec::new();
    for tool in TOOLS {
        match Command::new(tool).args(["image", "inspect", image]).output() {
            Ok(output) if output.status.success() => return Ok(tool),
            Ok(output) => answers.push(format!("{tool}: {}", String::from_utf8_lossy(&output.stderr).trim())),
            Err(error) => answers.push(format!("{tool}: {error}")),
        }
    }
    Err(Error::Unexpected {
        what: image.to_owned(),
        found: format!("neither a file nor an image ({})", answers.join("; ")),
        expected: format!("an archive, or the name of an image that {} has", TOOLS.join(" or ")),
    })
}
