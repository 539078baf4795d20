//! Runs Rust tests with cargo-nextest, and reads its JUnit report. `.config/nextest.toml` has a profile for each check.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::paths;

/// In a check's command, this word stands for [`command`].
pub(super) const PLACEHOLDER: &str = "nextest";

/// One test that has run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TestCase {
    /// The package, and the target unless it is the library.
    pub(super) binary: String,
    pub(super) name: String,
    pub(super) has_failed: bool,
    pub(super) elapsed: Duration,
    /// Standard output, then standard error.
    pub(super) output: String,
}

pub(super) fn command(profile: &str) -> [&str; 7] {
    ["xtask/with-tool", "cargo-nextest", "nextest", "run", "--locked", "--profile", profile]
}

/// The arguments that restrict a command to `tests`.
pub(super) fn selection(tests: &[&TestCase]) -> [String; 2] {
    let terms: Vec<_> =
        tests.iter().map(|test| format!("binary_id(={}) & test(={})", test.binary, test.name)).collect();
    ["--filterset".to_owned(), terms.join(" | ")]
}

pub(super) fn report_path(profile: &str) -> PathBuf {
    // nextest ignores `CARGO_TARGET_DIR` for this.
    paths::root().join("target/nextest").join(profile).join("junit.xml")
}

pub(super) fn read_report(profile: &str) -> Result<Vec<TestCase>, String> {
    let path = report_path(profile);
    let text = fs::read_to_string(&path).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text)).map_err(|error| format!("{}: {error}", path.display()))
}

fn parse(report: &str) -> Result<Vec<TestCase>, String> {
    let document = roxmltree::Document::parse(report).map_err(|error| error.to_string())?;
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase")).map(|case| {
        let attribute = |name| case.attribute(name).unwrap_or_default();
        let children =
            |tags: [&'static str; 2]| case.children().filter(move |node| tags.contains(&node.tag_name().name()));
        TestCase {
            binary: attribute("classname").to_owned(),
            name: attribute("name").to_owned(),
            has_failed: children(["failure", "error"]).next().is_some(),
            elapsed: Duration::from_secs_f64(attribute("time").parse().unwrap_or_default()),
            output: children(["system-out", "system-err"]).filter_map(|node| node.text()).collect(),
        }
    });
    Ok(cases.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_gives_each_test_with_its_result_and_output() {
        let report = r#"<testsuites><testsuite name="ottla::system">
            <testcase name="a::b" classname="ottla::system" time="1.500"><system-out>1 &lt; 2</system-out></testcase>
            <testcase name="c" classname="ottla::system" time="0.010"><failure type="test abort"/>
                <system-out>out </system-out><system-err>err</system-err></testcase>
            </testsuite></testsuites>"#;
        let tests = parse(report).unwrap();
        let found: Vec<_> =
            tests.iter().map(|test| (test.has_failed, test.elapsed.as_millis(), &*test.output)).collect();
        assert_eq!(found, [(false, 1500, "1 < 2"), (true, 10, "out err")]);
        assert_eq!(selection(&[&tests[0]])[1], "binary_id(=ottla::system) & test(=a::b)");
        assert!(parse(&report[..100]).is_err());
    }
}
