//! Named profiles, and the files that a client's properties name.

use std::fs;

use test_support::binary_under_test::ottla;
use test_support::ports::free_address;
use test_support::tool_broker::ToolBroker;

#[test]
fn a_profile_overrides_the_environment_and_finds_its_files() {
    let (broker, home) = (ToolBroker::start(&[]), tempfile::tempdir().unwrap());
    let directory = home.path().join(".config/ottla");
    fs::create_dir_all(&directory).unwrap();
    let save = |name: &str, text: &str| fs::write(directory.join(name), text).unwrap();
    save("prod.properties", &format!("bootstrap.servers={}\nschema.registry.url={}", broker.address, broker.registry));
    save("empty.properties", "");
    save(
        "tls.properties",
        &format!("bootstrap.servers={}\nsecurity.protocol=SSL\nssl.ca.location=ca.pem", broker.address),
    );
    save("ca.pem", "not a certificate");
    let elsewhere = free_address();
    let run = |line: &str| {
        let mut command = ottla();
        command.args(line.split(' ')).current_dir(home.path()).env("HOME", home.path()).env_remove("XDG_CONFIG_HOME");
        command.env("OTTLA_BOOTSTRAP_SERVER", &elsewhere).env("OTTLA_REGISTRY_URL", format!("http://{elsewhere}"));
        let output = command.output().unwrap();
        if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
    };
    assert_eq!((run("--profile prod topic create t"), run("schema list --profile prod")), (Ok(()), Ok(())));
    assert!(broker.run(&["topic", "describe", "t"]).contains('t'));
    for (options, reason) in [
        ("--profile staging", "use one of: empty, prod, tls"),
        ("--profile empty", "does not set bootstrap.servers"),
        ("--profile prod --command-config f", "cannot be used with"),
        ("--profile tls", ".config/ottla/ca.pem"),
        ("--command-config .config/ottla/tls.properties", ".config/ottla/ca.pem"),
    ] {
        let error = run(&format!("topic list {options}")).unwrap_err();
        assert!(error.contains(reason), "{options}: {error}");
    }
    fs::write(home.path().join("ca.pem"), "another").unwrap();
    assert!(run("topic list --profile tls").unwrap_err().contains(".config/ottla/ca.pem"));
    assert!(!run("topic list --command-config .config/ottla/tls.properties").unwrap_err().contains("ottla/ca.pem"));
}
