//! A finding must replay under other paths and on other hosts, and must contain no secrets.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use tests::text::AssertText as _;

use super::real;
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_finding_replays_from_anywhere_in_another_clone,
    a_finding_replays_in_a_copy_without_a_repository,
    a_finding_replays_its_own_origin_and_not_a_namesake,
    a_failure_that_moves_to_another_seed_is_not_fixed,
    #[ignore = "long"]
    a_committed_finding_is_a_case_of_the_hunt,
    a_kept_trial_of_a_changed_program_is_another_trial,
    a_change_outside_the_project_is_not_a_fix,
    a_cache_of_the_first_run_is_named_and_tolerated,
    a_failure_repeats_without_namespaces,
    the_doctor_names_each_refusal,
    #[ignore = "long"]
    no_file_has_a_secret_and_the_finding_still_gets_them,
    a_secret_of_the_command_line_comes_from_a_variable,
    a_managed_server_prints_only_generated_passwords,
];

const SHORT: &str = "duration = \"2s\"\ncluster = { brokers = 1 }\n";
const SAME: &str = "reproduced: the same signature and digest";

fn run_in(dir: &TestDir, folder: &str, line: &str) -> CommandOutput {
    CommandOutput::by(real(dir, line).current_dir(dir.0.join(folder)))
}

fn rename(dir: &TestDir, from: &str, to: &str) {
    fs::rename(dir.0.join(from), dir.0.join(to)).unwrap();
}

fn denying(dir: &TestDir, calls: &str, line: &str) -> CommandOutput {
    dir.write("deny.c", include_str!("deny.c"));
    CommandOutput::by(Command::new("cc").args(["-o", "deny", "deny.c"]).current_dir(&dir.0)).ended(0);
    let trial = real(dir, line);
    let mut command = Command::new(dir.0.join("deny"));
    command.arg(calls).arg(trial.get_program()).args(trial.get_args());
    CommandOutput::by(command.current_dir(&dir.0).env("TRIAL_STAND_IN", "real"))
}

/// Writes `job.toml`, whose command is this script.
fn job(dir: &TestDir, script: &str) {
    dir.write("job.sh", script);
    dir.write("job.toml", &format!("{SHORT}command = {{ run = \"sh job.sh\" }}"));
}

fn shrink_job(dir: &TestDir, script: &str) {
    job(dir, script);
    dir.real("shrink job.toml --seed 0 --exec --to small.toml --out out")
        .ended(1);
}

fn assert_absent(folder: &Path, text: &str) {
    for path in tests::files::below(folder).filter(|path| path.is_file()) {
        let bytes = fs::read(&path).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains(text), "{}", path.display());
    }
}

