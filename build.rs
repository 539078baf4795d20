//! Sets linker options for the release binary.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Pack the relocations (RELR). They are read at startup and stay resident: 1.2 MB unpacked, a few pages packed. Do
    // this only for musl: Rust's bundled musl supports packed relocations, but a system libc may be too old.
    if std::env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-musl") {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}
