//! Tests realistic key stores, and the error messages for unusable ones.

use security::{KeystoreInfo, Secret};

use super::{Settings, file, server};

const KEYSTORE_LOCATION: &str = "ssl.keystore.location";
const PASSWORD: (&str, &str) = ("ssl.keystore.password", "changeit");

#[test]
fn every_kind_of_store_is_read() {
    let cases = [
        ("keytool-rsa.p12", "PKCS12 store", 1, 3),
        ("keytool-ec.p12", "PKCS12 store", 1, 3),
        ("keytool-old.p12", "PKCS12 store", 1, 3),
        ("openssl.p12", "PKCS12 store", 1, 2),
        ("openssl-old.p12", "PKCS12 store", 1, 2),
        ("trust.p12", "PKCS12 store", 0, 1),
        ("trust-openssl.p12", "PKCS12 store", 0, 1),
        ("trust.jks", "JKS store", 0, 1),
        ("own-password.jceks", "JCEKS store", 0, 2),
        ("certificate.pem", "PEM file", 0, 1),
        ("certificate.der", "DER file", 0, 1),
        ("certificates.p7b", "DER file", 0, 2),
        ("key-pkcs1.pem", "PEM file", 1, 0),
        ("key-sec1.pem", "PEM file", 1, 0),
        ("key-pkcs8.pem", "PEM file", 1, 0),
        ("key-aes.pem", "PEM file", 1, 0),
        ("key-3des.pem", "PEM file", 1, 0),
        ("key-pkcs12-3des.pem", "PEM file", 1, 0),
        ("key-pkcs5.pem", "PEM file", 1, 0),
        ("key-proc-type.pem", "PEM file", 1, 0),
        ("old-client.pem", "PEM file", 1, 1),
    ];
    for (name, format, keys, certificates) in cases {
        let bytes = std::fs::read(file(name)).unwrap();
        let info = KeystoreInfo::read(&bytes, Some(&Secret::new("changeit"))).unwrap();
        assert_eq!((info.format, info.keys, info.certificates.len()), (format, keys, certificates), "{name}");
        let wrong = KeystoreInfo::read(&bytes, Some(&Secret::new("wrong")));
        if format.contains("store") {
            assert!(wrong.unwrap_err().contains("cannot be opened"), "{name}");
        }
    }
    let info = KeystoreInfo::read(&std::fs::read(file("keytool-rsa.p12")).unwrap(), Some(&Secret::new("changeit")));
    let leaf = &info.unwrap().certificates[0];
    assert_eq!((leaf.subject.as_str(), leaf.issuer.as_str()), (r"CN=kafka,OU=a\, b,O=acme", "CN=ca,O=acme"));
    assert_eq!((leaf.names.join(" ").as_str(), leaf.version), ("kafka *.kafka.svc 10.0.0.1", 3));
}

#[test]
fn listeners_start_with_every_kind_of_store() {
    let key_password = ("ssl.key.password", "secret");
    let (certificate, ca) = (file("certificate.pem"), file("ca.pem"));
    let text = |name: &str| std::fs::read_to_string(file(name)).unwrap();
    let combined_pem = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        combined_pem.path(),
        ["ca.pem", "key-sec1.pem", "certificate.pem"].map(text).join("And a comment.\r\n"),
    )
    .unwrap();
    let chain = text("certificate.pem").replace('\n', " ");
    let cases: &[(Settings<'_>, &str)] = &[
        (
            &[(KEYSTORE_LOCATION, &file("keytool-rsa.p12")), PASSWORD, ("ssl.keystore.type", "JKS")],
            r"CN=kafka,OU=a\, b,O=acme",
        ),
        (&[(KEYSTORE_LOCATION, &file("keytool-ec.p12")), ("ssl.keystore.password", "changeit\n")], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, &file("keytool-old.p12")), PASSWORD], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, &file("openssl-old.p12")), PASSWORD], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, &file("openssl-empty-password.p12"))], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, &file("own-password.jks")), PASSWORD, key_password], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, &file("own-password.jceks")), PASSWORD, key_password], "CN=kafka-ec"),
        (&[(KEYSTORE_LOCATION, combined_pem.path().to_str().unwrap())], "CN=kafka-ec"),
        (&[("ssl.keystore.certificate.chain", &chain), ("ssl.keystore.key", &text("key-pkcs8.pem"))], "CN=kafka-ec"),
        (
            &[
                ("ssl.certificate.location", &certificate),
                ("ssl.key.location", &file("key-aes.pem")),
                ("ssl.key.password", "changeit"),
                ("ssl.truststore.location", &ca),
            ],
            "CN=kafka-ec",
        ),
    ];
    for (settings, subject) in cases {
        let tls = server(settings).unwrap_or_else(|problem| panic!("{settings:?}: {problem}"));
        assert_eq!(tls.certificates()[0].subject, *subject, "{settings:?}");
        assert_eq!(tls.warnings(), [""; 0], "{settings:?}");
    }
}

