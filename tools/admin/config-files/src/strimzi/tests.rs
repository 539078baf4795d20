use super::*;

const PLAIN: &str = "{name: a, port: 9092, type: internal, tls: false}";
const TLS: &str = "name: b, port: 9093, type: internal, tls: true";
const STORAGE: &str = "storage: {type: ephemeral}";

fn kafka(listeners: &str, more: &str) -> String {
    format!(
        "apiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\nmetadata: {{name: k}}\nspec:\n  kafka: {{listeners: \
         [{listeners}], {more}}}\n"
    )
}

fn pool(name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaNodePool\nmetadata: {{name: {name}, labels: \
         {{strimzi.io/cluster: k}}}}\nspec: {{{spec}}}\n"
    )
}

/// A cluster of three combined nodes.
fn cluster(listeners: &str, more: &str) -> String {
    kafka(listeners, more) + &pool("p", &format!("replicas: 3, roles: [controller, broker], {STORAGE}"))
}

fn try_convert(text: &str, selected: Option<&str>) -> Result<Conversion, String> {
    convert(&[Source { name: "in.yaml".into(), text: text.into() }], selected, |_, _| Ok(()))
}

struct Converted(Conversion);

impl Converted {
    fn new(text: &str) -> Converted {
        Converted(try_convert(text, None).unwrap())
    }

    /// Returns the value at a path that is separated by slashes, as YAML on one line.
    fn value(&self, path: &str) -> Option<String> {
        let documents = yaml::documents(&self.0.values).unwrap();
        let node = path.split('/').try_fold(&documents[0], yaml::get)?;
        Some(values::to_yaml(node).split_whitespace().collect::<Vec<_>>().join(" "))
    }

    #[track_caller]
    fn has(&self, path: &str, expected: &str) -> &Converted {
        assert_eq!(self.value(path).as_deref(), Some(expected), "{path} in\n{}", self.0.values);
        self
    }

    #[track_caller]
    fn reports(&self, start: &str) -> &Converted {
        let omissions = &self.0.omissions;
        assert!(omissions.iter().any(|omission| omission.to_string().starts_with(start)), "{start}: {omissions:#?}");
        self
    }
}

#[test]
fn a_cluster_without_pools_becomes_combined_nodes() {
    let text =
        kafka(PLAIN, "replicas: 2, storage: {type: persistent-claim, size: 10Gi}") + "  zookeeper: {replicas: 3}\n";
    Converted::new(&text)
        .has("replicaCount", "3")
        .has("persistence/size", "\"10Gi\"")
        .reports("Kafka/k spec.kafka.replicas: the chart needs an odd number")
        .reports("Kafka/k spec.zookeeper:")
        .reports("SECURITY: Kafka/k spec.kafka.listeners[0]: Strimzi encrypts the traffic between nodes");
}

#[test]
fn merged_pools_keep_only_the_scheduling_that_they_share() {
    let zone = |name: &str, replicas: u8| {
        let template = format!(
            "{{pod: {{priorityClassName: high, metadata: {{labels: {{a: b, zone: {name}}}}}, tolerations: [{{key: {name}}}]}}}}"
        );
        let storage = format!("{{type: persistent-claim, size: {replicas}Gi}}");
        pool(name, &format!("replicas: {replicas}, roles: [broker], storage: {storage}, template: {template}"))
    };
    let converted = Converted::new(&(cluster(PLAIN, "") + &zone("east", 1) + &zone("west", 2)));
    converted
        .has("controller/replicaCount", "3")
        .has("controller/controllerOnly", "false")
        .has("broker/replicaCount", "3")
        .has("broker/persistence/size", "\"2Gi\"")
        .has("broker/priorityClassName", "high")
        .has("broker/podLabels", "a: b")
        .reports("KafkaNodePool/east spec: the chart merges pools with the same role, and they differ in persistence")
        .reports("KafkaNodePool/west spec: the chart merges pools with the same role, and they differ in tolerations");
    assert_eq!(converted.value("broker/tolerations"), None);
}

