//! Creates a user's crate outside this workspace, by following only the steps in `docs/your-code.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use libtest_mimic::Trial;

const GUIDE: &str = include_str!("../../docs/your-code.md");

/// Packages that the library must not pull into a user's crate.
const UNWANTED: [&str; 13] = [
    "clap",
    "indicatif",
    "jsonschema",
    "kafka-protocol",
    "miette",
    "mimalloc",
    "plotters",
    "prost",
    "rayon",
    "rustls",
    "sim-cli",
    "sim-import",
    "sim-programs",
];

/// The test builds the simulator again, so it is one of the long tests, which are ignored by default.
pub fn trials() -> Vec<Trial> {
    let trial = Trial::test("own_crate::the steps of the guide work", || {
        a_crate_made_by_the_steps_of_the_guide_passes_its_test();
        Ok(())
    });
    vec![trial.with_ignored_flag(true)]
}

fn a_crate_made_by_the_steps_of_the_guide_passes_its_test() {
    let steps = Steps::of_the_guide();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
    let dir = TestDir::new(root);

    // The guide assumes that the repository is next to the new crate. Replace that path, and run the rest as written.
    let beside = "../trial/sim";
    assert!(steps.make.contains(beside), "{}", steps.make);
    let make = steps.make.replace(beside, &root.join("sim").display().to_string());
    dir.succeeds(&dir.folder, &make);
    let crate_dir = dir.folder.join("shop");
    fs::create_dir_all(crate_dir.join("tests")).expect("a new folder");
    for (name, text) in [("own_program.rs", steps.program), ("own_program.toml", steps.scenario)] {
        fs::write(crate_dir.join("tests").join(name), text).expect("a new file");
    }
    fs::write(crate_dir.join("tests/own_pipeline.rs"), include_str!("own_pipeline.rs")).expect("a new file");
    // Use the workspace's lock file, because those versions are available offline.
    fs::copy(root.join("Cargo.lock"), crate_dir.join("Cargo.lock")).expect("a copy");

    let ran = dir.succeeds(&crate_dir, steps.run);
    assert!(
        ran.contains("test billing_survives_the_death_of_an_instance ... ok"),
        "{ran}"
    );
    assert!(ran.contains("test a_pipeline_passes ... ok"), "{ran}");

    // Unoptimised, trials are about 30 times slower.
    let calls = fs::read_to_string(dir.target.join("rustc-calls")).expect("the wrapper has written it");
    for name in ["broker_core", "sim_world", "sim_check", "sim_runner"] {
        let mut builds = calls
            .lines()
            .filter(|call| call.contains(&format!("--crate-name {name} ")));
        let build = builds.rfind(|call| call.contains("link")).expect(name);
        assert!(build.contains("opt-level=2"), "{name} is not optimised: {build}");
    }

    // Without `--cfg madsim`, the first error must say which flag is missing and where to put it.
    fs::remove_dir_all(crate_dir.join(".cargo")).expect("the guide makes it");
    // Without the flag, madsim has other dependencies, which cargo may have to fetch first.
    let refused = dir.run(&crate_dir, "CARGO_NET_OFFLINE=false cargo check --tests");
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success(), "{stderr}");
    let (before, _) = stderr.split_once("Trial needs `--cfg madsim`").expect(&stderr);
    let errors = before.lines().filter(|line| line.starts_with("error")).count();
    assert_eq!(errors, 1, "cargo's own line alone: {before}");
    assert!(stderr.contains("rustflags = [\"--cfg\", \"madsim\"]"), "{stderr}");

    let tree = dir.succeeds(&crate_dir, "cargo tree --edges normal,dev --prefix none");
    let names: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(names.contains("sim"), "{tree}");
    for unwanted in UNWANTED {
        assert!(!names.contains(unwanted), "the library pulls in {unwanted}");
    }
}

/// The commands and files that the guide asks readers to type and write.
struct Steps<'a> {
    make: &'a str,
    scenario: &'a str,
    program: &'a str,
    run: &'a str,
}

impl Steps<'_> {
    fn of_the_guide() -> Steps<'static> {
        let shell: Vec<&str> = blocks(GUIDE, "sh");
        let [make, run, ..] = shell[..] else {
            panic!("two blocks of commands: {shell:?}");
        };
        Steps {
            make,
            scenario: blocks(GUIDE, "toml")[0],
            program: blocks(GUIDE, "rust")[0],
            run,
        }
    }
}

/// The contents of the Markdown code blocks in `language`.
fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    let rests = text.split(fence.as_str()).skip(1);
    rests
        .map(|block| block.split("```").next().expect("split gives at least one"))
        .collect()
}

/// A temporary folder outside the workspace, so that cargo finds neither the workspace's manifest nor its
/// `.cargo/config.toml`. The path is the same in every run, and the build output stays in the workspace's target
/// folder, so the next run rebuilds little.
struct TestDir {
    folder: PathBuf,
    target: PathBuf,
}

impl TestDir {
    fn new(root: &Path) -> TestDir {
        let name: String = root.display().to_string().replace(|c: char| !c.is_alphanumeric(), "-");
        let folder = std::env::temp_dir().join(format!("trial-own-crate{name}"));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("a folder for temporary files");
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-crate");
        fs::create_dir_all(&target).expect("a folder for the build");
        TestDir { folder, target }
    }

    /// Runs commands as the user's shell would, but without a network, and returns what they print.
    fn succeeds(&self, folder: &Path, commands: &str) -> String {
        let output = self.run(folder, commands);
        let printed = format!(
            "{}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        assert!(output.status.success(), "{commands}\n{printed}");
        printed
    }

    fn run(&self, folder: &Path, commands: &str) -> Output {
        let mut shell = Command::new("sh");
        shell.args(["-e", "-c", commands]).current_dir(folder);
        // Do not pass on the variables that the outer cargo has set, since a user's shell would not have them.
        for (name, _) in std::env::vars() {
            if name.starts_with("CARGO_PROFILE_") || name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_BIN_") {
                shell.env_remove(name);
            }
        }
        for name in [
            "RUSTFLAGS",
            "CARGO_ENCODED_RUSTFLAGS",
            "CARGO_MANIFEST_DIR",
            "TRIAL_SEED",
        ] {
            shell.env_remove(name);
        }
        shell.env("CARGO_TARGET_DIR", &self.target);
        shell.env(
            "RUSTC_WRAPPER",
            concat!(env!("CARGO_MANIFEST_DIR"), "/suites/own_crate_rustc.sh"),
        );
        shell.env("CFLAGS", "-O0");
        shell.env("CARGO_NET_OFFLINE", "true");
        shell.env("CARGO_TERM_COLOR", "never");
        shell.output().expect("a shell")
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}
