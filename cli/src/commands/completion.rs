//! The command `completion`: lets shells complete `kubectl-seedbed`, and kubectl complete `kubectl seedbed`.

use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::{args::Cli, console::Console};

pub(super) fn print_script(shell: Shell) {
    clap_complete::generate(shell, &mut Cli::command(), "kubectl-seedbed", &mut std::io::stdout());
}

/// Prints what the last word can become. kubectl asks through the program `kubectl_complete-seedbed`.
pub(super) fn print_candidates(words: &[String], console: &Console) {
    for candidate in candidates(words) {
        console.print(&candidate);
    }
}

fn candidates(words: &[String]) -> Vec<String> {
    let mut root = Cli::command();
    root.build();
    let Some((last, before)) = words.split_last() else { return Vec::new() };
    let command = before.iter().fold(&root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let mut names: Vec<String> = if last.starts_with('-') {
        command.get_arguments().filter_map(|flag| Some(format!("--{}", flag.get_long()?))).collect()
    } else {
        command
            .get_subcommands()
            .filter(|verb| !verb.is_hide_set())
            .map(|verb| verb.get_name().to_owned())
            .collect()
    };
    names.retain(|name| name.starts_with(last));
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completes_verbs_and_flags() {
        let complete = |line: &str| candidates(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(complete("s"), ["stop", "start", "shell", "status"]);
        assert_eq!(complete("node re"), ["reboot", "resume", "rejoin"]);
        assert_eq!(complete("down --f"), ["--force"]);
    }
}