/// Hunts in the project `ci`, moves that to `my laptop`, and returns the finding.
fn hunt_and_move(dir: &TestDir, script: &str) -> String {
    dir.write("ci/src/job.sh", r#"echo $$ >"$TRIAL_STATE/pid"; echo broken; exit 1"#);
    let programs = format!("programs = [{{ name = \"job\", command = [\"sh\", {script:?}] }}]");
    let scenario = format!("{SHORT}{programs}\n[nemesis]\nstart = \"1s\"");
    dir.write("ci/tests/scenario.toml", &scenario);
    run_in(
        dir,
        "ci",
        "hunt tests/scenario.toml --exec --trials 1 --out ../download",
    )
    .ended(1);
    assert_absent(&dir.0.join("download"), dir.0.to_str().unwrap());
    rename(dir, "ci", "my laptop");
    fs::read_to_string(dir.finding("download")).unwrap()
}

fn a_finding_replays_from_anywhere_in_another_clone(dir: &TestDir) {
    dir.write("ci/.git/HEAD", "");
    let finding = hunt_and_move(dir, dir.0.join("ci/src/job.sh").to_str().unwrap());
    dir.write("download/bug.toml", &finding);
    dir.write("my laptop/a/b/scenario.toml", &finding);
    run_in(dir, "my laptop/src", "replay ../../download/bug.toml --exec")
        .ended(1)
        .prints(SAME);
    dir.real("replay download/bug.toml --exec")
        .ended(64)
        .prints("run this in a clone");
    let committed = || CommandOutput::by(real(dir, "replay --exec").arg("my laptop/a/b/scenario.toml")).ended(1);
    committed().prints(SAME);
    rename(dir, "my laptop/tests/scenario.toml", "my laptop/tests/renamed.toml");
    committed().prints(SAME).prints("`tests/scenario.toml` was not found");
}

fn a_finding_replays_in_a_copy_without_a_repository(dir: &TestDir) {
    dir.write("my laptop/a/b/bug.toml", &hunt_and_move(dir, "../src/job.sh"));
    run_in(dir, "my laptop/a", "replay b/bug.toml --exec")
        .ended(1)
        .prints(SAME);
    // The shrunk duration is a fraction of a second, so a command keeps the trial open until the job is gone.
    let text = r#"until read -r pid <"$TRIAL_STATE/pid" && ! kill -0 "$pid"; do sleep 0.02; done 2>/dev/null"#;
    dir.write("my laptop/a/await.sh", text);
    run_in(
        dir,
        "my laptop/a",
        "run b/bug.toml --exec --real-time -- timeout 60 sh await.sh",
    )
    .ended(1)
    .prints("job/1 exited with code 1 after printing `broken`");
}

fn a_finding_replays_its_own_origin_and_not_a_namesake(dir: &TestDir) {
    for (folder, script) in [("here", "exit 0"), ("there", "exit 1")] {
        dir.write(&format!("{folder}/job.sh"), script);
        dir.write(
            &format!("{folder}/scenario.toml"),
            &format!("{SHORT}command.run = \"sh job.sh\""),
        );
    }
    run_in(dir, "here", "run ../there/scenario.toml --exec --out out").ended(1);
    run_in(dir, "here", "replay out/scenario/0 --exec")
        .ended(1)
        .prints(SAME);
}

fn a_failure_that_moves_to_another_seed_is_not_fixed(dir: &TestDir) {
    shrink_job(dir, "exit 1");
    job(dir, "[ $((TRIAL_SEED % 4)) != 3 ]");
    let output = dir.real("replay small.toml --exec --json").ended(1);
    output
        .prints("found with other seeds: 2 of 8 nearby seeds")
        .prints("--seed 3");
    assert_eq!(output.json()[0]["nearby"]["reproduced"], serde_json::json!([3, 7]));
    dir.real("replay small.toml --exec --nearby 2")
        .ended(0)
        .prints("not reproduced");
}

fn a_committed_finding_is_a_case_of_the_hunt(dir: &TestDir) {
    shrink_job(dir, "exit 1");
    dir.write("calm.toml", &format!("{SHORT}command = {{ run = 'true' }}"));
    let hunt = |exit, failures| {
        let output = dir
            .real("hunt calm.toml --exec --trials 1 --regressions found --profile ci --out ci --no-strict")
            .ended(exit);
        assert_eq!(dir.text("ci/junit.xml").matches("<failure").count(), failures);
        output
    };
    hunt(0, 0).prints("no committed findings in found");
    dir.write("found/bug.toml", &dir.text("small.toml"));
    hunt(1, 1).prints(SAME);
    dir.text("ci/index.html")
        .assert_contains("regressions/bug/0/report.html");
    job(dir, "[ $TRIAL_SEED != 3 ]");
    assert_eq!(hunt(1, 1).last_command(), "trial replay found/bug.toml --seed 3 --exec");
    job(dir, "exit 0");
    hunt(0, 0).prints("probably fixed");
    dir.write("found/bug.toml", "duration =");
    hunt(64, 1).prints("found/bug.toml:1");
}

fn a_kept_trial_of_a_changed_program_is_another_trial(dir: &TestDir) {
    job(dir, "sleep 1");
    dir.real("run job.toml --exec --out out").ended(0);
    let replay = || dir.real("replay out/job/0 --exec").ended(0);
    replay().err.assert_lacks("not the kept trial");
    job(dir, "sleep 3");
    replay().prints("not the kept trial");
}

fn a_change_outside_the_project_is_not_a_fix(dir: &TestDir) {
    dir.write("venv/pyvenv.cfg", "");
    dir.write("venv/library.sh", "exit 1");
    shrink_job(dir, ". venv/library.sh");
    dir.write("venv/library.sh", "exit 0");
    let output = dir.real("replay small.toml --exec").ended(0);
    output
        .prints("not reproduced")
        .prints("the project's files have not changed");
}

fn a_cache_of_the_first_run_is_named_and_tolerated(dir: &TestDir) {
    let exec = || dir.real("run job.toml --exec --out out");
    job(dir, "cat .tool-cache || { sleep 1; echo warm >.tool-cache; }; exit 1");
    exec()
        .ended(1)
        .prints("a first run changed .tool-cache")
        .prints("--seed 0 --exec");
    dir.real("replay out/job/0 --exec").ended(1).prints(SAME);
    // Here too the first run changes a file, but the later runs pass, so tolerating the change would hide the failure.
    job(dir, "[ -d marker ] || { mkdir marker; exit 1; }");
    exec().ended(3).prints("changed between the runs: marker");
}

fn a_failure_repeats_without_namespaces(dir: &TestDir) {
    job(dir, "sleep 9 & echo $$ $! $TMPDIR; kill $! && wait; exit 1");
    denying(dir, "unshare", "run job.toml --exec --out out").ended(1);
    denying(dir, "unshare", "replay out/job/0 --exec").ended(1).prints(SAME);
    job(dir, "echo $TMPDIR | cksum; exit 1");
    denying(dir, "unshare", "run job.toml --exec --out out")
        .ended(3)
        .prints("refuses user namespaces");
}

fn the_doctor_names_each_refusal(dir: &TestDir) {
    let output = denying(dir, "unshare", "doctor").ended(0);
    output
        .prints("limited user namespaces")
        .prints("apparmor_restrict_unprivileged_userns");
    let output = denying(dir, "unshare,personality", "doctor --json").ended(64);
    output
        .prints("refused fixed addresses")
        .prints("seccomp=unconfined")
        .prints("ok seccomp filters");
    assert_eq!(output.json()[0]["virtual_time"], false);
}

fn no_file_has_a_secret_and_the_finding_still_gets_them(dir: &TestDir) {
    dir.write(
        "job.sh",
        r#"echo "$API_TOKEN $DB_URL $*"; [ "$DB_URL $2" != "db://me:madeup-url@db madeup flag" ]"#,
    );
    // With a randomly drawn value, the file is parsed again for each seed.
    let text = r#"
        duration = ["2s", "3s"]
        cluster.brokers = 1
        [[programs]]
        name = "job"
        command = "sh job.sh --password 'madeup flag'"
        env = { DB_URL = "db://me:madeup-url@db" }
    "#;
    dir.write("job.toml", text);
    for line in [
        "run job.toml --exec --real-time --profile ci --out out/real",
        "run job.toml --exec --profile ci --out out/virtual",
        "shrink job.toml --exec --seed 0 --out out/shrink --to out/small.toml",
    ] {
        let output = CommandOutput::by(real(dir, line).env("API_TOKEN", "madeup-inherited")).ended(1);
        output.prints("[redacted] db://me:[redacted]@db --password [redacted]");
        dir.write("out/terminal", &(output.out + &output.err));
        assert_absent(&dir.0.join("out"), "madeup");
    }
    CommandOutput::by(real(dir, "replay out/small.toml --exec").env("API_TOKEN", "another-token"))
        .ended(1)
        .prints(SAME);
    dir.real("replay out/real/job/0").ended(1);
}

fn a_secret_of_the_command_line_comes_from_a_variable(dir: &TestDir) {
    job(dir, r#"echo "$1"; [ "$1" != --api-key=madeup-key ]"#);
    let mut exec = real(dir, "run job.toml --exec --out out -- sh -c");
    CommandOutput::by(exec.arg("sh job.sh --api-key=madeup-key")).ended(1);
    assert_absent(&dir.0.join("out"), "madeup");
    let replay = || real(dir, "replay out/job/0 --exec --nearby 0");
    CommandOutput::by(replay().env("API_KEY", "madeup-key"))
        .ended(1)
        .prints(SAME);
    CommandOutput::by(replay().env_remove("API_KEY"))
        .ended(0)
        .prints("set $API_KEY")
        .prints("not reproduced");
    CommandOutput::by(replay().env("API_KEY", "a; b"))
        .ended(64)
        .prints("would take for code");
}

fn a_managed_server_prints_only_generated_passwords(dir: &TestDir) {
    let users = r#"users = [{ name = "a", password_env = "GIVEN" }, { name = "b", password_env = "GENERATED" }]"#;
    let scenario = format!("[security]\nprotocol = \"SASL_PLAINTEXT\"\nmechanisms = [\"PLAIN\"]\n{users}");
    dir.write("sasl.toml", &scenario);
    let mut serve = real(dir, "serve sasl.toml --managed --port 0 --no-verdict");
    serve
        .env("GIVEN", "madeup-password")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut server = serve.spawn().unwrap();
    let line = super::line(server.stdout.as_mut().unwrap());
    server.wait().unwrap();
    line.assert_contains(r#""GENERATED":"#);
    line.assert_contains(r#""inherited":["GIVEN"]"#);
    line.assert_lacks("madeup");
}
