//! The command `trust`: lets the browsers of this machine open the sites of clusters.

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};

use seedbed_seed::{Instance, Outcome, ProgressReporter as _};

use crate::{args::TrustArgs, console::Console, error::Error};

pub(crate) fn trust(instance: &Instance, args: &TrustArgs, console: &mut Console) -> Result<(), Error> {
    let step = "trust";
    if args.undo {
        let changed = instance.distrust_ingress_ca()?;
        let what = "this machine does not trust the certificate authority of the instance";
        console.finish(step, &Outcome::new(changed, what));
        return Ok(());
    }
    let settings = instance.existing_settings()?;
    console.print(&format!(
        "This adds the certificate authority of the instance {instance} to those that this machine and its browsers trust.\n\
         The authority can sign only names that end with .seedbed.test. `kubectl seedbed trust --undo` and `make down` remove it."
    ));
    if !args.yes && !confirm()? {
        console.print("Nothing has changed.");
        return Ok(());
    }
    let changed = instance.trust_ingress_ca(&settings)?;
    console.finish(step, &Outcome::new(changed, "restart open browsers to use it"));
    Ok(())
}

/// Asks the user. Without a terminal, nobody can answer.
fn confirm() -> Result<bool, Error> {
    if !io::stdin().is_terminal() {
        return Err(Error::Unexpected {
            what: "the standard input".to_owned(),
            found: "no terminal on which to ask".to_owned(),
            expected: "a terminal, or the flag --yes".to_owned(),
        });
    }
    let mut answer = String::new();
    let asked = write!(io::stdout(), "Continue? [y/N] ").and_then(|()| io::stdout().flush());
    let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
    read.map_err(|source| Error::Read { path: "/dev/stdin".into(), source })?;
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
