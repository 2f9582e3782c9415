//! Reads the commands of a Markdown page.

use seedbed_tests::repository_root;

/// An `sh` block, or one command of a `console` block.
pub struct Step {
    /// The last heading of the second level above the command.
    pub section: String,
    pub command: String,
    /// The output that the page shows, without the lines `...`, which stand for omitted lines.
    pub shown: Vec<String>,
}

impl Step {
    pub fn first_line(&self) -> &str {
        self.command.lines().next().unwrap_or_default()
    }
}

/// Returns the steps of a page. The path is relative to the repository.
pub fn steps(path: &str) -> Vec<Step> {
    let page = std::fs::read_to_string(repository_root().join(path)).unwrap();
    let mut steps = Vec::new();
    let mut section = "";
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(heading) = line.strip_prefix("## ") {
            section = heading;
        } else if let Some(language) = line.strip_prefix("```") {
            let block: Vec<&str> = lines.by_ref().take_while(|line| !line.starts_with("```")).collect();
            steps.extend(steps_of_block(section, language, &block));
        }
    }
    assert!(!steps.is_empty(), "found no commands in {path}");
    steps
}

fn steps_of_block(section: &str, language: &str, block: &[&str]) -> Vec<Step> {
    let step = |command: &str, output: &[&str]| Step {
        section: section.to_owned(),
        command: command.to_owned(),
        shown: output.iter().filter(|line| **line != "...").map(|line| (*line).to_owned()).collect(),
    };
    match language {
        "sh" => vec![step(&block.join("\n"), &[])],
        "console" => block
            .chunk_by(|_, next| !next.starts_with("$ "))
            .map(|lines| {
                let command = lines[0].strip_prefix("$ ").expect("a console block starts with a command");
                step(command, &lines[1..])
            })
            .collect(),
        _ => Vec::new(),
    }
}
