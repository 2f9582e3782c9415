//! Restores, clones and deletions of snapshots that must not cost data.

use super::snapshots::{has, machines, restore_to, until_reason, with_snapshot, write};
use super::*;

/// Does to the metadata what `kubectl replace` does with the file that created the object.
fn replace(env: &Environment, kind: &str, name: &str) {
    env.patch(kind, name, &json!({"metadata": {"annotations": null, "finalizers": null}})).unwrap();
}

#[tokio::test(start_paused = true)]
async fn replaced_restore_does_not_run_again() {
    let env = environment();
    let _operator = env.start_operator();
    with_snapshot(&env, 1).await;
    let undo = restore_to(&env, "back", "first").await;
    restore_to(&env, "forth", &undo).await;
    write(&env, "precious");
    let uids = machines(&env, "/metadata/uid");

    replace(&env, "ClusterRestore", "back");
    sleep(Duration::from_mins(5)).await;
    assert_eq!(machines(&env, "/metadata/uid"), uids);
    assert_eq!(reason(&env, "ClusterRestore", "back", "Succeeded"), "Restored");
    assert!(env.get("ClusterRestore", "back").unwrap()["metadata"]["annotations"].is_object());

    replace(&env, "ClusterRestore", "back");
    env.clear_status("ClusterRestore", "back").unwrap();
    until_reason(&env, "ClusterRestore", "back", "RestoreFailed").await;
    assert!(has(&env, "precious") && machines(&env, "/metadata/uid") == uids);
}

#[tokio::test(start_paused = true)]
async fn replaced_snapshot_keeps_its_moment() {
    let env = environment();
    let _operator = env.start_operator();
    with_snapshot(&env, 1).await;
    let taken_at = || env.get("ClusterSnapshot", "first").unwrap()["status"]["takenAt"].clone();
    let before = taken_at();
    sleep(Duration::from_mins(1)).await;
    replace(&env, "ClusterSnapshot", "first");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(taken_at(), before);
}
