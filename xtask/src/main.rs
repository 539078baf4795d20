//! Development commands, run as `cargo xtask <command>`.
//!
//! `oracle` runs a real Apache Kafka and its tools, `tidy` checks repository conventions, `test` runs the checks,
//! `image` builds the container image and `crash` runs long crash tests. [`main`] lists all commands.
//!
//! The crate uses only std and a few libraries for file formats, so that it compiles in seconds. It must not depend
//! on the crates that it checks.

mod crash;
mod dist;
mod image;
mod mutants;
mod oracle;
mod paths;
mod perf_gate;
mod process;
mod release;
mod simulate;
mod test;
mod tidy;
mod upgrade;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <command>

  test [--quick|--full|--long]        run the checks; by default those that need only Rust, a C compiler and git
  test [--full] NAME...               run the checks whose name starts with NAME
  test --changed[=COMMIT]             run the checks for what differs from COMMIT, by default HEAD
  test --list                         list the checks, and why some need --full or --long
  rust-tests CHECK TARGETS            run the Rust tests of a check in Cargo's TARGETS, such as --workspace --tests
  tidy                                check imports, file sizes, names and links
  dist [--target x86_64|aarch64]      build a .tar.gz, a .deb, a wheel and an npm package in target/dist
       [--binary FILE] [--out DIR]    package an existing binary; write to another directory
  image [--target x86_64|aarch64]     build the container image as a tar archive
  image program                       build only the image's static binary
  image test [--load-seconds N]       build and test the image, in an emulator for another architecture
  image twice                         check that the image is reproducible
  release TAG REPOSITORY              build all files of a version, for both architectures, in target/release-files
          [--push [--plain-http]]     also push the image and the chart to REPOSITORY
  crash [KILLS]                       kill a broker under load KILLS times and check for data loss
  crash cluster [FAULTS]              kill, pause and restart the brokers of a three-node cluster
  upgrade                             test a rolling upgrade from the previous release and its rollback, under load
  simulate --seeds FIRST..[END]       run whole clusters with faults, on a simulated operating system
           [--seconds N] [--jobs N]   start no seed after N seconds; run N seeds at once
  simulate long --seeds ...           the same, in a build that is slower to make and a third faster to run
  simulate --seed SEED [--log LEVEL]  replay one of those runs with a trace
  simulate quorum [SEEDS | --seed N]  run the metadata quorum on a simulated network, disk and clock
  gate                                check for performance regressions
  mutants [--times N] [NAME...]       inject known bugs and check that a test catches each
  mutants simulated [--seeds N] [NAME...]  count the seeds that the simulation needs to find known bugs
  oracle <command>                    run Apache Kafka and its tools, or fetch its message schemas
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (command, rest) = match args.split_first() {
        Some((command, rest)) => (command.as_str(), rest),
        None => ("help", &[][..]),
    };
    let outcome = match command {
        "crash" => crash::run(rest),
        "dist" => dist::run(rest),
        "gate" => perf_gate::run(rest),
        "image" => image::run(rest),
        "mutants" => mutants::run(rest),
        "oracle" => oracle::run(rest),
        "release" => release::run(rest),
        test::rust_tests::COMMAND => test::rust_tests::run(rest),
        "simulate" => simulate::run(rest),
        "tidy" => tidy::run(),
        "test" => test::run(rest),
        "upgrade" => upgrade::run(rest),
        "help" | "--help" | "-h" => {
            print!("{USAGE}");
            Ok(())
        }
        other => Err(format!("unknown command {other}\n{USAGE}")),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            eprintln!("xtask: {reason}");
            ExitCode::FAILURE
        }
    }
}