/// Covers every OpenSSL key encryption scheme, including PEM text whose line breaks were lost.
#[test]
fn encrypted_keys_are_decrypted() {
    for name in ["key-aes", "key-3des", "key-pkcs12-3des", "key-pkcs5", "key-proc-type"] {
        let key = std::fs::read_to_string(file(&format!("{name}.pem"))).unwrap();
        let certificate = std::fs::read_to_string(file("certificate.pem")).unwrap();
        for key in [key.replace('\n', " "), key.replace('\n', "\\n"), key] {
            let load = |password| {
                server(&[
                    ("ssl.keystore.certificate.chain", &certificate),
                    ("ssl.keystore.key", &key),
                    ("ssl.key.password", password),
                ])
            };
            let subjects: Vec<_> = load("changeit")
                .unwrap()
                .certificates()
                .iter()
                .map(|certificate| certificate.subject.clone())
                .collect();
            assert_eq!(subjects, ["CN=kafka-ec"], "{name}");
            assert!(load("another").unwrap_err().contains("ssl.key.password"), "{name}");
        }
    }
}

#[test]
fn partly_compatible_settings_produce_warnings() {
    let text = std::fs::read_to_string(file("chain.pem")).unwrap();
    let (_, without_intermediate) = text.split_once("-----END CERTIFICATE-----").unwrap();
    let incomplete_chain = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(incomplete_chain.path(), without_intermediate).unwrap();
    let incomplete_chain = incomplete_chain.path().to_str().unwrap();
    let cases: &[(Settings<'_>, &str)] = &[
        (
            &[(KEYSTORE_LOCATION, incomplete_chain)],
            "the certificate chain of CN=leaf lacks the certificate of CN=middle",
        ),
        (&[(KEYSTORE_LOCATION, &file("chain.pem")), PASSWORD], "is a PEM file and needs no ssl.keystore.password"),
        (&[(KEYSTORE_LOCATION, &file("chain.pem")), ("ssl.key.password", "x")], "remove ssl.key.password"),
        (
            &[(KEYSTORE_LOCATION, &file("old-client.pem"))],
            "the certificate for CN=old client,O=acme has no subject alternative names",
        ),
        (
            &[(KEYSTORE_LOCATION, &file("chain.pem")), ("ssl.provider", "SunJSSE")],
            "ssl.provider applies only to the JVM",
        ),
    ];
    for (settings, expected) in cases {
        let tls = server(settings).unwrap();
        assert!(tls.warnings().len() == 1 && tls.warnings()[0].contains(expected), "{:?}", tls.warnings());
    }
}

/// Each error names the setting, the file, the problem and the remedy.
#[test]
fn unusable_keystore_errors_include_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let read = |name: &str| std::fs::read(file(name)).unwrap();
    let text = String::from_utf8_lossy(&read("keytool-rsa.p12")).into_owned();
    let truncated = &read("certificate.pem")[..300];
    let seed = String::from_utf8(read("key-proc-type.pem")).unwrap().replace("AES-128", "SEED");
    let certificate = ("ssl.certificate.location", &*file("certificate.pem"));
    let cases: &[(Settings<'_>, &[&str])] = &[
        (&[], &["ssl.keystore.location is not set"]),
        (&[PASSWORD], &["ssl.keystore.password is set", "ssl.keystore.location"]),
        (&[(KEYSTORE_LOCATION, "/nowhere/kafka.jks")], &["ssl.keystore.location=/nowhere/kafka.jks", "No such file"]),
        (&[(KEYSTORE_LOCATION, dir.path().to_str().unwrap())], &["specify a file instead of a directory"]),
        (&[(KEYSTORE_LOCATION, &file("keytool-rsa.p12"))], &["keytool-rsa.p12", ": set ssl.keystore.password"]),
        (
            &[(KEYSTORE_LOCATION, &file("keytool-rsa.p12")), ("ssl.keystore.password", "x")],
            &["cannot be opened", "keytool -list"],
        ),
        (&[(KEYSTORE_LOCATION, &file("own-password.jks")), PASSWORD], &["own-password.jks", "ssl.key.password"]),
        (&[(KEYSTORE_LOCATION, &file("own-password.jceks")), PASSWORD], &["own-password.jceks", "ssl.key.password"]),
        (
            &[(KEYSTORE_LOCATION, &write("cut.jceks", &read("own-password.jceks")[..99])), PASSWORD],
            &["secret keys", "keytool -import"],
        ),
        (
            &[(KEYSTORE_LOCATION, &file("trust.jks")), PASSWORD],
            &["no private key, so it may be a trust store", "PrivateKeyEntry"],
        ),
        (&[(KEYSTORE_LOCATION, &file("certificate.pem"))], &["certificates but no private key: ", "ssl.key.location"]),
        (&[(KEYSTORE_LOCATION, &file("key-sec1.pem"))], &["no certificate", "cat "]),
        (&[certificate, ("ssl.key.location", &file("key-pkcs1.pem"))], &["does not match", "(CN=kafka-ec)"]),
        (
            &[certificate, ("ssl.key.location", &file("key-proc-type.pem"))],
            &["encrypted private key: set ssl.key.password"],
        ),
        (&[certificate, ("ssl.key.location", &write("seed.key", seed.as_bytes()))], &["openssl pkcs8 -topk8 -in /"]),
        (
            &[certificate, ("ssl.key.location", &file("key-scrypt.pem"))],
            &["1.3.6.1.4.1.11591.4.11", "openssl pkcs8 -topk8 -v2"],
        ),
        (&[certificate, ("ssl.key.location", &file("key-p521.pem"))], &["P-256"]),
        (&[certificate, ("ssl.key.location", &file("key-explicit.pem"))], &["explicit curve parameters"]),
        (&[(KEYSTORE_LOCATION, &write("text.p12", text.as_bytes()))], &["text conversion"]),
        (
            &[(KEYSTORE_LOCATION, &write("half.p12", &read("keytool-rsa.p12")[..900])), PASSWORD],
            &["half.p12", "truncated"],
        ),
        (&[(KEYSTORE_LOCATION, &write("cut.pem", truncated))], &["unterminated block"]),
        (&[(KEYSTORE_LOCATION, &write("empty.pem", b""))], &["is empty"]),
        (&[(KEYSTORE_LOCATION, &write("notes.txt", b"keys are in the safe"))], &["not in PKCS12, JKS or PEM format"]),
        (&[("ssl.keystore.key", "hunter2"), certificate], &["ssl.keystore.key does not contain PEM text"]),
        (
            &[(KEYSTORE_LOCATION, &file("openssl.p12")), PASSWORD, ("ssl.client.auth", "required")],
            &["ssl.truststore.location"],
        ),
        (
            &[(KEYSTORE_LOCATION, &file("openssl.p12")), PASSWORD, ("ssl.truststore.location", &file("key-sec1.pem"))],
            &["ssl.truststore.location=", "no trusted certificates", "keytool -importcert"],
        ),
    ];
    for (settings, parts) in cases {
        let problem = server(settings).unwrap_err();
        assert!(parts.iter().all(|part| problem.contains(part)), "{settings:?}: {problem}");
        assert!(problem.contains(": ") && !problem.contains("hunter2") && !problem.contains("FILE"), "{problem}");
    }
}
