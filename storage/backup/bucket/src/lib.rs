//! Stores immutable objects in S3, Google Cloud Storage, Azure Blob Storage or a local directory.
//!
//! The `object_store` crate builds and signs the cloud requests and obtains credentials. This crate adds the transport,
//! deadlines, retries and error messages. No `object_store` type is public, so its generic code is compiled only here.
//!
//! Invariants: every attempt ends when it stalls, every response has a size limit, and no task runs between calls.
//! A write or deletion that failed may still take effect later.
//!
//! Start at `bucket.rs`.

mod bucket;
mod bucket_url;
mod cloud;
mod directory;
mod error;
mod memory;
mod progress;
mod store;
mod upload_window;

pub use bucket::{Bucket, RequestCounts};
pub use bucket_url::{check_url, directory_of};
pub use error::{BucketError, ErrorKind};
pub use store::ObjectInfo;