#[test]
fn unsupported_security_becomes_stricter() {
    let oauth = "type: oauth, jwksEndpointUri: \"https://i/keys\", validIssuerUri: \"https://i\"";
    for authentication in ["type: custom, sasl: false", "type: oauth", &format!("{oauth}, customClaimCheck: x")] {
        let converted = Converted::new(&cluster(&format!("{{{TLS}, authentication: {{{authentication}}}}}"), ""));
        converted
            .has("listeners/client/protocol", "SASL_SSL")
            .has("sasl/enabledMechanisms", "SCRAM-SHA-512")
            .reports("SECURITY: Kafka/k spec.kafka.listeners[0].authentication:");
        assert_eq!(converted.value("config"), None);
    }
    Converted::new(&cluster(&format!("{{{TLS}, authentication: {{{oauth}, groupsClaim: g}}}}"), ""))
        .has("config/listener.name.client.sasl.oauthbearer.expected.issuer", "\"https://i\"")
        .reports("SECURITY: Kafka/k spec.kafka.listeners[0].authentication.groupsClaim:");
    Converted::new(&cluster(PLAIN, "authorization: {type: opa, url: u, superUsers: [\"a;User:b\"]}"))
        .has("listeners/client/protocol", "SASL_PLAINTEXT")
        .has("superUsers", "\"User:inter_broker_user;User:ottla-admin\"")
        .reports("SECURITY: Kafka/k spec.kafka.authorization.type: only Kafka's ACLs")
        .reports("SECURITY: Kafka/k spec.kafka.authorization.url:")
        .reports("SECURITY: Kafka/k spec.kafka.authorization.superUsers[0]:");
    let restricted = "{name: x, port: 9094, type: nodeport, tls: false, networkPolicyPeers: [{podSelector: {}}]}";
    Converted::new(&cluster(restricted, ""))
        .has("externalAccess/enabled", "false")
        .has("networkPolicy/allowExternal", "false")
        .reports("SECURITY: Kafka/k spec.kafka.listeners[0].networkPolicyPeers:");
}

#[test]
fn brokers_that_authenticate_by_certificate_are_super_users() {
    Converted::new(&cluster(
        &format!("{PLAIN}, {{{TLS}, authentication: {{type: tls}}}}"),
        "authorization: {type: simple}",
    ))
    .has("listeners/client", "containerPort: 9093 protocol: SSL sslClientAuth: required")
    .has("listeners/controller/containerPort", "9090")
    .has("fullnameOverride", "k-ottla")
    .has("superUsers", "\"User:CN=k-ottla\"")
    .has("listeners/extraListeners", "- name: port9092 containerPort: 9092 protocol: PLAINTEXT");
}

#[test]
fn a_restricted_listener_stays_restricted_beside_an_open_one() {
    let restricted = PLAIN.replace('}', ", networkPolicyPeers: [{podSelector: {}}]}");
    Converted::new(&cluster(&format!("{restricted}, {{{TLS}}}"), ""))
        .has("networkPolicy/allowExternal", "false")
        .has("networkPolicy/extraIngress", "- ports: - port: 9093 - ports: - port: 9092 from: - podSelector: {}");
}

#[test]
fn the_entity_operator_becomes_the_reconciler() {
    let with = |operator: &str| {
        let text = cluster(PLAIN, "authorization: {type: simple, superUsers: [CN=a]}");
        Converted::new(&text.replace("}\n---", &format!("}}\n  entityOperator: {{{operator}}}\n---")))
    };
    with("topicOperator: {watchedNamespace: n}, userOperator: {watchedNamespace: n}")
        .has("reconciler", "enabled: true cluster: k watchedNamespace: \"n\" allowedSuperUsers: - \"CN=a\"")
        .reports("Kafka/k spec.entityOperator.topicOperator: deleting a KafkaTopic keeps its topic");
    with("topicOperator: {}").reports("SECURITY: Kafka/k spec.entityOperator: the reconciler also applies KafkaUser");
    assert_eq!(with("topicOperator: {watchedNamespace: n}, userOperator: {}").value("reconciler"), None);
}

