//! The completion script, run by bash.

use std::process::Command;

use test_support::binary_under_test::{ottla_path, run_to_completion};
use test_support::tool_broker::ToolBroker;

/// What bash offers at the end of `ottla ARGUMENTS`.
fn complete(arguments: &str) -> String {
    let script = r#"source <("$0" completion bash)
        COMP_LINE="$0 $1" COMP_POINT=${#COMP_LINE}
        read -ra COMP_WORDS <<<"ottla $1"
        [[ $1 == *' ' ]] && COMP_WORDS+=('')
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _ottla ottla "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        printf %s "${COMPREPLY[*]}""#;
    let mut bash = Command::new("bash");
    bash.args(["-c", script, ottla_path(), arguments]);
    String::from_utf8(run_to_completion(bash, "").stdout).unwrap()
}

#[test]
fn topics_and_harmless_groups_of_the_named_cluster_are_offered() {
    let broker = ToolBroker::start(&[]);
    for topic in ["orders", "orders.eu", "payments"] {
        broker.run(&["topic", "create", topic]);
    }
    for group in ["billing", "b;touch f", "b$(touch f)"] {
        broker.run(&["group", "reset", group, "--topic", "orders", "--to", "earliest"]);
    }
    for (arguments, expected) in [
        ("consume or", "orders orders.eu"),
        ("topic describe ", "orders orders.eu payments"),
        ("group describe b", "billing"),
        ("consume orders --group ", "billing"),
        ("topic desc", "describe"),
    ] {
        assert_eq!(complete(&format!("-b {} {arguments}", broker.address)), expected, "{arguments}");
    }
}
