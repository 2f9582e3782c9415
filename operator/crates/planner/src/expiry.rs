//! Decides when a cluster with `spec.expireAfter` is warned of and deleted.
//!
//! A deletion always follows a warning by the full notice, also if the field is set late, or the operator was off at the time.

use jiff::{SignedDuration, Timestamp};

const MAX_NOTICE: SignedDuration = SignedDuration::from_hours(1);

/// What the status of the cluster stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Expiry {
    pub expires_at: Option<Timestamp>,
    pub warned_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Nothing is due for so long, or ever.
    Wait(Option<SignedDuration>),
    Store(Expiry),
    /// Warn the user, and then store this.
    Warn(Expiry),
    Delete,
}

pub fn decide(
    created: Timestamp,
    expire_after: Option<SignedDuration>,
    stored: Expiry,
    now: Timestamp,
) -> Step {
    let or_store = |wanted: Expiry, step: Step| if stored == wanted { step } else { Step::Store(wanted) };
    let Some(lifetime) = expire_after else { return or_store(Expiry::default(), Step::Wait(None)) };
    // The API stores whole seconds.
    let after = |time: Timestamp, duration: SignedDuration| {
        Timestamp::from_second(time.as_second().saturating_add(duration.as_secs())).unwrap_or(Timestamp::MAX)
    };
    let (planned, notice) = (after(created, lifetime), (lifetime / 4).min(MAX_NOTICE));
    let warning = after(planned, -notice);
    if now < warning {
        return or_store(
            Expiry { expires_at: Some(planned), warned_at: None },
            Step::Wait(Some(warning.duration_since(now))),
        );
    }
    let expiry = |warned_at: Timestamp| Expiry {
        expires_at: Some(planned.max(after(warned_at, notice))),
        warned_at: Some(warned_at),
    };
    match stored.warned_at.map(expiry).filter(|wanted| *wanted == stored).and_then(|wanted| wanted.expires_at)
    {
        Some(end) if now >= end => Step::Delete,
        Some(end) => Step::Wait(Some(end.duration_since(now))),
        // Another time needs another warning.
        None => Step::Warn(expiry(after(now, SignedDuration::ZERO))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reconciles at these minutes, each with this `expireAfter` in hours. Returns the warnings and the deletion.
    fn run(reconciles: &[(i64, Option<i64>)]) -> Vec<String> {
        let (mut stored, mut seen) = (Expiry::default(), Vec::new());
        for &(minute, hours) in reconciles {
            let now = Timestamp::from_second(minute * 60).unwrap();
            match decide(Timestamp::UNIX_EPOCH, hours.map(SignedDuration::from_hours), stored, now) {
                Step::Wait(_) => {}
                Step::Store(new) => stored = new,
                Step::Warn(new) => {
                    seen.push(format!("{minute}: warns of {}", new.expires_at.unwrap().as_second() / 60));
                    stored = new;
                }
                Step::Delete => seen.push(format!("{minute}: deletes")),
            }
        }
        seen
    }

    #[test]
    fn deletion_follows_a_warning_by_the_full_notice() {
        let every =
            |minutes: &[i64]| run(&minutes.iter().map(|&minute| (minute, Some(8))).collect::<Vec<_>>());
        assert_eq!(every(&[0, 419, 420, 479, 480]), ["420: warns of 480", "480: deletes"]);
        assert_eq!(every(&[0, 1000, 1059, 1060]), ["1000: warns of 1060", "1060: deletes"]);
        assert_eq!(
            run(&[(0, None), (1000, Some(1)), (1014, Some(1)), (1015, Some(1))]),
            ["1000: warns of 1015", "1015: deletes"]
        );
    }

    #[test]
    fn changed_field_ends_a_warning() {
        assert_eq!(
            run(&[(420, Some(8)), (470, None), (500, Some(8))]),
            ["420: warns of 480", "500: warns of 560"]
        );
        assert_eq!(
            run(&[(420, Some(8)), (480, Some(9)), (539, Some(9))]),
            ["420: warns of 480", "480: warns of 540"]
        );
        assert_eq!(run(&[(420, Some(8)), (480, Some(24)), (600, Some(24))]), ["420: warns of 480"]);
    }
}
