//! Tests a foreign-architecture image: `cargo xtask image test --target aarch64`. Its programs run individually in an
//! emulator. Without qemu-user-static, only the archive is inspected.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use test_support::skips::{Missing, skip};

use crate::podman::{DEADLINE, READY};

/// The key of the page size in a process's auxiliary vector.
const AT_PAGESZ: u64 = 6;

/// The ELF `e_machine` value for the emulator's architecture.
fn elf_machine(emulator: &str) -> [u8; 2] {
    let number: u16 = if emulator.contains("aarch64") { 183 } else { 62 };
    number.to_le_bytes()
}

/// Unpacks the image's single layer and returns the root directory.
fn unpack(archive: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("foreign");
    let _ = fs::remove_dir_all(&directory);
    let (outer, root) = (directory.join("archive"), directory.join("root"));
    for directory in [&outer, &root] {
        fs::create_dir_all(directory).unwrap();
    }
    let untar = |archive: &Path, to: &Path| {
        let status = Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(to).status().unwrap();
        assert!(status.success(), "{}", archive.display());
    };
    untar(Path::new(archive), &outer);
    let manifest: serde_json::Value = serde_json::from_slice(&fs::read(outer.join("manifest.json")).unwrap()).unwrap();
    untar(&outer.join(manifest[0]["Layers"][0].as_str().unwrap()), &root);
    root
}

struct EmulatedImage {
    emulator: String,
    root: PathBuf,
    page_bytes: usize,
}

impl EmulatedImage {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.emulator);
        command.env("QEMU_PAGESIZE", self.page_bytes.to_string());
        command.arg(self.root.join("usr/bin").join(args[0])).args(&args[1..]).stdin(Stdio::null());
        command
    }

    fn run(&self, args: &[&str], input: Option<&Path>) -> String {
        let mut command = self.command(args);
        if let Some(path) = input {
            command.stdin(File::open(path).unwrap());
        }
        let Output { status, stdout, stderr } = command.output().unwrap();
        assert!(status.success(), "{args:?}: {}", String::from_utf8_lossy(&stderr));
        String::from_utf8(stdout).unwrap()
    }
}

struct Broker(Child);

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn foreign_programs_run_in_an_emulator() {
    let (Ok(archive), Ok(emulator)) = (std::env::var("OTTLA_IMAGE_FOREIGN"), std::env::var("OTTLA_EMULATOR")) else {
        return skip(Missing::Image, "OTTLA_IMAGE_FOREIGN is not set; run `cargo xtask image test --target aarch64`");
    };
    let root = unpack(&archive);
    for program in ["usr/bin/ottla", "usr/bin/busybox", "usr/bin/bash"] {
        let bytes = fs::read(root.join(program)).unwrap();
        assert_eq!((&bytes[..4], &bytes[18..20]), (&b"\x7fELF"[..], &elf_machine(&emulator)[..]), "{program}");
    }
    if Command::new(&emulator).arg("--version").stdout(Stdio::null()).status().is_err() {
        return skip(Missing::Program, format!("{emulator} is not installed"));
    }
    let mut image = EmulatedImage { emulator, root, page_bytes: 4 << 10 };
    assert_eq!(image.run(&["busybox", "echo", "it runs"], None), "it runs\n");
    assert_eq!(image.run(&["bash", "-c", "echo it runs, too"], None), "it runs, too\n");
    for tool in image.run(&["ottla", "--list-faces"], None).split_whitespace() {
        assert_eq!(
            fs::read_link(image.root.join("usr/bin").join(tool)).unwrap(),
            Path::new("/usr/bin/ottla"),
            "{tool}"
        );
    }
    // A Raspberry Pi 5 has pages of 16 KiB, and some servers of 64 KiB.
    for page_kib in if image.emulator.contains("aarch64") { &[4, 16, 64][..] } else { &[4] } {
        image.page_bytes = page_kib << 10;
        let auxv = image.command(&["busybox", "cat", "/proc/self/auxv"]).output().unwrap().stdout;
        let page_size_entry = [AT_PAGESZ, image.page_bytes as u64].map(u64::to_le_bytes).concat();
        assert!(auxv.chunks(16).any(|entry| entry == page_size_entry), "the emulator ignores the page size");
        assert_round_trip(&image);
    }
}

/// Checks that the emulated broker can produce and consume a record.
fn assert_round_trip(image: &EmulatedImage) {
    let directory = tempfile::tempdir().unwrap();
    let (out, err) = (directory.path().join("out"), directory.path().join("err"));
    let data = format!("log.dirs={}/data", directory.path().display());
    let mut command = image.command(&["ottla", "broker", "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", &data]);
    command.args(["--set", "ottla.http.listener=none", "--set", "ottla.ready.lines=true"]);
    command.stdout(File::create(&out).unwrap()).stderr(File::create(&err).unwrap());
    let mut broker = Broker(command.spawn().unwrap());
    let deadline = Instant::now() + DEADLINE;
    while !fs::read_to_string(&out).unwrap().contains(READY) {
        let log = fs::read_to_string(&err).unwrap();
        assert!(Instant::now() < deadline && broker.0.try_wait().unwrap().is_none(), "{log}");
        std::thread::sleep(Duration::from_millis(20));
    }
    let log = fs::read_to_string(&err).unwrap();
    let (_, rest) = log.split_once("listeners=[").unwrap();
    let address = rest.split_once(']').unwrap().0;
    let record = directory.path().join("record");
    fs::write(&record, "there and back\n").unwrap();
    image.run(&["ottla", "topic", "create", "t", "-b", address], None);
    image.run(&["ottla", "produce", "t", "-b", address], Some(&record));
    let consumed = image.run(&["ottla", "consume", "t", "--from-beginning", "-n", "1", "-b", address], None);
    assert_eq!(consumed, "there and back\n");
    let pid = rustix::process::Pid::from_child(&broker.0);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    assert_eq!(broker.0.wait().unwrap().code(), Some(0));
}
