//! Benchmarks the per-request cost of authorization with 10,000 ACLs: `cargo bench --profile dist -p state`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use state::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD, WILDCARD_PRINCIPAL};
use state::authorizer::Authorizer;
use state::cluster::AclBinding;

/// The number of users with ACLs. Each may read ten topics and write to topics prefixed with the user's name.
const USERS: usize = 910;
const TOPICS_PER_USER: usize = 10;

criterion_group! {
    name = hot_path;
    config = Criterion::default().warm_up_time(Duration::from_millis(300)).measurement_time(Duration::from_secs(1));
    targets = authorize
}
criterion_main!(hot_path);

fn acl(principal: &str, name: String, pattern: PatternType, operation: Operation) -> AclBinding {
    let (principal, host) = (principal.to_owned(), WILDCARD.to_owned());
    let (kind, permission) = (ResourceType::Topic, Permission::Allow);
    AclBinding { kind, name, pattern, principal, host, operation, permission }
}

fn authorize(criterion: &mut Criterion) {
    let (mut acls, mut callers) = (Vec::new(), Vec::new());
    for user in 0..USERS {
        let principal = format!("User:CN=service-{user},O=example");
        acls.push(acl(&principal, format!("service-{user}."), PatternType::Prefixed, Operation::Write));
        for topic in 0..TOPICS_PER_USER {
            let name = format!("orders.{}", user * 7 + topic);
            acls.push(acl(&principal, name, PatternType::Literal, Operation::Read));
        }
        callers.push((principal, format!("orders.{}", user * 7 + 3), format!("service-{user}.events")));
    }
    let deny = acl(WILDCARD_PRINCIPAL, "secret.".to_owned(), PatternType::Prefixed, Operation::All);
    acls.push(AclBinding { permission: Permission::Deny, ..deny });
    let authorizer = Authorizer::new(acls.iter(), &BTreeSet::new(), false);
    let host = IpAddr::from([10, 0, 0, 1]);
    let mut group = criterion.benchmark_group(format!("one decision among {} ACLs", acls.len()));
    let mut bench = |name: &str, operation, topic: fn(&(String, String, String)) -> &String, expected| {
        let mut next = (0..callers.len()).cycle().step_by(389);
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let caller = &callers[next.next().unwrap_or_default()];
                let is_allowed = authorizer.is_allowed(&caller.0, host, operation, Resource::topic(topic(caller)));
                assert_eq!(is_allowed, expected);
            });
        });
    };
    bench("by the topic's name", Operation::Read, |caller| &caller.1, true);
    bench("by the beginning of its name", Operation::Write, |caller| &caller.2, true);
    bench("not at all", Operation::Write, |caller| &caller.1, false);
    group.finish();
}
