//! `ottla convert strimzi`: its output, warnings and size limit.

use std::process::Output;

use test_support::binary_under_test::{ottla, run_to_completion};

const RESOURCES: &str = include_str!("strimzi/secured.yaml");
const VALUES: &str = include_str!("strimzi/secured-values.yaml");

fn convert(args: &[&str], input: &[u8]) -> Output {
    let mut command = ottla();
    command.args(["convert", "strimzi"]).args(args);
    run_to_completion(command, input)
}

#[test]
fn values_go_to_standard_output_and_omissions_to_both() {
    let output = convert(&["-"], RESOURCES.as_bytes());
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8(output.stdout).unwrap(), VALUES);
    let warnings = String::from_utf8(output.stderr).unwrap().replace("ottla: warning: ", "# - ");
    let (warnings, dropped) = warnings.split_once("ottla: ").unwrap();
    assert!(warnings.contains("SECURITY: ") && VALUES.contains(warnings), "{warnings}");
    assert_eq!(dropped, "DROPPED broker settings: num.network.threads, create.topic.policy.class.name\n");
}

#[test]
fn strict_conversion_fails_only_if_a_setting_is_dropped() {
    let output = convert(&["-", "--strict"], RESOURCES.as_bytes());
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    let is_dropped = |line: &&str| line.contains("num.network.threads") || line.contains("policy.class.name");
    let corrected: Vec<&str> = RESOURCES.lines().filter(|line| !is_dropped(line)).collect();
    assert!(convert(&["-", "--strict"], corrected.join("\n").as_bytes()).status.success());
}

#[test]
fn whole_numbers_are_converted_in_any_spelling() {
    for spelling in ["1.048576e+07", "10485760.0", "0xA00000", "10_485_760"] {
        let input = RESOURCES.replacen(
            "\n    config:\n",
            &format!("\n    config:\n      replica.fetch.max.bytes: {spelling}\n"),
            1,
        );
        let values = String::from_utf8(convert(&["-"], input.as_bytes()).stdout).unwrap();
        let line = values.lines().find(|line| line.contains("replica.fetch.max.bytes"));
        assert!(line.is_some_and(|line| line.contains("10485760") && !line.starts_with('#')), "{spelling}: {values}");
    }
}

#[test]
fn a_field_name_cannot_end_its_comment() {
    let input = RESOURCES.replace("  entityOperator:", "  \"a\\nb: 1\\Lc: 1\\Nd: 1\": 1\n  entityOperator:");
    let values = String::from_utf8(convert(&["-"], input.as_bytes()).stdout).unwrap();
    assert_eq!(values.split(['\n', '\u{85}', '\u{2028}']).count(), VALUES.split('\n').count() + 1, "{values}");
}

#[test]
fn the_size_limit_applies_to_all_files_together() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "#".repeat(5 << 20)).unwrap();
    let path = file.path().to_str().unwrap();
    let output = convert(&[path, path], b"");
    assert!(!output.status.success() && output.stdout.is_empty());
    assert!(String::from_utf8(output.stderr).unwrap().contains("size limit"));
}
