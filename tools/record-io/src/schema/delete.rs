//! `ottla schema delete`.

use http_client::percent_encoded;
use serde::Deserialize;
use toolkit::error::Outcome;
use toolkit::terminal_output::print_result;

use super::arguments::SchemaDeleteArgs;
use super::ranges;
use super::registry_client::RegistryClient;

/// The deleted version numbers in the registry's response.
#[derive(Deserialize)]
#[serde(untagged)]
enum DeletedVersions {
    One(u32),
    All(Vec<u32>),
}

pub(super) fn run(registry: &RegistryClient, args: &SchemaDeleteArgs) -> Outcome {
    let version = args.version.map(|version| format!("/versions/{version}")).unwrap_or_default();
    let target = format!("/subjects/{}{version}", percent_encoded(&args.subject));
    let mut deleted: Result<DeletedVersions, _> = registry.send("DELETE", &target, None);
    if args.permanent {
        // A permanent delete requires a soft delete first.
        match deleted {
            Err(error) if !error.is_deleted() => return Err(error.into()),
            _ => deleted = registry.send("DELETE", &format!("{target}?permanent=true"), None),
        }
    }
    let numbers = match deleted? {
        DeletedVersions::One(number) => vec![number],
        DeletedVersions::All(numbers) => numbers,
    };
    let plural = if numbers.len() == 1 { "" } else { "s" };
    let suffix = if args.permanent { " permanently" } else { "" };
    let result = serde_json::json!({ "subject": args.subject, "versions": numbers, "permanent": args.permanent });
    print_result(
        args.output,
        &result,
        &format!("deleted {} version{plural} {}{suffix}\n", args.subject, ranges(&numbers)),
    )
}
