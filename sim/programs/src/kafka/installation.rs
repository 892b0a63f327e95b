//! Finds Java and Kafka's jars, and caches what can be prepared from them ahead of a trial.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use broker_core::config::KafkaVersion;
use broker_core::digest::digest_of;
use reports::escape::terminal;

const OLDEST_JAVA: u32 = 17;
/// How many of a failed tool's last lines are shown.
const SHOWN_LINES: usize = 12;
pub(crate) const CLUSTER_ID: &str = "dHJpYWwtY29uZmlybS0wMQ";

/// Why Kafka cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "no Kafka was named\n  hint: give `--kafka 4.4.0` to fetch that release with Maven, or name the folder of a \
         Kafka distribution with `--kafka DIR` or KAFKA_HOME"
    )]
    NotNamed,
    #[error(
        "`{0}` has no libs/kafka_*.jar\n  hint: name the folder of an unpacked binary distribution, or a version such \
         as 4.4.0"
    )]
    NoJars(String),
    #[error("Kafka {0} is not supported\n  hint: use 3.9, or 4.1 or later, such as `--kafka 4.4.0`")]
    OldKafka(String),
    #[error(
        "Kafka needs Java {OLDEST_JAVA} or later, and {0}\n  hint: install it (on Debian, `apt install \
         default-jre-headless`), and put `java` on the PATH or set JAVA_HOME"
    )]
    Java(String),
    #[error(
        "fetching Kafka needs Maven, and `mvn` is not on the PATH\n  hint: install it (on Debian, `apt install maven`), \
         or unpack a Kafka distribution and give `--kafka DIR`"
    )]
    NoMaven,
    #[error("failed to {step}:\n{output}")]
    Tool { step: String, output: String },
    #[error("cannot write to the cache: {0}\n  hint: set XDG_CACHE_HOME to a folder that you can write to")]
    Cache(#[from] io::Error),
}

/// A release of Kafka, and the Java that runs it.
#[derive(Clone, Debug)]
pub struct Installation {
    version: String,
    java: PathBuf,
    /// Kafka's jars, sorted because directory order differs between hosts.
    jars: Vec<PathBuf>,
    /// The cache folder for exactly these jars and this Java.
    cache: PathBuf,
    /// If set, a node writes a new JVM class archive to this path when it exits.
    new_archive: Option<PathBuf>,
}

impl Installation {
    /// Finds Kafka, downloading it if necessary. `requested` is a folder or a version, and defaults to `KAFKA_HOME`.
    /// `fetching` is called before a download.
    pub fn find(requested: Option<&Path>, cache: &Path, fetching: impl FnOnce(&str)) -> Result<Installation, Error> {
        let mut home = requested
            .map(Path::to_owned)
            .or_else(|| variable("KAFKA_HOME"))
            .ok_or(Error::NotNamed)?;
        if let Some(version) = home.to_str().filter(|text| is_version(text) && !home.is_dir()) {
            check_version(version)?;
            let fetched = cache.join(version);
            if !fetched.is_dir() {
                find_java()?;
                fetching(version);
                fetch(version, &fetched)?;
            }
            home = fetched;
        }
        let jars = jars_in(&home).unwrap_or_default();
        let version = jars.iter().find_map(|jar| version_of(jar));
        let version = version.ok_or_else(|| Error::NoJars(terminal(&home.to_string_lossy())))?;
        check_version(&version)?;
        let (java, java_version) = find_java()?;
        // Include the jars' sizes and mtimes in the key, since the JVM rejects a class archive once either has changed.
        let stamps = jars
            .iter()
            .map(|jar| fs::metadata(jar).ok().map(|file| (file.len(), file.modified().ok())));
        let key = digest_of(&format!("{java_version} {jars:?} {:?}", Vec::from_iter(stamps)));
        let cache = cache.join(format!("{version}-{key:016x}"));
        fs::create_dir_all(&cache)?;
        Ok(Installation {
            version,
            java,
            jars,
            cache,
            new_archive: None,
        })
    }

    /// Whether this release is at least the model's `version`.
    pub fn is_at_least(&self, version: KafkaVersion) -> bool {
        numbers(&self.version).ge(numbers(&version.to_string()))
    }

    /// The release number, such as `4.4.0`.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Creates the JVM's class archive unless it exists. The archive halves the cost of starting a node. `run` must
    /// start one node of the installation passed to it, and shut it down.
    pub fn archive_classes(&self, run: impl FnOnce(Installation) -> io::Result<()>) -> io::Result<()> {
        make_once(&self.cache.join("classes"), |folder| {
            run(Installation {
                new_archive: Some(folder.join("node.jsa")),
                ..self.clone()
            })
        })
    }

    /// The JVM's command line, up to but excluding the main class.
    pub(crate) fn jvm(&self) -> Vec<OsString> {
        let (flag, archive) = match &self.new_archive {
            Some(archive) => ("-XX:ArchiveClassesAtExit=", archive.clone()),
            None => ("-XX:SharedArchiveFile=", self.cache.join("classes/node.jsa")),
        };
        let mut argv = self.plain_jvm();
        argv.push(OsString::from_iter([flag.as_ref(), archive.as_os_str()]));
        argv
    }

