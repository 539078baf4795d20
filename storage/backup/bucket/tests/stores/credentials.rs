//! The sources of credentials.

use super::https::{TlsFrontend, file_with};
use super::*;

const TEMPORARY_KEYS: &str =
    r#"{"AccessKeyId":"fake-access-key","SecretAccessKey":"s","Token":"t","Expiration":"2100-01-01T00:00:00Z"}"#;

/// Only opens buckets, which performs no network I/O.
#[test]
fn incomplete_or_malformed_variables_fail_when_opening() {
    let account = ("AZURE_STORAGE_ACCOUNT", "account");
    let token = file_with("hunter2\n");
    for (scheme, variables, fragment) in [
        ("s3", &[][..], "credentials=instance"),
        ("s3", &[("AWS_ROLE_ARN", "role"), ("AWS_ACCESS_KEY_ID", "")], "credentials=instance"),
        ("s3", &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:22000")], "credentials=instance"),
        ("s3", &[("AWS_SECRET_ACCESS_KEY", "hunter2")], "set both"),
        ("s3", &[("AWS_SESSION_TOKEN", "hunter2\nx")], "AWS_SESSION_TOKEN"),
        ("s3", &[("AWS_ENDPOINT_URL", "store:9000")], "AWS_ENDPOINT_URL"),
        ("s3", &[("AWS_REGION", "US East")], "AWS_REGION"),
        ("s3", &[("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.to_str().unwrap())], "line break"),
        ("gs", &[], "credentials=instance"),
        ("gs", &[("GOOGLE_APPLICATION_CREDENTIALS", "hunter2")], "path"),
        ("az", &[], "AZURE_STORAGE_ACCOUNT_NAME"),
        ("az", &[account, ("AZURE_CLIENT_ID", "id")], "credentials=instance"),
        ("az", &[account, ("AZURE_CREDENTIAL_TYPE", "managed_identity")], "credentials=instance"),
        ("az", &[account, ("AZURE_STORAGE_KEY", "hunter2")], "AZURE_"),
    ] {
        assert_fails(Bucket::open_with(&format!("{scheme}://name"), variables), ErrorKind::Config, fragment);
    }
}

#[tokio::test]
async fn static_keys_are_trimmed_and_checked() {
    let store = FakeS3::start(0);
    put(&open(&store.url("p"), &[("AWS_ACCESS_KEY_ID", "fake-access-key\n")]), "a").await.unwrap();
    let wrong = open(&store.url("p"), &[("AWS_ACCESS_KEY_ID", "hunter2")]);
    assert_all_operations_fail(&wrong, ErrorKind::Denied, "InvalidAccessKeyId").await;
}

#[tokio::test]
async fn container_credentials_are_fetched_once() {
    let (store, token) = (FakeS3::start(0), file_with("hunter2"));
    let (agent, requests) = recording(|_| Response::new(200, &[], TEMPORARY_KEYS));
    let variables = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*format!("http://{}/v1/credentials", agent.address)),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.to_str().unwrap()),
    ];
    let bucket = Bucket::open_with(&store.url("p"), &variables).unwrap();
    put(&bucket, "a").await.unwrap();
    put(&bucket, "b").await.unwrap();
    assert_eq!(requests.try_recv().unwrap().header("authorization"), Some("hunter2"));
    assert!(requests.try_recv().is_err());
}

#[tokio::test]
async fn a_web_identity_token_is_exchanged_only_over_https() {
    let (store, token) = (FakeS3::start(0), file_with("hunter2"));
    let (sts, _) = recording(|request| match request.parameter("RoleArn").as_deref() {
        Some("allowed") => Response::new(
            200,
            &[],
            "<Response><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>fake-access-key</AccessKeyId>\
             <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
             <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></Response>",
        ),
        _ => test_support::fake_s3::error(400, "InvalidIdentityToken"),
    });
    let frontend = TlsFrontend::start(sts.address, "127.0.0.1").await;
    let assume = async |role: &str, endpoint: &str| {
        let variables = [
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token.to_str().unwrap()),
            ("AWS_ROLE_ARN", role),
            ("AWS_ENDPOINT_URL_STS", endpoint),
            frontend.trust(),
        ];
        put(&Bucket::open_with(&store.url("p"), &variables).unwrap(), "a").await
    };
    assume("allowed", &frontend.endpoint()).await.unwrap();
    assert_fails(assume("other", &frontend.endpoint()).await, ErrorKind::Denied, "InvalidIdentityToken");
    assert_fails(assume("allowed", &format!("http://{}", sts.address)).await, ErrorKind::Config, "https://");
}
