//! Three pods and the policies of `policies.yaml`.

use std::net::TcpListener;

use super::steps::{address, connect, deploy};
use crate::access::address_of_computer;
use crate::terminal::Terminal;

/// A server on your computer, which `db` may reach by its name.
pub struct Policies(TcpListener);

impl Policies {
    /// Runs `db` on the first node and the others on the second, and checks that the policies are enforced.
    pub fn apply(t: &Terminal, [first, second]: [&str; 2]) -> Self {
        for (name, node) in [("db", first), ("friend", second), ("web", second)] {
            deploy(t, "dev", name, node);
            t.child("dev", "expose --port 80 deployment").arg(name).run();
        }
        t.wait_for(180, "without a policy, any pod reaches db", || {
            connect(t, "dev", "web", "db 80").output()
        });
        t.child("dev", "apply --validate=false --filename -").input(include_str!("policies.yaml")).run();
        // On a busy computer, the agents need time for new policies. Later checks are less patient.
        for (from, to) in [("web", "db 80"), ("web", "friend 80"), ("db", "web 80")] {
            t.wait_for(180, &format!("{from} no longer reaches {to}"), || {
                connect(t, "dev", from, to).refuses("*nc: timed out*")
            });
        }
        let policies = Self(TcpListener::bind((address_of_computer(t), 0)).unwrap());
        policies.are_enforced(t, "dev");
        policies
    }

    pub fn are_enforced(&self, t: &Terminal, cluster: &str) {
        let computer = format!("host.seedbed.internal {}", self.0.local_addr().unwrap().port());
        let gateway = format!("{} 53", address(t, cluster, 1));
        // Each denied target accepts another pod, and each denied pod reaches another target, so only a policy explains a timeout.
        for (from, to) in [("friend", "db 80"), ("db", "friend 80"), ("db", &computer), ("web", &gateway)] {
            t.wait_for(180, &format!("in {cluster}, {from} reaches {to}"), || {
                connect(t, cluster, from, to).output()
            });
        }
        for (policy, from, to) in [
            ("NetworkPolicy", "web", "db 80"),
            ("CiliumNetworkPolicy", "web", "friend 80"),
            ("toFQDNs", "db", &gateway),
        ] {
            t.wait_for(20, &format!("in {cluster}, {policy} is enforced"), || {
                connect(t, cluster, from, to).refuses("*nc: timed out*")
            });
        }
    }
}
