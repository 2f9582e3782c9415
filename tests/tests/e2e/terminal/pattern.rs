//! Compares the output of a command with what a case expects.

/// Succeeds if the whole text matches the pattern, in which `*` stands for any text, also with line breaks. Nothing else is special.
pub fn like(text: &str, pattern: &str) -> Result<(), String> {
    if matches(text, pattern) { Ok(()) } else { Err(format!("found '{text}', expected '{pattern}'")) }
}

fn matches(text: &str, pattern: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return text == pattern;
    };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    between.is_some_and(|text| {
        middle.split('*').try_fold(text, |text, part| Some(text.split_once(part)?.1)).is_some()
    })
}
