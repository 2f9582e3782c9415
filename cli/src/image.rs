//! The command `image load`: copies images to the instance's registry.

use std::{
    fs,
    path::{Path, PathBuf},
};

use seedbed_seed::{Instance, Outcome, ProgressReporter as _};

use crate::{console::Console, error::Error, privileges::as_invoking_user};

/// Programs that may have the image.
const TOOLS: [&str; 2] = ["docker", "podman"];

/// Loads the images of an archive, or the image with that name in Docker or Podman.
pub(crate) fn load(instance: &Instance, image: &str, console: &mut Console) -> Result<(), Error> {
    let settings = instance.existing_settings()?;
    let saved = if Path::new(image).is_file() { None } else { Some(SavedImage::new(image)?) };
    let archive = saved.as_ref().map_or(Path::new(image), |saved| &saved.0);
    let names = instance.load_images(&settings, archive)?;
    let what = format!("{}, available to all clusters of {instance}", names.join(", "));
    console.finish("loaded", &Outcome::Changed(what));
    Ok(())
}

/// An archive with an image of Docker or Podman, which exists until this value is dropped.
struct SavedImage(PathBuf);

impl SavedImage {
    fn new(image: &str) -> Result<Self, Error> {
        let tool = find_tool(image)?;
        let saved = Self(std::env::temp_dir().join(format!("seedbed-image-{}.tar", std::process::id())));
        let mut command = as_invoking_user(tool);
        command.arg("save").arg("--output").arg(&saved.0).arg(image);
        let status = command.status().map_err(|source| Error::Run { program: tool.to_owned(), source })?;
        if status.success() {
            return Ok(saved);
        }
        Err(Error::Step { what: format!("{tool} save {image}"), status: status.to_string() })
    }
}

impl Drop for SavedImage {
    fn drop(&mut self) {
        // A failed `save` may have written nothing.
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns the program that has the image. The error contains the answer of each, which may be a missing permission.
fn find_tool(image: &str) -> Result<&'static str, Error> {
    let mut answers = Vec::new();
    for tool in TOOLS {
        match as_invoking_user(tool).args(["image", "inspect", image]).output() {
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
