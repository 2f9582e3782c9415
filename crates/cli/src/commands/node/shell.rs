//! Builds the command line of `node shell` from the forms that `docker exec` and `minikube ssh` take.

use crate::args::ShellArgs;

/// A single word is a line for the shell, unless it is the path of a program.
const RUN_LINE: &str = r#"if [[ $1 = */* && -f $1 ]]; then exec "$1"; else exec bash -c "$1"; fi"#;
/// As with Docker, an ID without an entry in /etc/passwd gets the group of root.
const RUN_AS: &str = r#"exec setpriv --reuid="$1" --regid="${2:-$(id -g -- "$1" 2>/dev/null || echo 0)}" --clear-groups -- "${@:3}""#;

pub(super) fn program(args: &ShellArgs) -> Vec<String> {
    let mut words = vec!["env"];
    if let Some(directory) = &args.workdir {
        words.extend(["--chdir", directory]);
    }
    words.push("--");
    words.extend(args.env.iter().map(String::as_str));
    if let Some(user) = &args.user {
        let (user, group) = user.split_once(':').unwrap_or((user, ""));
        words.extend(["bash", "-c", RUN_AS, "bash", user, group]);
    }
    match args.command.as_slice() {
        [] => words.extend(["bash", "--login"]),
        [line] => words.extend(["bash", "-c", RUN_LINE, "bash", line]),
        command => words.extend(command.iter().map(String::as_str)),
    }
    words.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command, NodeCommand};

    fn output(arguments: &[&str]) -> String {
        let cli = Cli::parse_from([&["x", "node", "exec"], arguments].concat());
        let Command::Node(NodeCommand::Shell(args)) = cli.command else { panic!("another command") };
        let words = program(&args);
        String::from_utf8(std::process::Command::new(&words[0]).args(&words[1..]).output().unwrap().stdout)
            .unwrap()
    }

    #[test]
    fn only_a_single_word_is_interpreted() {
        assert_eq!(output(&["a", "echo one | tr o O"]), "One\n");
        assert_eq!(output(&["-it", "a", "echo", "-n", "$HOME |"]), "$HOME |");
        assert_eq!(
            output(&["--privileged", "-e", "A=1 2", "-w", "/usr", "a", "--", "echo $A $PWD"]),
            "1 2 /usr\n"
        );
    }
}