    fn plain_jvm(&self) -> Vec<OsString> {
        let options = [
            "-Xms32m",
            "-Xmx512m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-XX:-UsePerfData",
            "-cp",
        ];
        let jars = Vec::from_iter(self.jars.iter().map(|jar| jar.as_os_str()));
        let mut argv = vec![self.java.clone().into()];
        argv.extend(options.map(OsString::from));
        argv.push(jars.join(":".as_ref()));
        argv
    }

    /// A log directory that Kafka's storage tool has formatted with these `NAME=LEVEL` features.
    pub(crate) fn formatted(&self, features: &[String]) -> Result<PathBuf, Error> {
        const PROPERTIES: &str = "node.id=1\nprocess.roles=controller\ncontroller.quorum.voters=1@localhost:9093\n\
            listeners=CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=data\n";
        let formatted = self.cache.join(format!("storage-{:016x}", digest_of(&features)));
        make_once(&formatted, |folder| {
            fs::write(folder.join("server.properties"), PROPERTIES)?;
            let mut tool = Command::new(&self.java);
            tool.args(&self.plain_jvm()[1..]).current_dir(folder);
            tool.args([
                "kafka.tools.StorageTool",
                "format",
                "-t",
                CLUSTER_ID,
                "-c",
                "server.properties",
            ]);
            tool.args(features.iter().flat_map(|feature| ["--feature", feature]));
            check_output("format Kafka's storage", &tool.output()?)
        })?;
        Ok(formatted.join("data"))
    }
}

fn variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn is_version(text: &str) -> bool {
    text.split('.').count() == 3 && text.split('.').all(|part| part.parse::<u32>().is_ok())
}

fn numbers(version: &str) -> impl Iterator<Item = u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok())
}

fn check_version(version: &str) -> Result<(), Error> {
    // Only 3.9 and 4.1 or later work, since simulated clients use the API versions of one of those two releases.
    if numbers(version).lt([4, 1]) && numbers(version).take(2).ne([3, 9]) {
        Err(Error::OldKafka(terminal(version)))
    } else {
        Ok(())
    }
}

fn jars_in(home: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(home.join("libs").canonicalize()?)?;
    let mut jars = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    jars.retain(|path| path.extension().is_some_and(|extension| extension == "jar"));
    jars.sort();
    Ok(jars)
}

/// The version in a name such as `kafka_2.13-4.4.0.jar`.
fn version_of(jar: &Path) -> Option<String> {
    let (_scala, version) = jar.file_stem()?.to_str()?.strip_prefix("kafka_")?.split_once('-')?;
    Some(version.to_owned())
}

/// Returns the `java` executable and its `--version` output.
fn find_java() -> Result<(PathBuf, String), Error> {
    let java = match variable("JAVA_HOME") {
        Some(home) => std::path::absolute(home)?.join("bin/java"),
        None => PathBuf::from("java"),
    };
    let name = terminal(&java.to_string_lossy());
    let output = Command::new(&java)
        .args(["-XshowSettings:properties", "--version"])
        .output();
    let output = output.map_err(|error| Error::Java(format!("`{name}` cannot be run: {error}")))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    // Java 8 does not know `--version`, and so prints no number.
    if text.split_whitespace().find_map(|word| numbers(word).next()) < Some(OLDEST_JAVA) {
        return Err(Error::Java(format!("`{name}` is older")));
    }
    // Resolve the real executable: `java` may be a version manager's script, which needs variables that a node does not
    // get.
    let settings = String::from_utf8_lossy(&output.stderr);
    let home = settings
        .lines()
        .find_map(|line| line.trim().strip_prefix("java.home = "));
    Ok((home.map_or(java, |home| Path::new(home).join("bin/java")), text))
}

fn fetch(version: &str, home: &Path) -> Result<(), Error> {
    make_once(home, |folder| {
        fs::write(folder.join("pom.xml"), include_str!("pom.xml"))?;
        let mut maven = Command::new("mvn");
        maven.current_dir(folder).stdin(Stdio::null());
        maven.args([
            "--quiet",
            "--batch-mode",
            "-DoutputDirectory=libs",
            &format!("-Dkafka.version={version}"),
        ]);
        maven.arg("org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies");
        check_output(
            &format!("fetch Kafka {version} with Maven"),
            &maven.output().map_err(|_| Error::NoMaven)?,
        )
    })
}

fn check_output(step: &str, output: &std::process::Output) -> Result<(), Error> {
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let lines = Vec::from_iter(text.lines().map(|line| format!("  {}", terminal(line))));
    Err(Error::Tool {
        step: step.to_owned(),
        output: lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n"),
    })
}

/// Creates and fills a folder unless it exists. The folder appears atomically, even if several processes create it at
/// once.
fn make_once<E: From<io::Error>>(folder: &Path, fill: impl FnOnce(&Path) -> Result<(), E>) -> Result<(), E> {
    if folder.is_dir() {
        return Ok(());
    }
    let unfinished = tempfile::tempdir_in(folder.parent().expect("the folder is in the cache"))?;
    fill(unfinished.path())?;
    match fs::rename(unfinished.path(), folder) {
        Err(error) if !folder.is_dir() => Err(error.into()),
        _ => Ok(()),
    }
}
