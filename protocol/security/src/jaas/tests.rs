//! Tests with realistic valid and invalid JAAS text. Kafka's parser accepts and rejects the same inputs, except for
//! unterminated quotes.

use super::*;

fn options(text: &str) -> Vec<(String, String)> {
    let module = parse_jaas(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    module.options.iter().map(|(key, value)| (key.clone(), value.reveal().to_owned())).collect()
}

#[test]
fn real_world_jaas_configs_are_parsed() {
    for (text, mechanism, expected) in [
        (
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" \
             password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\";",
            Mechanism::Plain,
            vec![
                ("password", "admin-secret"),
                ("user_admin", "admin-secret"),
                ("user_alice", "alice-secret"),
                ("username", "admin"),
            ],
        ),
        (
            "org.apache.kafka.common.security.scram.ScramLoginModule REQUIRED\n  username = 'tokenID123'\r\n  \
             password='lAYYSFmLs4bTjf+lTZ1LCHR/ZZFNA==' tokenauth=true ;\n",
            Mechanism::ScramSha512,
            vec![("password", "lAYYSFmLs4bTjf+lTZ1LCHR/ZZFNA=="), ("tokenauth", "true"), ("username", "tokenID123")],
        ),
        (
            "kafkashaded.org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required // who\n\
             clientId=\"a\"clientSecret=\"b;c=d\"/* not scope */extension_logicalCluster='lkc-1';",
            Mechanism::OAuthBearer,
            vec![("clientId", "a"), ("clientSecret", "b;c=d"), ("extension_logicalCluster", "lkc-1")],
        ),
    ] {
        let read = options(text);
        let read: Vec<(&str, &str)> = read.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(read, expected);
        let module = parse_jaas(text).unwrap();
        assert_eq!(module.check(mechanism), Ok(()));
        let other = if mechanism == Mechanism::Plain { Mechanism::ScramSha256 } else { Mechanism::Plain };
        assert!(module.check(other).unwrap_err().contains("; use org.apache.kafka.common.security."));
        assert!(!format!("{module:?}").contains("secret\""));
    }
}

#[test]
fn values_are_escaped_as_in_java() {
    // Kafka 4.3's parser gives the same results.
    for (text, value) in [
        (r#"C required x="a\"b";"#, "a\"b"),
        (r#"C required x='a"b';"#, "a\"b"),
        (r#"C required x="\\\n\t\101\x";"#, "\\\n\tAx"),
        (r#"C required x="\477\8\u0041";"#, "'78u0041"),
        (r#"C required x="p€ss";"#, "p€ss"),
        ("C required x=a1-b_c.d$e;", "a1-b_c.d$e"),
        ("C required x=ünï;", "ünï"),
        ("C required x=a/**/;", "a"),
        ("C required x=\"\";", ""),
        ("C required x=a x=b;", "b"),
        (r#""C" "required" "x"="a";"#, "a"),
    ] {
        assert_eq!(options(text), [("x".to_owned(), value.to_owned())], "{text}");
    }
}

#[test]
fn errors_include_position_and_omit_secrets() {
    for (text, expected) in [
        ("", "line 1, column 1: expected a login module class"),
        ("C;", "line 1, column 2: expected 'required' after the class"),
        ("C username=\"a\";", "line 1, column 3: expected 'required' after the class"),
        ("C required username=\"a\"", "line 1, column 24: expected ';' at the end"),
        ("C required\n  username=\"a\";\n  password=\"hunter2\";", "line 3, column 3: unexpected text after ';'"),
        ("C required a=\"b\";;", "line 1, column 18: unexpected text after ';'"),
        ("C required password=1234;", "line 1, column 21: expected a value for password; quote values that do not"),
        ("C required password=;", "line 1, column 21: expected a value for password"),
        ("C required password \"hunter2\";", "line 1, column 21: expected '=' after the key"),
        (
            "C required password=hunter2+x;",
            "line 1, column 28: expected key=\"value\" or ';' after the value of password",
        ),
        ("C required username=\"a\", password=\"hunter2\";", "line 1, column 24: expected key=\"value\" or ';'"),
        ("C required url=https://x.y/z;", "line 1, column 21: expected key=\"value\" or ';' after the value of url"),
        ("C required password=hunter2/x;", "line 1, column 31: expected ';' at the end"),
        ("C required password=\"hunter2;", "line 1, column 21: unterminated quote; close it on the same line"),
        ("C required /* a=\"b\";", "line 1, column 12: unterminated comment"),
        ("\"C required a=b;\"", "line 1, column 1: expected a login module class; remove the quotes around"),
        (
            "KafkaServer {\n C required a=b;\n};",
            "line 1, column 1: the value uses JAAS file syntax: remove the leading 'KafkaServer {'",
        ),
    ] {
        let error = parse_jaas(text).unwrap_err();
        assert!(error.starts_with(expected), "{text}: {error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn jaas_file_entries_may_have_several_modules() {
    let text = "
        // brokers
        KafkaServer {
            org.apache.kafka.common.security.plain.PlainLoginModule required
            username=\"admin\" password=\"a\" user_admin=\"a\" user_b-c=\"d\";
            org.apache.kafka.common.security.scram.ScramLoginModule required;
        };
        sasl_ssl.KafkaServer { };
        \"KafkaClient\" { C optional a=b; };";
    // An unquoted key may contain dashes.
    let entries = parse_jaas_file(text).unwrap();
    assert_eq!(entries.keys().collect::<Vec<_>>(), ["KafkaClient", "KafkaServer", "sasl_ssl.KafkaServer"]);
    assert_eq!(entries["KafkaServer"].len(), 2);
    assert_eq!(entries["KafkaServer"][0].users().keys().collect::<Vec<_>>(), ["admin", "b-c"]);
    for (text, expected) in [
        ("KafkaServer { C required a=\"b\"; }", "line 1, column 34: expected ';' after '}'"),
        ("KafkaServer { C required; a=\"b\"; };", "line 1, column 28: expected 'required' after the class"),
        (
            "KafkaServer { C required a=\"b\" };",
            "line 1, column 32: expected key=\"value\" or ';' after the value of a",
        ),
        ("KafkaServer { C required;", "line 1, column 26: expected '}' after the last login module"),
        ("C required a=b;", "line 1, column 3: expected '{' after the entry name"),
        ("A { C required a=\"${b}\"; };", "line 1, column 1: a value in A refers to a JVM ${property}"),
        ("A { };\nA { };", "line 2, column 1: A is defined twice"),
    ] {
        let error = parse_jaas_file(text).unwrap_err();
        assert!(error.starts_with(expected), "{text}: {error}");
    }
}
