//! Waits for an object whose `Ready` condition says everything about its progress: a cluster pool or a claim.

use std::time::{Duration, Instant};

use seedbed_crds::conditions::{Reason, condition};

use super::{GracePeriod, STALLED_GRACE_PERIOD};
use crate::{
    args::Timeout,
    console::Console,
    error::Error,
    objects::{HasState, Key, Object},
    seed_cluster::SeedCluster,
};

/// A claim is often Ready within a fraction of a second, so the pause starts short, and grows with the time that has passed.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Returns the object once it is Ready, and prints each new message until then. Fails if the object needs the user.
pub(crate) async fn until_ready<K: Object + HasState>(
    seed: &SeedCluster,
    name: &str,
    timeout: Timeout,
    console: &Console,
) -> Result<K, Error> {
    let key = Key::new::<K>(seed.namespace(), name);
    let began = Instant::now();
    let deadline = timeout.deadline();
    let unfinished = |message: String| Error::Unfinished { object: key.for_kubectl(), message };
    let mut shown = String::new();
    let mut grace_period = GracePeriod::new(STALLED_GRACE_PERIOD);
    loop {
        let found =
            seed.api::<K>().get_opt(name).await.map_err(seed.failed(format!("read {} {name}", key.kind)))?;
        let object =
            found.ok_or_else(|| unfinished("it was deleted while this command waited for it".to_owned()))?;
        let state = object.state();
        if state.is(condition::READY) {
            return Ok(object);
        }
        let ready = state.condition(condition::READY);
        let message =
            ready.map_or("it has no status yet; check that the operator is running", |ready| &ready.message);
        let is_blocked = state.has(condition::STALLED, "True")
            || ready.is_some_and(|ready| ready.reason == Reason::NoHostAvailable.as_str());
        grace_period.observe(is_blocked);
        if grace_period.is_over() {
            return Err(unfinished(message.to_owned()));
        }
        if Instant::now() > deadline {
            return Err(unfinished(format!("not Ready after {timeout}: {message}")));
        }
        if ready.is_some_and(|ready| ready.status != "True") && message != shown {
            console.print_step("waiting", message);
            message.clone_into(&mut shown);
        }
        tokio::time::sleep((began.elapsed() / 10).clamp(MIN_PAUSE, MAX_PAUSE)).await;
    }
}
