//! Writes and reads Prometheus' text format: <https://prometheus.io/docs/instrumenting/exposition_formats/>.
//!
//! The `prometheus` crate reads nothing, and keeps each label of each series in strings of its own before it writes them. With a
//! thousand clusters, that takes several times the memory of the text.

use std::fmt::Write;

/// A metric with its series, as text.
pub struct Family {
    name: &'static str,
    labels: &'static [&'static str],
    text: String,
}

impl Family {
    /// Creates a gauge without series.
    pub fn gauge(name: &'static str, help: &str, labels: &'static [&'static str]) -> Self {
        Self::new(name, "gauge", help, labels)
    }

    pub fn new(name: &'static str, type_: &str, help: &str, labels: &'static [&'static str]) -> Self {
        Self { name, labels, text: format!("# HELP {name} {help}\n# TYPE {name} {type_}\n") }
    }

    /// Adds a series with these values of the labels.
    pub fn add<const N: usize>(&mut self, values: [&str; N], value: f64) {
        let text = &mut self.text;
        text.push_str(self.name);
        for (index, (label, value)) in self.labels.iter().zip(values).enumerate() {
            text.extend([if index == 0 { "{" } else { "," }, label, "=\""]);
            for character in value.chars() {
                match character {
                    '\n' => text.push_str("\\n"),
                    '"' | '\\' => text.extend(['\\', character]),
                    _ => text.push(character),
                }
            }
            text.push('"');
        }
        let end = if self.labels.is_empty() { "" } else { "}" };
        // Writing to a string does not fail.
        let _ = writeln!(text, "{end} {value}");
    }

    /// Returns the text since the last call.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.text)
    }

    /// Returns the text of all families that have series.
    pub fn join(families: impl IntoIterator<Item = Self>) -> String {
        let texts = families.into_iter().map(|family| family.text);
        texts.filter(|text| text.lines().nth(2).is_some()).collect()
    }
}

/// Converts a count or a time. Prometheus has only floats, which are exact up to 2^53.
#[allow(clippy::cast_precision_loss)]
pub fn float(number: impl TryInto<i64>) -> f64 {
    number.try_into().unwrap_or(i64::MAX) as f64
}

/// A line with the value of a series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sample<'a> {
    pub name: &'a str,
    labels: &'a str,
    pub value: f64,
}

impl<'a> Sample<'a> {
    /// Returns none for comments and invalid lines.
    pub fn parse(line: &'a str) -> Option<Self> {
        let (name, rest) = line.split_once(['{', ' ']).filter(|_| !line.starts_with('#'))?;
        let (labels, value) = rest.rsplit_once('}').unwrap_or(("", rest));
        Some(Self { name, labels, value: value.split_whitespace().next()?.parse().ok()? })
    }

    /// Returns the value of a label with its escapes. As in Prometheus, a missing label is empty.
    pub fn label(&self, wanted: &str) -> &'a str {
        let mut rest = self.labels;
        while let Some((name, after)) = rest.split_once("=\"") {
            let mut is_escaped = false;
            let end = after.find(|character| {
                let is_end = character == '"' && !is_escaped;
                is_escaped = character == '\\' && !is_escaped;
                is_end
            });
            let Some(end) = end else { break };
            if name.trim_matches([',', ' ']) == wanted {
                return &after[..end];
            }
            rest = &after[end + 1..];
        }
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_in_a_label_stays_text() {
        let mut family = Family::gauge("m", "Help.", &["a", "b"]);
        family.add(["x\",b=\"y} 2\nm 3\\", "z"], 1.5);
        let text = Family::join([family, Family::gauge("empty", "Help.", &[])]);
        let samples: Vec<_> = text.lines().filter_map(Sample::parse).collect();
        let [sample] = samples[..] else { panic!("{text}") };
        assert_eq!((sample.name, sample.label("b"), sample.label("c"), sample.value), ("m", "z", "", 1.5));
        assert!(!text.contains("empty"));
    }
}
