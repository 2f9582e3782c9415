use super::*;

fn addon(name: &str, revision: &str) -> DesiredAddon {
    DesiredAddon {
        name: name.into(),
        namespace: name.into(),
        revision: revision.into(),
        is_network: false,
        is_independent: false,
    }
}

fn job(addon: &str, revision: &str, state: ChildJobState) -> AddonJob {
    AddonJob { addon: addon.into(), namespace: addon.into(), sequence: 0, revision: revision.into(), state }
}

fn install(name: &str) -> AddonAction {
    AddonAction::Install(name.into())
}

fn remove(name: &str) -> AddonAction {
    AddonAction::Remove(name.into(), name.into())
}

fn delete(name: &str, revision: &str) -> AddonAction {
    AddonAction::DeleteJob(name.into(), revision.into())
}

fn with_jobs(jobs: &[AddonJob]) -> AddonObservation {
    AddonObservation { jobs: jobs.to_vec(), has_certificate: true, node_ready: true }
}

/// Lets the operator act and every Job succeed, until nothing is left to do. Returns the changes.
fn settle(desired: &[DesiredAddon], jobs: &mut Vec<AddonJob>) -> Vec<AddonAction> {
    let mut actions = Vec::new();
    loop {
        let Some(action) = next(desired, &with_jobs(jobs)) else {
            let Some(running) = jobs.iter_mut().find(|job| job.state == ChildJobState::Running) else {
                return actions;
            };
            running.state = ChildJobState::Complete;
            continue;
        };
        let mut create = |addon: &str, namespace: &str, revision: &str| {
            let namespace = namespace.to_owned();
            let sequence = next_sequence(&*jobs);
            jobs.push(AddonJob { namespace, sequence, ..job(addon, revision, ChildJobState::Running) });
        };
        match &action {
            AddonAction::Install(name) => {
                let addon = desired.iter().find(|addon| addon.name == *name).unwrap();
                create(name, &addon.namespace, &addon.revision);
            }
            AddonAction::Remove(name, namespace) => create(name, namespace, REMOVAL),
            AddonAction::IssueCertificate => panic!("it exists"),
            AddonAction::DeleteJob(name, revision) => {
                jobs.retain(|job| (&job.addon, &job.revision) != (name, revision));
            }
        }
        actions.push(action);
        assert!(actions.len() < 100, "never settles: {actions:?}");
    }
}

#[test]
fn addons_are_installed_updated_and_removed() {
    let mut jobs = Vec::new();
    let both = [addon("a", "1"), addon("b", "1")];
    assert_eq!(settle(&both, &mut jobs), [install("a"), install("b")]);
    assert_eq!(settle(&both, &mut jobs), []);
    assert_eq!(settle(&[addon("a", "2"), addon("b", "1")], &mut jobs), [install("a"), delete("a", "1")]);
    assert_eq!(settle(&[addon("b", "1")], &mut jobs), [remove("a"), delete("a", "2"), delete("a", REMOVAL)]);
    assert_eq!(jobs.len(), 1);
}

#[test]
fn failed_removal_does_not_block_other_removals() {
    let jobs =
        [job("a", REMOVAL, ChildJobState::Failed(String::new())), job("b", "1", ChildJobState::Complete)];
    assert_eq!(next(&[], &with_jobs(&jobs)), Some(remove("b")));
}

#[test]
fn certificate_is_issued_before_the_first_addon_is_installed() {
    let observed = AddonObservation { has_certificate: false, ..with_jobs(&[]) };
    assert_eq!(next(&[addon("a", "1")], &observed), Some(AddonAction::IssueCertificate));
    assert_eq!(next(&[], &observed), None, "nothing uses it");
}

