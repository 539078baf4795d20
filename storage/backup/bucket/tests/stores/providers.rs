//! Google Cloud Storage and Azure, against canned responses.

use test_support::fake_s3::error;

use super::https::file_with;
use super::*;

const MODIFIED: &str = "Wed, 01 Jan 2020 00:00:00 GMT";

fn object() -> Response {
    Response::new(206, &[("ETag", "0"), ("Last-Modified", MODIFIED), ("Content-Range", "bytes 8-9/10")], "89")
}

fn google(request: &Request) -> Response {
    match (request.method.as_str(), request.path.as_str()) {
        ("PUT", "/name/p/a") => accept_put(request),
        ("GET", "/name/p/a") => object(),
        ("GET", "/name") => Response::new(
            200,
            &[],
            "<ListBucketResult><Contents><Key>p/a</Key><Size>10</Size>\
             <LastModified>2020-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>",
        ),
        _ => error(404, "NoSuchKey"),
    }
}

fn azure(request: &Request) -> Response {
    match (request.method.as_str(), request.path.as_str()) {
        ("POST", "/tenant/oauth2/v2.0/token") => Response::new(200, &[], r#"{"access_token":"t","expires_in":3600}"#),
        ("PUT", "/name/p/a") => accept_put(request),
        ("GET", "/name/p/a") => object(),
        ("GET", "/name") => Response::new(
            200,
            &[],
            format!(
                "<EnumerationResults><Blobs><Blob><Name>p/a</Name><Properties><Last-Modified>{MODIFIED}</Last-Modified>\
                 <Content-Length>10</Content-Length><Content-Type>a/b</Content-Type></Properties></Blob></Blobs>\
                 <NextMarker/></EnumerationResults>"
            ),
        ),
        ("POST", "/name") => Response::new(
            202,
            &[("Content-Type", "multipart/mixed; boundary=b")],
            "--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n\
             HTTP/1.1 404 Not Found\r\nx-ms-error-code: BlobNotFound\r\n\r\n--b--\r\n",
        ),
        _ => Response::new(404, &[("x-ms-error-code", "BlobNotFound")], ""),
    }
}

async fn run_operations(bucket: Bucket) {
    put(&bucket, "a").await.unwrap();
    assert_eq!(bucket.get("a", 8..20).await.unwrap(), "89");
    assert_fails(bucket.get("missing", 0..1).await, ErrorKind::NotFound, "does not exist");
    assert_eq!(keys(&bucket, "").await.unwrap(), ["a"]);
    bucket.delete(vec!["missing".into()]).await.unwrap();
}

/// Runs each operation and returns the last `Authorization` header.
async fn exercise(bucket: Bucket, requests: &Receiver<Request>) -> String {
    run_operations(bucket).await;
    requests.try_iter().last().unwrap().header("authorization").unwrap().to_owned()
}

#[tokio::test]
async fn google_works_with_a_bearer_token() {
    let (server, requests) = recording(google);
    assert_eq!(exercise(open(&url("gs", &server), &[("GOOGLE_BEARER_TOKEN", "t")]), &requests).await, "Bearer t");
}

#[tokio::test]
async fn azure_works_with_an_account_key_or_workload_identity() {
    let (server, requests) = recording(azure);
    let shared_key = [("AZURE_STORAGE_ACCOUNT", "account"), ("AZURE_STORAGE_KEY", "a2V5")];
    assert!(exercise(open(&url("az", &server), &shared_key), &requests).await.starts_with("SharedKey account:"));
    let token = file_with("hunter2");
    let workload_identity = [
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", token.to_str().unwrap()),
        ("AZURE_AUTHORITY_HOST", &format!("http://{}", server.address)),
    ];
    assert_eq!(exercise(open(&url("az", &server), &workload_identity), &requests).await, "Bearer t");
}

#[tokio::test]
async fn azure_works_with_a_client_secret_or_a_sas_token() {
    let (server, requests) = recording(azure);
    let client_secret = [
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_CLIENT_SECRET", "hunter2"),
        ("AZURE_AUTHORITY_HOST", &format!("http://{}", server.address)),
    ];
    assert_eq!(exercise(open(&url("az", &server), &client_secret), &requests).await, "Bearer t");

    // The portal shows the token with a leading question mark.
    let sas_token = [("AZURE_STORAGE_ACCOUNT_NAME", "account"), ("AZURE_STORAGE_SAS_TOKEN", "?sv=2022&sig=hunter2%2B")];
    run_operations(open(&url("az", &server), &sas_token)).await;
    let signatures: Vec<_> = requests.try_iter().map(|request| request.parameter("sig")).collect();
    assert_eq!(signatures, vec![Some("hunter2+".to_owned()); 5]);
}

#[tokio::test]
async fn google_works_with_a_service_account_key() {
    let (server, requests) = recording(google);
    let private_key =
        include_str!("../../../../../protocol/security/tests/tls/stores/key-pkcs1.pem").replace('\n', "\\n");
    let key = format!(
        r#"{{"type":"service_account","private_key":"{private_key}","private_key_id":"1","client_email":"a@example.com"}}"#
    );
    let file = file_with(&key);
    for variable in [("GOOGLE_SERVICE_ACCOUNT_KEY", &*key), ("GOOGLE_APPLICATION_CREDENTIALS", file.to_str().unwrap())]
    {
        let authorization = exercise(open(&url("gs", &server), &[variable]), &requests).await;
        assert_eq!(authorization.strip_prefix("Bearer ").unwrap().split('.').count(), 3, "a self-signed JWT");
    }
}
