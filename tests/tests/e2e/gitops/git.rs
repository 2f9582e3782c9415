//! Edits and commits the files of the repository in the current directory.
//!
//! An edit fails the case if it does not find its text. Otherwise, a change of `config/gitops` could leave a check with nothing to test.

use crate::environment::print_progress;
use crate::terminal::Terminal;

/// Creates a repository with `gitops init` in the case's temporary directory, and enters it.
pub fn init(t: &mut Terminal, name: &str) {
    t.seedbed("gitops init").arg(t.path(name)).run();
    enter(t, name);
}

/// Changes to a repository in the case's temporary directory, and prepares it for commits.
pub fn enter(t: &mut Terminal, name: &str) {
    t.cd(t.path(name));
    for setting in ["user.name test", "user.email test@example.com", "commit.gpgSign false"] {
        t.command("git config").words(setting).run();
    }
}

#[track_caller]
pub fn commit(t: &Terminal, message: &str) {
    t.command("git add --all").text();
    t.command("git commit --quiet --message").arg(message).text();
    print_progress(&format!("committed: {message}"));
}

pub fn commit_nothing(t: &Terminal) {
    t.command("git commit --quiet --allow-empty --message Nothing").run();
}

/// Reverts the last commit.
pub fn revert(t: &Terminal) {
    t.command("git revert --no-edit HEAD").run();
}

/// Returns the hash of a branch or of `HEAD`.
pub fn hash(t: &Terminal, revision: &str) -> String {
    t.command("git rev-parse").arg(revision).text()
}

/// Replaces each occurrence of a text in a file.
#[track_caller]
pub fn replace(t: &Terminal, file: &str, old: &str, new: &str) {
    t.write(file, read_with(t, file, old).replace(old, new));
}

/// Removes each line that contains a text.
#[track_caller]
pub fn remove_lines(t: &Terminal, file: &str, text: &str) {
    let content = read_with(t, file, text);
    t.write(file, content.split_inclusive('\n').filter(|line| !line.contains(text)).collect::<String>());
}

/// Removes the first line that contains a text, and all lines after it.
#[track_caller]
pub fn remove_lines_from(t: &Terminal, file: &str, text: &str) {
    let content = read_with(t, file, text);
    t.write(file, content.split_inclusive('\n').take_while(|line| !line.contains(text)).collect::<String>());
}

/// Returns the content of a file, which must contain the text.
#[track_caller]
fn read_with(t: &Terminal, file: &str, text: &str) -> String {
    let content = t.read(file).unwrap() + "\n";
    assert!(content.contains(text), "{file} does not contain '{text}':\n{content}");
    content
}
