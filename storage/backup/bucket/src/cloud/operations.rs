//! Implements `Store` with an `object_store` client.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hyper::StatusCode;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, PutOptions};

use super::failures::{Rejection, explain, find_cause};
use super::transport::{Listing, ObjectRead};
use crate::store::{Page, Store};
use crate::{BucketError, ErrorKind, ObjectInfo};

/// The client is a type parameter so that the linker can drop unused operations, such as multipart uploads.
pub(super) struct CloudStore<Client> {
    client: Client,
    prefix: String,
    keys_per_delete: usize,
    /// A client that sends a checksum with each upload, as Object Lock requires. It is used only where uploads fail without
    /// one, because hashing costs more than sending, and some stores reject the header.
    checksum_client: Option<Client>,
    needs_checksum: AtomicBool,
}

impl<Client> CloudStore<Client> {
    pub(super) fn new(client: Client, prefix: &str, keys_per_delete: usize) -> CloudStore<Client> {
        let (prefix, needs_checksum) = (prefix.to_owned(), AtomicBool::new(false));
        CloudStore { client, prefix, keys_per_delete, checksum_client: None, needs_checksum }
    }

    pub(super) fn with_checksum_client(self, client: Client) -> CloudStore<Client> {
        CloudStore { checksum_client: Some(client), ..self }
    }

    fn path(&self, key: &str) -> object_store::Result<Path> {
        Ok(Path::parse(format!("{}{key}", self.prefix))?)
    }
}

#[async_trait]
impl<Client: ObjectStore + PaginatedListStore> Store for CloudStore<Client> {
    async fn put(&self, key: &str, parts: &[Bytes]) -> Result<(), BucketError> {
        let path = self.path(key).map_err(explain)?;
        let payload = || parts.iter().cloned().collect();
        let Some(checksum_client) = &self.checksum_client else {
            return self.client.put_opts(&path, payload(), PutOptions::default()).await.map(drop).map_err(explain);
        };
        let mut first_error = None;
        if !self.needs_checksum.load(Ordering::Relaxed) {
            match self.client.put_opts(&path, payload(), PutOptions::default()).await {
                Err(error) if find_cause(&error).is_some_and(Rejection::may_ask_for_checksum) => {
                    first_error = Some(error)
                }
                result => return result.map(drop).map_err(explain),
            }
        }
        let result = checksum_client.put_opts(&path, payload(), PutOptions::default()).await;
        self.needs_checksum.fetch_or(result.is_ok(), Ordering::Relaxed);
        result.map(drop).map_err(|error| match (explain(error), first_error) {
            // The checksum was not what the store objected to.
            (error, Some(first_error)) if error.kind != ErrorKind::Unavailable => explain(first_error),
            (error, _) => error,
        })
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        let mut options = GetOptions { range: Some(range.clone().into()), ..GetOptions::default() };
        options.extensions.insert(ObjectRead { max_bytes: range.end - range.start });
        let response = match self.client.get_opts(&self.path(key).map_err(explain)?, options).await {
            Ok(response) => response,
            Err(error) => {
                return match find_cause::<Rejection>(&error) {
                    Some(rejection) if rejection.status == StatusCode::RANGE_NOT_SATISFIABLE => Ok(Bytes::new()),
                    Some(rejection) if rejection.is_missing_object() => Err(BucketError::not_found()),
                    _ => Err(explain(error)),
                };
            }
        };
        let expected_bytes = response.range.end - response.range.start;
        let bytes = response.bytes().await.map_err(explain)?;
        if bytes.len() as u64 != expected_bytes {
            return Err(BucketError::unavailable("the response is incomplete: check the store and the network"));
        }
        Ok(bytes)
    }

    async fn list(&self, prefix: &str, token: Option<&str>) -> Result<Page, BucketError> {
        let prefix = format!("{}{prefix}", self.prefix);
        let mut options =
            PaginatedListOptions { max_keys: Some(1000), page_token: token.map(str::to_owned), ..Default::default() };
        options.extensions.insert(Listing);
        let filter = (!prefix.is_empty()).then_some(prefix.as_str());
        let page = self.client.list_paginated(filter, options).await.map_err(explain)?;
        // A folder marker for the listed directory has lost its trailing slash, so it no longer matches the prefix.
        let objects = page.result.objects.iter().filter(|object| object.location.as_ref().starts_with(&prefix));
        let objects = objects.map(|object| ObjectInfo {
            key: object.location.as_ref()[self.prefix.len()..].to_owned(),
            size_bytes: object.size,
        });
        Ok(Page { objects: objects.collect(), next: page.page_token.filter(|token| !token.is_empty()) })
    }

    async fn delete(&self, keys: &[String]) -> Result<(), BucketError> {
        let paths: Vec<_> = keys.iter().map(|key| self.path(key)).collect();
        let mut results = self.client.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = results.next().await {
            let Err(error) = result else { continue };
            let is_missing = match find_cause::<Rejection>(&error) {
                Some(rejection) => self.keys_per_delete == 1 && rejection.is_missing_object(),
                None => {
                    matches!(error, object_store::Error::NotFound { .. })
                        || Rejection::of_bulk_entry(&error).is_some_and(|entry| entry.is_missing_object())
                }
            };
            if !is_missing {
                return Err(explain(error));
            }
        }
        Ok(())
    }

    fn keys_per_delete(&self) -> usize {
        self.keys_per_delete
    }
}
