//! Runs whole clusters of the production broker and tools on `simos`, with clients, an operator and faults, and checks that
//! no acknowledged data is lost. `cluster/mod.rs` describes one run, and `simos::campaign` runs many.

#[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
mod cluster;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
    let Err(lack) = simos::check_support() else {
        let environment = test_support::fake_s3::FakeS3::ENVIRONMENT;
        return simos::campaign::main(std::env::args().skip(1), &environment, cluster::run);
    };
    #[cfg(not(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu")))]
    let lack = "Linux on x86-64, with glibc";
    eprintln!("the simulation needs {lack}");
    ExitCode::FAILURE
}
