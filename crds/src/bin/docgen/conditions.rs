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
         The operator reports the state of each object in `status.conditions`. This page lists all condition types and reasons.\n\n\
         Each condition has a status (`True`, `False`, or `Unknown` if the operator cannot observe it), a reason from the list below, a message\n\
         that explains the state and what to do, and the generation of the spec that it describes. `lastTransitionTime` changes only when the\n\
         status changes. [Troubleshooting](../guides/troubleshooting.md) describes how to find the cause of a problem.\n\n\
         ## Types\n\n\
         Every object has one condition that summarizes its state: `Succeeded` for a `ClusterUpgrade` or a `ClusterRestore`, and `Ready` for\n\
         all other kinds. `Reconciling` is True while the operator is working on the object or waiting for something. `Stalled` is True if the\n\
         operator cannot continue until you change something. At most one of these three conditions is True, except for a `DevCluster` that\n\
         is Ready but does not run `spec.version`.\n\n{}\n## Reasons\n\n{}",
        table(&["Type", "Kinds", "True means"], types),
        table(&["Reason", "Meaning", "What to do"], reasons)
    );
    Page { name: "conditions.md", text }
}
