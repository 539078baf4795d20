//! Linker options of the shipped program.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The program reads all its relocations when it starts. Unpacked, they stay resident as 1.2 MB; packed, as a few pages.
    // Rust's own musl applies them, whereas the system's C library may be too old for that.
    if std::env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-musl") {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}