#[test]
fn external_addresses_are_split_between_the_pools() {
    let brokers: Vec<String> = (0..4).rev().map(|id| format!("{{broker: {id}, advertisedHost: h{id}}}")).collect();
    let listener = |brokers: &[String]| {
        format!(
            "{{name: x, port: 9094, type: loadbalancer, tls: true, configuration: {{brokers: [{}]}}}}",
            brokers.join(",")
        )
    };
    let extra = pool("extra", &format!("replicas: 1, roles: [broker], {STORAGE}"));
    Converted::new(&(cluster(&listener(&brokers), "") + &extra))
        .has("externalAccess/enabled", "true")
        .has("externalAccess/service/loadBalancerNames", "- h0 - h1 - h2")
        .has("externalAccess/broker/service/loadBalancerNames", "- h3");
    Converted::new(&(cluster(&listener(&brokers[1..]), "") + &extra))
        .has("externalAccess/enabled", "false")
        .reports("Kafka/k spec.kafka.listeners[0]: the listener is disabled")
        .reports("Kafka/k spec.kafka.listeners[0].configuration.brokers[0].advertisedHost:");
}

#[test]
fn unknown_fields_and_other_objects_are_reported() {
    let others = "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: {name: u}\n---\n";
    Converted::new(&(cluster(PLAIN, "future: {a: 1}, template: {pod: {hostUsers: false}}") + others))
        .reports("Kafka/k spec.kafka.future: the chart has no equivalent")
        .reports("SECURITY: Kafka/k spec.kafka.template.pod.hostUsers:")
        .reports("SECURITY: KafkaUser (1):");
}

#[test]
fn json_lists_keep_the_types_of_their_scalars() {
    let list = r#"{"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "kafka.strimzi.io/v1", "kind": "Kafka", "metadata": {"name": "other"}},
        {"apiVersion": "kafka.strimzi.io/v1", "kind": "Kafka", "metadata": {"name": "k", "namespace": "n"},
         "status": {"listeners": []},
         "spec": {"kafka": {"replicas": 1, "storage": {"type": "ephemeral"},
           "listeners": [{"name": "a", "port": 9092, "type": "internal", "tls": false}],
           "template": {"pod": {"tolerations": [{"key": "no", "value": "1", "tolerationSeconds": 1}]}}}}}]}"#;
    assert!(try_convert(list, None).unwrap_err().contains("several Kafka resources (other, n/k)"));
    Converted(try_convert(list, Some("n/k")).unwrap())
        .has("tolerations", "- key: \"no\" value: \"1\" tolerationSeconds: 1")
        .reports("Kafka/other:");
}

#[test]
fn invalid_input_is_rejected_with_its_location() {
    let misplaced = "is misspelt or in the wrong place";
    for (text, expected) in [
        (String::new(), "no Kafka resource"),
        ("text".to_owned(), "in.yaml:1: expected a Kubernetes object"),
        (kafka(PLAIN, ""), "in.yaml:1: Kafka/k: the cluster has no node with the role broker"),
        (kafka(PLAIN, "") + &pool("p", &format!("replicas: 1, roles: [broker], {STORAGE}")), "role controller"),
        (cluster(PLAIN, "") + &pool("p", ""), "this pool twice"),
        (
            cluster(PLAIN, "").replace("replicas: 3", "replicas: -1"),
            "in.yaml:10: KafkaNodePool/p spec.replicas: expected",
        ),
        (cluster(PLAIN, "").replace("v1beta2", "v1alpha1"), "not supported"),
        (cluster(PLAIN, &format!("many: [{}]", "1,".repeat(10_000))), "more than 10000 values"),
        (cluster("", ""), "the list is empty"),
        (cluster(PLAIN, "authorisation: {type: simple}"), misplaced),
        (cluster(PLAIN, "authentication: {type: tls}"), misplaced),
        (cluster(PLAIN, "").replace("}\n---", "}\n  entityOperator: {authorization: {type: simple}}\n---"), misplaced),
        (cluster(&format!("{{{TLS}}}, {{{TLS}, autentication: {{type: tls}}}}"), ""), misplaced),
        (cluster(&format!("{{{TLS}, authentication: null}}"), ""), "authentication is empty"),
        (cluster(PLAIN, "authorization: null, type: simple"), "authorization is empty"),
    ] {
        let error = try_convert(&text, None).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}
