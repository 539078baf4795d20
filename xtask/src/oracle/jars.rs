//! Resolves a release of Apache Kafka through Maven, and starts JVMs on it.

use super::Outcome;
use crate::paths;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The newest release with all of [`ARTIFACTS`].
pub(super) const DEFAULT_VERSION: &str = "4.3.1";

/// The release and artifacts that cannot be resolved, so the release runs without MirrorMaker and the file connectors.
const UNAVAILABLE: [(&str, &str); 2] = [("4.4.0", "connect-mirror"), ("4.4.0", "connect-file")];

/// The Maven artifacts of a Kafka installation: the broker, its tools, Connect with its file connectors, MirrorMaker,
/// and a logging backend. Each is `(group, artifact, version)`; an empty version means the Kafka release's version.
const ARTIFACTS: &[(&str, &str, &str)] = &[
    ("org.apache.kafka", "kafka_2.13", ""),
    ("org.apache.kafka", "kafka-tools", ""),
    ("org.apache.kafka", "connect-mirror", ""),
    ("org.apache.kafka", "connect-file", ""),
    ("org.apache.logging.log4j", "log4j-slf4j-impl", "2.25.4"),
    ("org.apache.logging.log4j", "log4j-core", "2.25.4"),
];

const LOG4J_CONFIG: &str = "\
rootLogger.level=${sys:oracle.log:-WARN}
rootLogger.appenderRef.stderr.ref=stderr
appender.stderr.type=Console
appender.stderr.name=stderr
appender.stderr.target=SYSTEM_ERR
appender.stderr.layout.type=PatternLayout
appender.stderr.layout.pattern=[%d] %p %m (%c)%n
";

pub(crate) fn selected_version() -> String {
    std::env::var("KAFKA_VERSION").unwrap_or_else(|_| DEFAULT_VERSION.to_owned())
}

/// Returns the directory of the release's jars, downloading them on first use. A marker file is written last, so that
/// an interrupted download is retried.
pub(crate) fn fetch(version: &str) -> Outcome<PathBuf> {
    let dir = paths::target().join("oracle").join(version);
    let (complete, lock_path) = (dir.join(".complete"), dir.join(".lock"));
    // Tests that start together would copy the same jars over each other.
    let lock = fs::create_dir_all(&dir).and_then(|()| fs::File::create(&lock_path));
    let _lock =
        lock.and_then(|file| file.lock().map(|()| file)).map_err(|e| format!("{}: {e}", lock_path.display()))?;
    if complete.exists() {
        return Ok(dir);
    }
    let pom_dir = paths::target().join("oracle").join(format!("pom-{version}"));
    fs::create_dir_all(&pom_dir).map_err(|e| format!("{}: {e}", pom_dir.display()))?;
    write(&pom_dir.join("pom.xml"), &pom(version))?;
    eprintln!("oracle: resolving Apache Kafka {version} from Maven Central");
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B", "-ntp", "-f"]).arg(pom_dir.join("pom.xml")).arg("dependency:copy-dependencies");
    maven.arg("-DincludeScope=runtime").arg(format!("-DoutputDirectory={}", dir.display()));
    // Keep Maven's output, including its color codes, off this command's stdout.
    maven.stdout(std::io::stderr());
    let status = maven.status().map_err(|e| format!("mvn: {e} (Maven and a JDK, 17 or newer, are needed)"))?;
    let _ = fs::remove_dir_all(&pom_dir);
    if !status.success() {
        return Err(format!("Maven could not resolve Apache Kafka {version}"));
    }
    write(&dir.join("log4j2.properties"), LOG4J_CONFIG)?;
    write(&complete, "")?;
    Ok(dir)
}

/// Returns a `java` command with the release on its classpath. The caller adds the class name and arguments. `heap`
/// uses `-Xmx` syntax.
pub(crate) fn java(jars: &Path, heap: &str) -> Command {
    let mut java = Command::new("java");
    java.arg(format!("-Xmx{heap}")).arg(format!("-Xms{heap}"));
    java.args(["-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]);
    java.arg("-XX:+ExplicitGCInvokesConcurrent");
    java.arg("-Djava.awt.headless=true");
    if let Ok(extra) = std::env::var("ORACLE_JVM") {
        java.args(extra.split_whitespace());
    }
    java.arg(format!("-Dlog4j2.configurationFile={}", jars.join("log4j2.properties").display()));
    java.arg("-cp").arg(jars.join("*"));
    java
}

fn pom(version: &str) -> String {
    let mut dependencies = String::new();
    for (group, artifact, pinned) in ARTIFACTS.iter().filter(|(_, name, _)| !UNAVAILABLE.contains(&(version, name))) {
        let version = if pinned.is_empty() { version } else { pinned };
        dependencies.push_str(&format!(
            "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version></dependency>\n"
        ));
    }
    format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\">\n<modelVersion>4.0.0</modelVersion>\n\
         <groupId>ottla.oracle</groupId><artifactId>kafka</artifactId><version>1</version><packaging>pom</packaging>\n\
         <dependencies>\n{dependencies}</dependencies>\n</project>\n"
    )
}

fn write(path: &Path, text: &str) -> Outcome<()> {
    fs::write(path, text).map_err(|e| format!("{}: {e}", path.display()))
}
