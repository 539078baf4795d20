//! Command lines for a broker with authentication and authorization.

use std::path::Path;

/// Broker arguments that enable SASL on the only listener, and turn on the authorizer and delegation tokens.
pub(crate) const BROKER_ARGS: &[&str] = &[
    "broker",
    "--set",
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
    "--set",
    "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
    "--set",
    "listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
     user_admin=\"admin-secret\" user_carol=\"carol-secret\";",
    "--set",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set",
    "super.users=User:admin",
    "--set",
    "delegation.token.secret.key=token-secret",
];

/// Client credentials and mechanisms, written to `NAME.properties` for the tools.
const USERS: [(&str, &str, &str, &str); 4] = [
    ("admin", "PLAIN", "plain.Plain", "admin-secret"),
    ("carol", "PLAIN", "plain.Plain", "carol-secret"),
    ("wrong", "PLAIN", "plain.Plain", "admin-secret"),
    ("alice", "SCRAM-SHA-512", "scram.Scram", "a,b=c"),
];

pub(crate) fn write_properties(directory: &Path) {
    for (name, mechanism, class, password) in USERS {
        let class = format!("org.apache.kafka.common.security.{class}LoginModule");
        let jaas_config = format!("{class} required username=\"{name}\" password=\"{password}\";");
        let text =
            format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={jaas_config}\n");
        std::fs::write(directory.join(format!("{name}.properties")), text).unwrap();
    }
}

/// The command lines to compare. `#` is `--command-config` with the admin's properties, and `HMAC` is the HMAC of the
/// last delegation token created.
pub(crate) const COMMAND_LINES: &[&str] = &[
    // ACLs.
    "acls @ # --list",
    "acls @ # --add --allow-principal User:alice --operation Read --operation describe --topic t",
    "acls @ # --add --allow-principal User:alice --operation Read --operation write --topic t",
    "acls @ # --add --deny-principal User:eve --deny-host 10.0.0.1 --operation All --topic t --topic u",
    "acls @ # --add --allow-principal User:alice --producer --idempotent --topic p --transactional-id x",
    "acls @ # --add --allow-principal User:alice --allow-principal User:* --consumer --topic p --group g",
    "acls @ # --add --allow-principal User:alice --operation Read --group team- --resource-pattern-type prefixed",
    "acls @ # --add --allow-principal User:CN=a,OU=b --operation CreateTokens --user-principal User:bob",
    "acls @ # --add --allow-principal User:alice --operation Alter --cluster",
    "acls @ # --list",
    "acls @ # --list --topic t",
    "acls @ # --list --group team-a --resource-pattern-type match",
    "acls @ # --list --topic p --principal User:alice",
    "acls @ # --list --topic nope",
    "acls @ # --remove --force --allow-principal User:alice --operation Read --topic t",
    "acls @ # --remove --force --topic u",
    "acls @ # --list --topic t",
    "acls @ # --list --topic u",
    "acls @ # --add --allow-principal alice --topic t",
    "acls @ # --add --topic t",
    "acls @ # --add --allow-principal User:alice",
    "acls @ # --add --allow-principal User:alice --operation Write --group g",
    "acls @ # --add --allow-principal User:alice --topic t --resource-pattern-type match",
    "acls @ # --add --allow-principal User:alice --producer --operation Read --topic t",
    "acls @ # --add --allow-principal User:alice --producer",
    "acls @ # --add --allow-principal User:alice --idempotent --topic t",
    "acls @ # --add --allow-principal User:alice --consumer --topic t",
    "acls @ # --list --allow-principal User:alice",
    "acls @ # --add --principal User:alice --topic t",
    "acls @ # --add --list",
    "acls @ #",
    "acls --list",
    "acls @ --command-config TMP/carol.properties --list",
    // SCRAM credentials.
    "configs @ # --alter --entity-type users --entity-name alice --add-config SCRAM-SHA-512=[iterations=8192,password=a,b=c]",
    "configs @ # --describe --entity-type users --entity-name alice",
    "configs @ # --alter --user alice --add-config producer_byte_rate=1000000",
    "configs @ # --describe --entity-type users",
    "configs @ # --alter --user alice --add-config SCRAM-SHA-256=[password=x],producer_byte_rate=5",
    "configs @ # --alter --user alice --add-config SCRAM-SHA-256=[iterations=100,password=x]",
    "configs @ # --alter --user-defaults --add-config SCRAM-SHA-256=[password=x]",
    "configs @ # --alter --client c --add-config SCRAM-SHA-256=[password=x]",
    "configs @ # --describe --user nope",
    // Authenticated clients.
    "topics @ # --create --topic p",
    "console-producer @ --producer.config TMP/alice.properties --topic p <<< a\\nb\\n",
    "console-consumer @ --consumer.config TMP/alice.properties --topic p --group g --from-beginning --max-messages 2",
    "topics @ --command-config TMP/alice.properties --list",
    "topics @ --command-config TMP/carol.properties --list",
    "topics @ --command-config TMP/carol.properties --create --topic q",
    "topics @ --command-config TMP/wrong.properties --list",
    "acls @ --command-config TMP/wrong.properties --list",
    "configs @ --command-config TMP/wrong.properties --describe --entity-type users",
    "cluster cluster-id @ #",
    "broker-api-versions @ #",
    "configs @ # --alter --user alice --delete-config SCRAM-SHA-512",
    "configs @ # --alter --user alice --delete-config SCRAM-SHA-512",
    // Delegation tokens.
    "delegation-tokens @ # --create --max-life-time-period -1 --renewer-principal User:bob",
    "delegation-tokens @ # --describe --owner-principal User:admin",
    "delegation-tokens @ # --renew --renew-time-period -1 --hmac HMAC",
    "delegation-tokens @ # --expire --expiry-time-period -1 --hmac HMAC",
    "delegation-tokens @ # --describe --owner-principal User:admin",
    "delegation-tokens @ # --expire --expiry-time-period -1 --hmac HMAC",
    "delegation-tokens @ # --create",
    "delegation-tokens @ # --create --renew",
    "delegation-tokens @ # --renew --hmac HMAC",
    "delegation-tokens @ --create --max-life-time-period -1",
];

/// Extracts the HMAC from the output of a token creation.
pub(crate) fn parse_hmac(out: &str) -> Option<String> {
    let (_, created) = out.split_once("Created delegation token with tokenId : ")?;
    let (id, table) = created.split_once('\n')?;
    let row = table.lines().find(|line| line.starts_with(id))?;
    row.split_whitespace().nth(1).map(str::to_owned)
}
