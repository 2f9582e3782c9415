//! Runs each command of the tutorial, and checks that the command prints the lines that the page shows.

use super::page::{self, Step};
use crate::harness::Computer;
use crate::terminal::Terminal;

/// The page tells the reader to repeat only these commands.
const REPEATED: [&str; 2] = ["kubectl seedbed run curl", "kubectl get pods"];

pub fn prints_what_its_page_shows(computer: &mut Computer) {
    let t = &computer.terminal;
    let steps = page::steps("docs/getting-started/tutorial.md");
    t.up("").run();
    for step in &steps {
        let seconds = if REPEATED.iter().any(|start| step.command.starts_with(start)) { 120 } else { 0 };
        println!("{}", t.wait_for(seconds, step.first_line(), || follow(t, step)));
    }
    t.check(
        "the tutorial leaves only the sample",
        t.seed("get devclusters,clustersnapshots --output name").prints("*/demo"),
    );
}

/// Runs the command, and returns its output if that has all lines that the page shows.
fn follow(t: &Terminal, step: &Step) -> Result<String, String> {
    let screen = t.shell(&step.command).screen()?;
    let printed: Vec<String> = screen.lines().map(steady).collect();
    let missing: Vec<&str> =
        step.shown.iter().map(String::as_str).filter(|line| !printed.contains(&steady(line))).collect();
    if missing.is_empty() {
        return Ok(screen);
    }
    Err(format!("the page shows:\n{}\nbut the command printed:\n{screen}", missing.join("\n")))
}

/// Replaces what differs between two runs: spacing, times, sizes and generated names.
fn steady(line: &str) -> String {
    let mut characters: Vec<char> = line.chars().collect();
    characters.dedup_by(|next, previous| (*previous, *next) == (' ', ' '));
    let line = String::from_iter(characters);
    let line = match line.trim_start().split_once(" s ") {
        Some((seconds, rest)) if is_number(seconds) => format!("ELAPSED {rest}"),
        _ => line,
    };
    line.split(' ').map(steady_word).collect::<Vec<_>>().join(" ")
}

fn steady_word(word: &str) -> &str {
    if is_duration(word) {
        "TIME"
    } else if word.strip_prefix('(').is_some_and(is_duration) {
        "(TIME"
    } else if is_size(word) {
        "SIZE"
    } else if is_pod(word) {
        "POD"
    } else {
        without_timestamp(word).unwrap_or(word)
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_digit())
}

/// Returns true for a word such as `2m18s`.
fn is_duration(word: &str) -> bool {
    const UNITS: [char; 3] = ['h', 'm', 's'];
    word.strip_suffix(UNITS).is_some_and(|rest| rest.split(UNITS).all(is_number))
}

/// Returns true for a word such as `3.9Gi`.
fn is_size(word: &str) -> bool {
    let number = word.strip_suffix("Gi").or_else(|| word.strip_suffix("Mi"));
    number.is_some_and(|number| number.split('.').all(is_number))
}

/// Returns true for a word such as `notes-79d57b69f-hw6sd`.
fn is_pod(word: &str) -> bool {
    let is_generated = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    word.strip_prefix("notes-").is_some_and(|rest| !rest.is_empty() && rest.chars().all(is_generated))
}

/// Removes a suffix such as `-20261229-174803-7bbb1` from a name.
fn without_timestamp(word: &str) -> Option<&str> {
    let (name, suffix) = word.split_once("-20")?;
    let (date, rest) = suffix.split_once('-')?;
    let is_generated = !rest.is_empty() && rest.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f' | '-'));
    (date.len() == 6 && is_number(date) && is_generated).then_some(name)
}
