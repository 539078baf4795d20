//! Runs whole clusters of the production broker and tools on `simos`, with clients, an operator and faults, and checks that
//! no acknowledged data is lost. `cluster/mod.rs` describes one run, and `campaign.rs` runs many.

mod campaign;
#[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
mod cluster;

use std::process::ExitCode;

use campaign::Options;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let options = match Options::parse(&arguments) {
        Ok(options) => options,
        Err(usage) => {
            eprintln!("{usage}");
            return ExitCode::from(2);
        }
    };
    #[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
    let lack = match simos::check_support() {
        Ok(()) if options.is_child => return cluster::run(&options),
        Ok(()) => return campaign::run(&options),
        Err(lack) => lack,
    };
    #[cfg(not(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu")))]
    let lack = "Linux on x86-64, with glibc";
    eprintln!("{} {lack}", campaign::UNSUPPORTED);
    ExitCode::FAILURE
}
