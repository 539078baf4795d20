//! One broker whose settings enforce fewer ACLs than the others'.

use test_support::backup::{assert_fails, run};

use crate::test_cluster::TestCluster;

#[test]
fn doctor_names_the_broker_that_allows_more_than_the_others() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let secret = "ottla.cluster.secret=0123456789abcdef0123456789abcdef";
    let mut nodes = TestCluster::start(3, &[authorizer, "super.users=User:ANONYMOUS", secret]);
    let address = nodes.up[&1].address.clone();
    assert!(!run(&address, "doctor --read-only").contains("unlike the others"));
    for (settings, problem) in [
        (&["allow.everyone.if.no.acl.found=true"][..], "broker 3 lets everyone use"),
        (&["authorizer.class.name=", "ottla.disabled.protections=acls"], "broker 3 enforces no ACLs"),
    ] {
        let node = nodes.up.remove(&3).unwrap().restart_with(settings);
        assert_fails(&node.address, "doctor --read-only", problem);
        nodes.up.insert(3, node);
    }
}
