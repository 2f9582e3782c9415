//! Finds, creates and removes mounts.

use std::fs;

use tonic::Status;

use crate::process::run;

/// Returns the type of the file system that is mounted at the path. It does not touch the path, whose NFS server may be down.
pub fn type_at(path: &str) -> Result<Option<String>, Status> {
    Ok(find(&String::from_utf8_lossy(&fs::read("/proc/self/mounts")?), path).map(str::to_owned))
}

fn find<'a>(table: &'a str, path: &str) -> Option<&'a str> {
    let escaped = path.replace('\\', r"\134").replace(' ', r"\040");
    table.lines().rev().find_map(|line| {
        let mut fields = line.split(' ').skip(1);
        (fields.next()? == escaped).then(|| fields.next())?
    })
}

pub fn mount(kind: &str, options: &[String], source: &str, target: &str) -> Result<(), Status> {
    run("mount", &["--internal-only", "--types", kind, "--options", &options.join(","), "--", source, target])
        .map(drop)
}

/// Succeeds if nothing is mounted there.
pub fn unmount(path: &str) -> Result<(), Status> {
    while type_at(path)?.is_some() {
        nix::mount::umount(path)
            .map_err(|error| Status::internal(format!("cannot unmount {path}: {error}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mount_point_itself_matches() {
        let table = "/dev/vda / ext4 rw 0 0\n/dev/sda /my\\040pods/a xfs rw 0 0\n";
        assert_eq!(
            ["/my pods/a", "/my pods", "/my pods/a/b"].map(|path| find(table, path)),
            [Some("xfs"), None, None]
        );
    }
}