/// Nodes become Ready only with the pod network, so its Job must not wait for them.
#[test]
fn pod_network_is_installed_before_the_node_is_ready() {
    let desired = [DesiredAddon { is_network: true, ..addon("flannel", "1") }, addon("a", "1")];
    let not_ready = |jobs: &[AddonJob]| AddonObservation { node_ready: false, ..with_jobs(jobs) };
    assert_eq!(next(&desired, &not_ready(&[])), Some(AddonAction::Install("flannel".into())));
    let job = |addon: &str| job(addon, "1", ChildJobState::Complete);
    assert_eq!(next(&desired, &not_ready(&[job("flannel")])), None);
    assert_eq!(next(&desired, &with_jobs(&[job("flannel")])), Some(AddonAction::Install("a".into())));
    let removed = [job("flannel"), job("removed")];
    assert_eq!(next(&desired, &not_ready(&removed)), None, "its removal needs a Ready node");
}

#[test]
fn addon_stays_installed_while_kubernetes_is_upgraded() {
    let old = job("a", "1-35", ChildJobState::Complete);
    assert!(addon("a", "1-36").is_installed_by(&old));
    assert!(!addon("a", "2-35").is_installed_by(&old));
    let again = next(&[addon("a", "1-36")], &with_jobs(&[old]));
    assert_eq!(again, Some(AddonAction::Install("a".into())), "Helm renders the chart for the new version");
}

#[test]
fn upgrade_waits_only_for_updates_of_installed_addons() {
    use ChildJobState::{Complete, Failed, Running};
    let job = |revision: &str, state| job("a", revision, state);
    for (jobs, expected) in [
        (vec![job("1-35", Complete)], Some("a")),
        (vec![job("1-35", Complete), job("1-36", Running)], Some("a")),
        (vec![job("1-35", Complete), job("1-36", Complete)], None),
        (vec![job("1-35", Complete), job("1-36", Failed(String::new()))], None),
        (vec![job("1-35", Complete), job(REMOVAL, Complete)], None),
        (vec![job("1-35", Running)], None),
    ] {
        assert_eq!(pending_update(&jobs, 36), expected, "{jobs:?}");
    }
}

#[test]
fn corrected_addon_replaces_the_job_that_cannot_finish() {
    let job = |state| job("a", "1", state);
    let corrected = [addon("a", "2")];
    let delete = Some(AddonAction::DeleteJob("a".into(), "1".into()));
    assert_eq!(next(&corrected, &with_jobs(&[job(ChildJobState::Running)])), delete);
    let failed = job(ChildJobState::Failed(String::new()));
    assert_eq!(
        next(&[addon("a", "1")], &with_jobs(std::slice::from_ref(&failed))),
        None,
        "the same settings fail again"
    );
    assert_eq!(next(&corrected, &with_jobs(&[failed])), Some(AddonAction::Install("a".into())));
}

#[test]
fn reverted_change_installs_the_earlier_settings_again() {
    for revision in ["2", REMOVAL] {
        for state in [ChildJobState::Running, ChildJobState::Complete, ChildJobState::Failed(String::new())] {
            let mut jobs = vec![
                job("a", "1", ChildJobState::Complete),
                AddonJob { sequence: 1, ..job("a", revision, state) },
            ];
            let actions = settle(&[addon("a", "1")], &mut jobs);
            assert!(actions.contains(&install("a")), "{actions:?}");
            assert_eq!(jobs.len(), 1);
        }
    }
}

#[test]
fn addon_is_removed_during_its_first_installation() {
    let mut jobs = vec![job("a", "1", ChildJobState::Running)];
    assert_eq!(settle(&[], &mut jobs), [remove("a"), delete("a", "1"), delete("a", REMOVAL)]);
}

#[test]
fn addon_moves_to_another_namespace() {
    let mut jobs = vec![job("a", "1", ChildJobState::Complete)];
    let moved = [DesiredAddon { namespace: "other".into(), ..addon("a", "2") }];
    assert_eq!(
        settle(&moved, &mut jobs),
        [remove("a"), delete("a", "1"), delete("a", REMOVAL), install("a")]
    );
}

