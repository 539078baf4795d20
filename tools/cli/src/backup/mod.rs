//! `ottla backup`. `now` and `restore-topic` ask the cluster to act. The other commands access the bucket themselves, so
//! that they also work when the cluster is lost.

mod cluster_requests;
mod delete;
mod generations;
mod progress;
mod verify;

use std::fs::File;
use std::path::PathBuf;

use archive::{Archive, ArchiveError, KeyRing};
use bucket::Bucket;
use clap::{Args, Subcommand};
use client::Target;
pub(crate) use cluster_requests::status;
use cluster_requests::{NowArgs, RestoreTopicArgs};
use delete::DeleteArgs;
use toolkit::CLIENT_ID;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::OutputArgs;

const BUCKET_VARIABLE: &str = "OTTLA_BUCKET";
const KEY_FILE_VARIABLE: &str = "OTTLA_BUCKET_ENCRYPTION_KEY_FILE";

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Create a restore point with everything that has been committed so far, and wait for it
    Now(NowArgs),
    /// List the generations in the bucket and the times that they can be restored to
    List {
        /// List every restore point
        #[arg(long)]
        points: bool,
        #[command(flatten)]
        bucket: BucketArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Download a restore point and check all of it; exits with 1 if anything is missing or corrupt
    Verify {
        /// Verify the newest restore point that is not after this time, such as 2026-03-01T14:30:00Z
        #[arg(long, value_name = "TIME", default_value = "latest", value_parser = archive::parse_time)]
        at: i64,
        /// The generation to verify [default: the cluster's, or the one that a restore would use]
        #[arg(long, value_name = "NAME")]
        generation: Option<String>,
        #[command(flatten)]
        bucket: BucketArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Bring back a deleted topic, or copy a topic as it was at an earlier time, with the same offsets
    RestoreTopic(RestoreTopicArgs),
    /// Delete the generation of a finished drill, or of a cluster that no longer exists
    ///
    /// The generation of a running cluster is refused. Objects that a restored cluster still reads from tiered storage are
    /// kept until they expire.
    Delete {
        #[command(flatten)]
        args: DeleteArgs,
        #[command(flatten)]
        bucket: BucketArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct BucketArgs {
    /// The bucket; credentials come from this command's environment [default: $OTTLA_BUCKET, then the cluster's
    /// ottla.bucket]
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    /// The keys of an encrypted backup [default: $OTTLA_BUCKET_ENCRYPTION_KEY_FILE]
    #[arg(long, value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
}

impl BucketArgs {
    /// Opens the bucket. If the cluster named it, also returns the cluster's generation.
    async fn open(&self, target: &Target) -> Result<(Archive, Option<String>), Failure> {
        let given = self.bucket.clone().or_else(|| std::env::var(BUCKET_VARIABLE).ok().filter(|url| !url.is_empty()));
        let (url, generation) = match given {
            Some(url) => (url, None),
            None => {
                let hint = |error| {
                    Failure::Input(format!("{error}\n  without a running cluster, name the bucket with --bucket"))
                };
                let status = cluster_requests::enabled_status(&target.connect(CLIENT_ID).await.map_err(hint)?).await?;
                (status.bucket, Some(status.generation).filter(|name| !name.is_empty()))
            }
        };
        Ok((Archive::new(Bucket::open(&url).map_err(ArchiveError::from)?, self.keys()?, 0), generation))
    }

    fn keys(&self) -> Result<KeyRing, Failure> {
        let from_environment =
            || std::env::var_os(KEY_FILE_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
        let Some(path) = self.encryption_key_file.clone().or_else(from_environment) else {
            return Ok(KeyRing::default());
        };
        // The path is left out, because a user may have given the key itself.
        let keys = File::open(path).map_err(|error| error.to_string()).and_then(KeyRing::read);
        keys.map_err(|error| Failure::Input(format!("cannot use the encryption key file: {error}")))
    }
}

/// Returns the generation of the cluster at the bootstrap address, or `None` if it does not respond, as after its loss.
async fn running_generation(target: &Target) -> Option<String> {
    let cluster = target.connect(CLIENT_ID).await.ok()?;
    cluster_requests::enabled_status(&cluster).await.ok().map(|status| status.generation)
}

pub(crate) async fn run(target: &Target, command: &BackupCommand) -> Outcome {
    match command {
        BackupCommand::Now(args) => cluster_requests::now(&target.connect(CLIENT_ID).await?, args).await,
        BackupCommand::RestoreTopic(args) => {
            cluster_requests::restore_topic(&target.connect(CLIENT_ID).await?, args).await
        }
        BackupCommand::List { points: true, bucket, output } => {
            generations::list_points(&bucket.open(target).await?.0, *output).await
        }
        BackupCommand::List { points: false, bucket, output } => {
            generations::list(&bucket.open(target).await?.0, *output).await
        }
        BackupCommand::Verify { at, generation, bucket, output } => {
            let (archive, own) = bucket.open(target).await?;
            let generation = generation.clone().or(own.filter(|_| *at == archive::LATEST));
            verify::run(target, &archive, archive.catalog().await?.select(*at, generation.as_deref())?, *output).await
        }
        BackupCommand::Delete { args, bucket } => {
            let (archive, own) = bucket.open(target).await?;
            let own = if own.is_some() { own } else { running_generation(target).await };
            delete::run(&archive, args, own.as_deref()).await
        }
    }
}
