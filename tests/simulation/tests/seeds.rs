//! The seeds that every full test run simulates.

use std::process::Command;

use test_support::skips::{Missing, skip};

/// About three minutes of processor time in a development build.
const FIXED_SEEDS: &str = "0..5";

/// Returns the simulation's output, or `None` if it cannot run here.
fn simulate(arguments: &[&str]) -> Option<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().expect("it starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if text.starts_with("the simulation needs") {
        skip(Missing::Simulation, text);
        return None;
    }
    assert!(output.status.success(), "{text}");
    Some(text)
}

#[test]
fn a_seed_replays_exactly() {
    let Some(first) = simulate(&["--seed", "10"]) else { return };
    let second = simulate(&["--seed", "10"]).unwrap();
    // The last line has the processor time, and ends with the hash of all system calls.
    let split = |text: &str| {
        text.rsplit_once("passed:").map(|(trace, end)| (trace.to_owned(), end.split_once(';').unwrap().1.to_owned()))
    };
    assert!(first.contains("FAULT") && first.contains("node-3"), "{first}");
    assert_eq!(split(&first).unwrap(), split(&second).unwrap());
}

#[test]
#[ignore = "the check `simulation` runs this at a low priority"]
fn no_mix_of_faults_loses_acknowledged_data() {
    simulate(&["--seeds", FIXED_SEEDS]).into_iter().for_each(|report| println!("{report}"));
}
