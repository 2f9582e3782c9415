//! Reports OIDC issuers whose tokens the API server cannot verify. It is ready without them, and only its log would say so.

use std::time::Duration;

use futures::future::try_join_all;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::conditions::{ConditionUpdate, Status};
use seedbed_planner::message;

use super::scope::ClusterScope;
use crate::child::IssuerProblem;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;

/// How long an answer counts, and the interval of reconciles while an issuer is unavailable.
pub const INTERVAL: Duration = Duration::from_secs(20);

/// Returns the condition `OIDCReady`; none if the cluster runs without issuers.
pub async fn observe(scope: &ClusterScope, ctx: &ControllerContext) -> Option<ConditionUpdate> {
    let issuers = Some(&scope.applied_settings()?.api_server.as_ref()?.oidc).filter(|all| !all.is_empty())?;
    let unknown = |why: String| {
        ConditionUpdate::new(condition::OIDC_READY, Status::Unknown, Reason::ChildClusterUnreachable, why)
    };
    let Some(child) = scope.child.as_ref().filter(|_| scope.view.api_version.known().is_some()) else {
        return Some(unknown("the API server does not respond".to_owned()));
    };
    let key = format!("{} {issuers:?}", metadata::uid(&scope.cluster));
    let last = ctx.issuer_checks.get(&key, ctx.clock.elapsed());
    if let Some((_, found)) = last.filter(|(asked, _)| ctx.clock.elapsed().saturating_sub(*asked) < INTERVAL)
    {
        return Some(found);
    }
    let found = match try_join_all(issuers.iter().map(|issuer| child.issuer_problem(issuer))).await {
        Ok(problems) => report(issuers.iter().map(|issuer| issuer.issuer_url.as_str()).zip(problems)),
        Err(error) => unknown(error.to_string()),
    };
    ctx.issuer_checks.insert(&key, (ctx.clock.elapsed(), found.clone()), ctx.clock.elapsed());
    Some(found)
}

fn report<'a>(issuers: impl Iterator<Item = (&'a str, Option<IssuerProblem>)>) -> ConditionUpdate {
    let groups = message::by_cause(issuers.filter_map(|(url, problem)| Some((url, problem?))));
    if groups.is_empty() {
        return ConditionUpdate::new(condition::OIDC_READY, true, Reason::AsExpected, "");
    }
    let sentences = groups.iter().map(|(urls, cause)| {
        let remedy = match cause {
            IssuerProblem::Certificate(_) => "set its certificateAuthority in spec.apiServer.oidc",
            IssuerProblem::Other(_) => "start the issuer, or correct its issuerURL in spec.apiServer.oidc",
        };
        format!("the API server cannot fetch the signing keys of {}: {cause}; {remedy}", message::list(urls))
    });
    ConditionUpdate::new(
        condition::OIDC_READY,
        false,
        Reason::IssuerUnavailable,
        sentences.collect::<Vec<_>>().join("\n"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unavailable_issuer_is_named_with_its_remedy() {
        assert_eq!(report([("https://a", None)].into_iter()).status, Status::True);
        let found = report(
            [
                ("https://a", None),
                ("https://b", Some(IssuerProblem::new("x509: unknown authority".to_owned()))),
            ]
            .into_iter(),
        );
        assert_eq!((found.status, found.reason), (Status::False, Reason::IssuerUnavailable));
        assert!(
            found.message.contains("of https://b: x509") && found.message.contains("certificateAuthority")
        );
    }
}