#[test]
fn independent_addons_run_side_by_side_and_others_in_order() {
    let addons = json!([
        {"name": "metallb"}, {"name": "traefik"}, {"name": "own", "manifest": "{}"}, {"name": "cert-manager"},
        {"name": "metrics-server", "values": {"tls": {"type": "cert-manager"}}},
    ]);
    let machine = json!({"cpus": 2, "memory": "2Gi", "disk": "8Gi"});
    let spec = json!({"version": "v1.35.4", "hostRef": {"name": "a"}, "controlPlane": {"machine": machine}, "addons": addons});
    let desired = desired(&serde_json::from_value(spec).unwrap(), Version::parse("v1.35.4").unwrap(), None);
    let mut jobs = Vec::new();
    let mut waves = Vec::new();
    while jobs.len() < desired.len() {
        let mut wave = Vec::new();
        while let Some(AddonAction::Install(name)) = next(&desired, &with_jobs(&jobs)) {
            let revision = &desired.iter().find(|addon| addon.name == name).unwrap().revision;
            jobs.push(job(&name, revision, ChildJobState::Running));
            wave.push(name);
        }
        assert!(!wave.is_empty(), "{waves:?}");
        waves.push(wave.join(" "));
        for job in &mut jobs {
            job.state = ChildJobState::Complete;
        }
    }
    assert_eq!(waves, ["metallb traefik", "own", "cert-manager", "metrics-server"]);
}

#[test]
fn relaxed_cluster_installs_independent_addons_one_at_a_time() {
    let desired = ["a", "b"].map(|name| DesiredAddon { is_independent: true, ..addon(name, "1") });
    for (timing, first, starts_second) in [
        (TimingProfile::Standard, ChildJobState::Running, true),
        (TimingProfile::Relaxed, ChildJobState::Running, false),
        (TimingProfile::Relaxed, ChildJobState::Complete, true),
        (TimingProfile::Relaxed, ChildJobState::Failed(String::new()), true),
    ] {
        let observed = with_jobs(&[job("a", "1", first)]);
        let addons = Addons { desired: desired.to_vec(), oversized: Vec::new(), timing, observed };
        let second = AddonChange::Install { addon: desired[1].clone(), sequence: 1 };
        assert_eq!(addons.next_change(), starts_second.then_some(second), "{addons:?}");
    }
}

#[test]
fn clone_installs_again_only_what_has_addresses() {
    let revisions = |source: Value, node_cidr: &str| {
        let spec = json!({
            "version": "v1.35.4", "controlPlane": {"machine": {"cpus": 2, "memory": "2Gi", "disk": "8Gi"}}, "source": source,
            "cni": {"type": "Flannel"}, "addons": [{"name": "metallb"}, {"name": "metrics-server"}, {"name": "traefik"}],
        });
        desired(
            &serde_json::from_value(spec).unwrap(),
            Version::parse("v1.35.4").unwrap(),
            node_cidr.parse().ok(),
        )
    };
    let source = revisions(Value::Null, "10.64.0.0/24");
    let clone = revisions(json!({"snapshotRef": {"name": "good"}}), "10.64.1.0/24");
    let changed: Vec<_> =
        clone.iter().filter(|addon| !source.contains(addon)).map(|addon| &addon.name).collect();
    assert_eq!(changed, ["flannel", "metallb", "traefik"]);
    assert_eq!(source, revisions(Value::Null, "10.64.1.0/24"));
}

#[test]
fn acme_waits_for_cert_manager_and_follows_its_removal() {
    let of = |names: &[&str]| {
        let addons: Value = names.iter().map(|name| json!({"name": name})).collect();
        let spec = serde_json::from_value(json!({"version": "v1.35.4", "addons": addons})).unwrap();
        desired(&spec, Version::parse("v1.35.4").unwrap(), None)
    };
    let both = of(&["acme", "cert-manager", "traefik"]);
    let mut jobs = Vec::new();
    let running = job("cert-manager", &both[0].revision, ChildJobState::Running);
    assert_eq!(next(&both, &with_jobs(&[running])), None);
    assert_eq!(settle(&both, &mut jobs), ["cert-manager", "acme", "traefik"].map(install));
    assert_eq!(settle(&of(&["acme", "traefik"]), &mut jobs)[0], install("acme"));
}
