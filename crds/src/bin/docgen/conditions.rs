//! Renders the reference of conditions: their types, and their reasons with remedies.

use seedbed_crds::conditions::{Reason, condition};

use crate::Page;
use crate::markdown::{NOTICE, code, table};

pub fn page() -> Page {
    let types = condition::ALL
        .iter()
        .map(|type_| vec![code(type_.name), type_.kinds.join(", "), type_.meaning.to_owned()]);
    let reasons = Reason::ALL
        .iter()
        .map(|reason| vec![code(reason.as_str()), reason.meaning().to_owned(), reason.remedy().to_owned()]);
    let text = format!(
        "{NOTICE}# Conditions\n\n\
         Each condition has a status (`True`, `False`, or `Unknown` if it cannot be observed), a reason from the list below, a message that\n\
         says what was found and what to do, and the generation of the spec that it describes. `lastTransitionTime` only changes with the\n\
         status. [Troubleshooting](../guides/troubleshooting.md) describes how to find the cause of a problem.\n\n\
         ## Types\n\n\
         The summary is `Ready`, and `Succeeded` for a `ClusterUpgrade`. `Reconciling` is True while the operator works on the object or\n\
         waits for something. `Stalled` is True if the operator cannot continue until the user changes something. At most one of the three is\n\
         True, except for a `DevCluster` that is Ready and does not run `spec.version`.\n\n{}\n## Reasons\n\n{}",
        table(&["Type", "Kinds", "True means"], types),
        table(&["Reason", "Meaning", "What to do"], reasons)
    );
    Page { name: "conditions.md", text }
}
