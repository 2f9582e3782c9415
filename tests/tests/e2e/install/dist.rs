//! The files that users install.

use std::path::PathBuf;
use std::{env, fs};

use seedbed_tests::repository_root;

use crate::environment::print_progress;
use crate::terminal::Terminal;
use crate::versions;

pub struct Dist {
    pub dir: PathBuf,
    /// The file name of the packed release.
    pub pack: String,
}

impl Dist {
    /// Builds the files, unless `SEEDBED_TEST_DIST` names their directory. A relative path starts at the repository.
    pub fn provide(t: &Terminal) -> Self {
        let named = env::var_os("SEEDBED_TEST_DIST").filter(|dir| !dir.is_empty());
        let dir = named.unwrap_or_else(|| {
            print_progress("building the packages");
            t.program(repository_root().join("hack/dist")).text().into()
        });
        let dir = repository_root().join(dir);
        assert!(dir.is_dir(), "found no directory {}", dir.display());
        Self { dir, pack: format!("seedbed-release-{}.tar.zst", versions::default()) }
    }

    /// Returns the only file whose name ends with this text.
    pub fn file_ending_with(&self, suffix: &str) -> PathBuf {
        let paths = fs::read_dir(&self.dir).unwrap().map(|entry| entry.unwrap().path());
        let mut found: Vec<PathBuf> = paths.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
        assert_eq!(found.len(), 1, "expected one *{suffix} in {}", self.dir.display());
        found.remove(0)
    }
}
