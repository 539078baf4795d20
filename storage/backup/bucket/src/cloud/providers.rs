//! Configures `object_store` for each provider. Options in the URL override the environment.
//!
//! Without credentials, `object_store` falls back to the instance metadata service. Each function here prevents that
//! unless the URL has `credentials=instance`, so a forgotten Secret cannot silently select the machine's identity.

use std::path::Path;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{ClientConfigKey, RetryConfig};

use super::Environment;
use super::failures::explain_configuration;
use super::operations::CloudStore;
use super::transport::Transport;
use crate::BucketError;
use crate::bucket_url::{CloudLocation, Provider};
use crate::store::Store;

pub(crate) fn open(location: &CloudLocation, environment: &Environment<'_>) -> Result<Box<dyn Store>, BucketError> {
    match location.provider {
        Provider::S3 => s3(location, environment),
        Provider::Google => google(location, environment),
        Provider::Azure => azure(location, environment),
    }
}

fn s3(location: &CloudLocation, environment: &Environment<'_>) -> Result<Box<dyn Store>, BucketError> {
    use AmazonS3ConfigKey as Key;
    let mut builder = AmazonS3Builder::new();
    for (key, value) in environment.options("AWS_")? {
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = &location.endpoint {
        builder = builder.with_config(Key::S3Endpoint, endpoint);
    }
    if let Some(region) = &location.region {
        builder = builder.with_region(region);
    }
    let get = |key| builder.get_config_value(&key);
    let has = |key| get(key).is_some();
    if has(Key::AccessKeyId) != has(Key::SecretAccessKey) {
        return Err(BucketError::config("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set: set both"));
    }
    let has_credentials = has(Key::AccessKeyId)
        || (has(Key::WebIdentityTokenFile) && has(Key::RoleArn))
        || has(Key::ContainerCredentialsRelativeUri)
        || (has(Key::ContainerCredentialsFullUri) && has(Key::ContainerAuthorizationTokenFile));
    if !has_credentials && !location.allows_instance_credentials {
        return Err(no_credentials("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
    }
    let is_plaintext = get(Key::S3Endpoint).or_else(|| get(Key::Endpoint)).is_some_and(|url| url.starts_with("http:"));
    let keys_per_delete = if is_true(get(Key::DisableBulkDelete)) { 1 } else { 1000 };
    if environment.first(&["AWS_UNSIGNED_PAYLOAD"]).is_none() {
        // TLS already protects the body, and hashing it would cost more CPU time than sending it.
        builder = builder.with_unsigned_payload(!is_plaintext);
    }
    let builder = builder
        .with_bucket_name(&location.bucket)
        .with_allow_http(true)
        .with_retry(no_retries())
        .with_http_connector(Transport::new(environment, &["AWS_CA_BUNDLE", "SSL_CERT_FILE"]));
    let build = |builder: AmazonS3Builder| builder.build().map_err(|error| explain_configuration(&error, "AWS"));
    let store = CloudStore::new(build(builder.clone())?, &location.prefix, keys_per_delete);
    Ok(Box::new(store.with_checksum_client(build(builder.with_checksum_algorithm(Checksum::SHA256))?)))
}

fn google(location: &CloudLocation, environment: &Environment<'_>) -> Result<Box<dyn Store>, BucketError> {
    use GoogleConfigKey as Key;
    let mut builder = GoogleCloudStorageBuilder::new();
    let login =
        environment.first(&["HOME"]).map(|home| format!("{home}/.config/gcloud/application_default_credentials.json"));
    if let Some(path) = login.filter(|path| Path::new(path).exists()) {
        builder = builder.with_application_credentials(path);
    }
    for (key, value) in environment.options("GOOGLE_")? {
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = &location.endpoint {
        builder = builder.with_config(Key::BaseUrl, endpoint);
    }
    let sources = [Key::ServiceAccount, Key::ServiceAccountKey, Key::ApplicationCredentials, Key::BearerToken];
    if !sources.iter().any(|key| builder.get_config_value(key).is_some()) && !location.allows_instance_credentials {
        return Err(no_credentials("GOOGLE_APPLICATION_CREDENTIALS or GOOGLE_SERVICE_ACCOUNT_KEY"));
    }
    let client = builder
        .with_bucket_name(&location.bucket)
        .with_config(Key::Client(ClientConfigKey::AllowHttp), "true")
        .with_retry(no_retries())
        .with_http_connector(Transport::new(environment, &["SSL_CERT_FILE"]))
        .build()
        // The cause is omitted because it quotes the key if the key was given in place of its path.
        .map_err(|_| {
            BucketError::config(
                "cannot load the Google credentials: set either GOOGLE_APPLICATION_CREDENTIALS to the path of a \
                 service account's JSON key, or GOOGLE_SERVICE_ACCOUNT_KEY to its contents",
            )
        })?;
    Ok(Box::new(CloudStore::new(client, &location.prefix, 1)))
}

fn azure(location: &CloudLocation, environment: &Environment<'_>) -> Result<Box<dyn Store>, BucketError> {
    use AzureConfigKey as Key;
    let mut builder = MicrosoftAzureBuilder::new();
    for (key, value) in environment.options("AZURE_")? {
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = &location.endpoint {
        builder = builder.with_config(Key::Endpoint, endpoint);
    }
    let get = |key| builder.get_config_value(&key);
    let has = |key| get(key).is_some();
    if !has(Key::AccountName) {
        return Err(BucketError::config("the Azure storage account is unknown: set AZURE_STORAGE_ACCOUNT_NAME"));
    }
    let has_credentials = match get(Key::CredentialType).as_deref() {
        None | Some("auto") => {
            [Key::Token, Key::AccessKey, Key::SasKey].into_iter().any(has)
                || (has(Key::ClientId)
                    && has(Key::AuthorityId)
                    && (has(Key::FederatedTokenFile) || has(Key::ClientSecret)))
                || is_true(get(Key::UseAzureCli))
        }
        Some(selected) => selected != "managed_identity",
    };
    if !has_credentials && !location.allows_instance_credentials {
        return Err(no_credentials("AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN"));
    }
    let client = builder
        .with_container_name(&location.bucket)
        .with_allow_http(true)
        .with_retry(no_retries())
        .with_http_connector(Transport::new(environment, &["SSL_CERT_FILE"]))
        .build()
        .map_err(|error| explain_configuration(&error, "AZURE"))?;
    Ok(Box::new(CloudStore::new(client, &location.prefix, 256)))
}

/// `Bucket` retries instead, because `object_store` logs every retry at INFO.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// Accepts the same spellings as `object_store`.
fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| matches!(value.to_ascii_lowercase().as_str(), "1" | "true" | "on" | "yes" | "y"))
}

fn no_credentials(variables: &str) -> BucketError {
    BucketError::config(format!(
        "no credentials for the bucket: set {variables}, or add credentials=instance to the URL's query to use the \
         instance metadata service"
    ))
}
