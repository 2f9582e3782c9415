//! Durations as kubectl reads them, and the flags that say how long a command waits.

use std::{
    fmt,
    str::FromStr,
    time::{Duration, Instant},
};

use clap::Args;

/// Longer than anybody waits, and short enough to be added to any time.
const FOREVER: Duration = Duration::from_hours(24 * 365);
/// What `kubectl wait` makes of a negative timeout.
const WEEK: Duration = Duration::from_hours(24 * 7);
/// How long a command that does not wait for its result waits for what it needs first.
const PREREQUISITE: Timeout = Timeout::minutes(15);

const MAX_LENGTH: usize = 16;

/// Parses a duration of Go, such as `90s` or `1h30m`, which may start with a number of days, such as `3d`.
pub(crate) fn parse_duration(text: &str) -> Result<kube::core::Duration, &'static str> {
    let parse = || {
        let (days, rest) = text.split_once('d').unwrap_or(("0", text));
        let rest = match rest {
            "" => Duration::ZERO,
            _ => rest.parse::<kube::core::Duration>().ok().filter(|rest| !rest.is_negative())?.into(),
        };
        Duration::from_hours(u64::from(days.parse::<u16>().ok()?) * 24).checked_add(rest)
    };
    // kube reads an empty text as 0, and panics on a number that is too large.
    let duration = (1..=MAX_LENGTH).contains(&text.len()).then(parse).flatten();
    duration.map(Into::into).ok_or("expected a duration with a unit, such as 30s, 5m, 1h30m or 3d")
}

/// How long a command waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeout(Duration);

impl Timeout {
    pub(crate) const NONE: Self = Self(Duration::ZERO);

    pub(crate) const fn minutes(count: u64) -> Self {
        Self(Duration::from_mins(count))
    }

    /// Returns true if the command only requests its change.
    pub(crate) fn is_none(self) -> bool {
        self == Self::NONE
    }

    /// Returns the timeout for a step without which the change cannot even be requested.
    pub(crate) fn for_prerequisite(self) -> Self {
        if self.is_none() { PREREQUISITE } else { self }
    }

    pub(crate) fn duration(self) -> Duration {
        self.0
    }

    pub(crate) fn deadline(self) -> Instant {
        Instant::now() + self.0
    }
}

impl FromStr for Timeout {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let duration = match (text.parse::<u64>(), text.strip_prefix('-')) {
            (Ok(minutes), _) => Duration::from_secs(minutes.saturating_mul(60)),
            (_, Some(positive)) => positive.parse::<Self>().map(|_| WEEK)?,
            _ => parse_duration(text)?.into(),
        };
        Ok(Self(duration.min(FOREVER)))
    }
}

impl fmt::Display for Timeout {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.subsec_nanos() == 0 {
            out.write_str(&seedbed_crds::lifetime::display(self.0.into()))
        } else {
            write!(out, "{:?}", self.0)
        }
    }
}

/// The flags of a command that waits for so many minutes by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct WaitArgs<const MINUTES: u64> {
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    #[arg(help = format!(
        "How long to wait for the result, such as 90s or 5m. A number without a unit means minutes. With 0, the command requests the change and does not wait. Default: {}",
        Timeout::minutes(MINUTES)
    ))]
    timeout: Option<Timeout>,
    /// Whether to wait for the result. `--wait=false` is the same as `--timeout 0`, and a duration is the same as --timeout.
    #[arg(long, value_name = "BOOL_OR_DURATION", num_args = 0..=1, default_missing_value = "true", value_parser = parse_wait)]
    wait: Option<Wait>,
}

/// The value of `--wait`, which is a boolean for kubectl and k3d, and a duration for kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    Yes,
    For(Timeout),
}

fn parse_wait(text: &str) -> Result<Wait, &'static str> {
    match text {
        "true" => Ok(Wait::Yes),
        "false" => Ok(Wait::For(Timeout::NONE)),
        _ => text
            .parse()
            .map(Wait::For)
            .map_err(|_| "expected true, false or a duration such as 5m; write names before this flag"),
    }
}

impl<const MINUTES: u64> WaitArgs<MINUTES> {
    pub(crate) fn timeout(self) -> Timeout {
        match self.wait {
            Some(Wait::For(timeout)) => timeout,
            Some(Wait::Yes) | None => self.timeout.unwrap_or(Timeout::minutes(MINUTES)),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser};

    use super::*;
    use crate::args::Cli;

    #[derive(Parser)]
    struct Example {
        #[command(flatten)]
        wait: WaitArgs<45>,
    }

    #[test]
    fn timeouts_are_written_as_for_kubectl_kind_and_k3d() {
        let timeout = |line: &str| {
            Example::try_parse_from(line.split(' ')).map(|found| found.wait.timeout().to_string())
        };
        for (line, expected) in [
            ("x", "45m"),
            ("x --timeout 5", "5m"),
            ("x --timeout=90s", "1m30s"),
            ("x --timeout 1.5h", "1h30m"),
            ("x --timeout 500ms", "500ms"),
            ("x --timeout 1d12h", "36h"),
            ("x --timeout 0s", "0s"),
            ("x --timeout -1s", "168h"),
            ("x --timeout 18446744073709551615", "8760h"),
            ("x --wait", "45m"),
            ("x --wait --timeout 2m", "2m"),
            ("x --wait=false --timeout 2m", "0s"),
            ("x --wait 30s", "30s"),
        ] {
            assert_eq!(timeout(line).unwrap(), expected, "{line}");
        }
        for wrong in
            ["", "5 m", "five", "5min", "d", "1d-1h", "-", "--yes", "1e99h", "99999999999999999999999h"]
        {
            assert!(wrong.parse::<Timeout>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn every_flag_for_a_time_takes_a_duration() {
        fn check(command: &clap::Command) -> usize {
            let flags = command.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag)));
            let is_duration =
                |flag: &clap::Arg| flag.get_value_names().is_some_and(|names| names[0] == "DURATION");
            let flags: Vec<_> =
                flags.filter(|(name, flag)| *name == "timeout" || is_duration(flag)).collect();
            for (name, flag) in &flags {
                let alone = clap::Command::new("x")
                    .arg(clap::Arg::new("time").value_parser(flag.get_value_parser().clone()));
                for value in ["90s", "1h30m", "3d"] {
                    assert!(
                        alone.clone().try_get_matches_from(["x", value]).is_ok(),
                        "{command} --{name} {value}"
                    );
                }
            }
            flags.len() + command.get_subcommands().map(check).sum::<usize>()
        }
        assert!(check(&Cli::command()) > 20);
    }
}
