//! Has a claim on a standalone node's address confirmed by the claimant's controller listener, with the credentials that the
//! node would have as a member.

use cluster::{Cluster, UnconfirmedClaim};
use tracing::debug;

use super::future_member::{member_config, with_own_list};
use super::ports::outbound_only;
use super::{BrokerError, prepare_certificates};

/// Never returns.
pub(super) async fn confirm_claims(cluster: &Cluster, is_listed: bool) {
    loop {
        let (claim, mut respond) = cluster.unconfirmed_claims().receive().await;
        let outcome = tokio::select! {
            outcome = Box::pin(confirm(cluster, is_listed, claim)) => outcome,
            () = respond.closed() => continue,
        };
        let _ = respond.send(outcome.inspect_err(|error| debug!(%error, "cannot confirm a claim")).unwrap_or_default());
    }
}

async fn confirm(cluster: &Cluster, is_listed: bool, claim: UnconfirmedClaim) -> Result<Option<bool>, BrokerError> {
    let UnconfirmedClaim { controller, challenge, local_ip } = claim;
    let source = with_own_list(cluster.config_source(), is_listed, local_ip.to_string(), local_ip).await?;
    let (config, membership) = member_config(source).await?;
    let multi_node = outbound_only(&config, &membership, &prepare_certificates(&config).await?)?;
    let is_confirmed = raft::confirm_claim(config.quorum(None), multi_node, &controller, challenge).await;
    Ok(is_confirmed.then(|| membership.authenticates_nodes()))
}
