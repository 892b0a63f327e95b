"""Installs each package of $PACKAGES into a copy of a user's project, and runs the project's tests without Rust."""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from xml.etree import ElementTree

import pytest

PROJECTS = Path(__file__).parent / "projects"
ROOT = Path(__file__).parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
# The tests of the wheel share its installation.
WHEEL = pytest.mark.xdist_group("wheel")


def package(pattern):
    [path] = Path(os.environ["PACKAGES"]).glob(pattern)
    return path


class Project:
    def __init__(self, name, parent):
        assert ROOT not in parent.parents
        self.folder = shutil.copytree(PROJECTS / name, parent / "my project")
        for scenario in PROJECTS.glob("*.toml"):
            shutil.copy(scenario, self.folder)
        hidden = ("TRIAL", "PYTHON", "PYTEST", "NODE_PATH", "CARGO", "RUST")
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(hidden)}
        path = [p for p in os.get_exec_path() if not any(shutil.which(c, path=p) for c in ("cargo", "rustc", "trial"))]
        self.environment["PATH"] = ":".join([str(self.folder / "tools/bin"), *path])

    def run(self, command, *more, code=0):
        done = subprocess.run(
            [*command.split(), *more], cwd=self.folder, env=self.environment, capture_output=True, text=True
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    def kept(self):
        return set(self.folder.glob("trial-runs/**/report.html"))

    def reports(self, text):
        return {self.folder / path for path in re.findall(r"report to open: (.*report\.html)", text)}


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    project = Project("python", tmp_path_factory.mktemp("python"))
    project.run("", sys.executable, "-m", "venv", "--without-pip", "tools")
    install = ["-m", "pip", "--python=tools/bin/python", "install", "--no-compile", "pytest-xdist", "confluent-kafka"]
    project.run("", sys.executable, *install, "--constraint", ROOT / "tests/interop/requirements.txt", package("*.whl"))
    return project


@WHEEL
def test_pytest_under_xdist(python):
    output = python.run("pytest --numprocesses 2", code=1)
    assert "2 failed, 9 passed, 1 error" in output, output
    assert "FAILED test_failing.py::test_loss" in output
    assert re.search(r"Trial's verdict: violation.*lost-write", output, re.S)
    assert "ValueError: the test's own error" in output
    assert re.search(r"Trial did not start:\n.*missing\.toml", output)
    assert python.reports(output) == python.kept()
    assert len(python.kept()) == 2


@WHEEL
def test_only_failed_tests_keep_their_files(python: Project) -> None:
    root = python.folder / "outcomes"
    root.mkdir()
    output = python.run("pytest --rootdir outcomes", shutil.copy(python.folder / "outcomes.py", root), code=1)
    assert [path.name.split("-")[1] for path in root.glob("trial-runs/*")] == ["kept"] * 7, output
    assert [path for path in root.glob("trial-runs/*") if str(path) not in output] == []


@WHEEL
@pytest.mark.skipif(sys.platform != "linux", reason="there is no virtual time")
def test_pytest_in_virtual_time(python):
    command = "trial run cluster.toml --exec --no-strict --no-plots --json --out virtual -- pytest"
    result = json.loads(python.run(command, "test_orders.py", "test_faults.py"))
    assert (result["verdict"], result["records_acked"]) == ("pass", 2)
    assert result["faults_fired"] > 1


@WHEEL
@pytest.mark.skipif(sys.platform != "linux", reason="the script needs a newer Bash than that of macOS")
def test_the_ci_script_hunts(python: Project) -> None:
    scenario = 'include = "cluster.toml"\n[[programs]]\nname = "job"\ncommand = ["false"]\n'
    (python.folder / "crash.toml").write_text(scenario)
    python.run("trial-ci", code=64)
    settings = "HUNT_SCENARIOS=crash.toml HUNT_OUT=hunted HUNT_CORPUS=corpus HUNT_TIME=20s"
    python.run(f"env {settings}", "HUNT_ARGUMENTS=--fail-fast --no-plots", "trial-ci", code=1)
    assert ElementTree.parse(python.folder / "hunted/junit.xml").find(".//failure") is not None
    assert (python.folder / "corpus/hunt.json").exists()


@WHEEL
@pytest.mark.skipif(sys.platform != "linux", reason="only ELF files have a build id")
def test_the_command_has_a_build_id(python: Project) -> None:
    # Without one, each start hashes the whole executable.
    [executable] = python.folder.glob("tools/lib/*/site-packages/trial_kafka/bin/trial")
    assert "Build ID" in python.run("readelf --notes", executable)


@WHEEL
def test_the_cluster_ends_when_its_test_is_killed(python):
    # The server inherits the test's descriptors, so `run` returns only when it has ended.
    script = """
import functools, os, subprocess, trial_kafka
subprocess.Popen = functools.partial(subprocess.Popen, pass_fds=[os.dup(1)])
cluster = trial_kafka.Cluster(runs="orphan")
os.kill(os.getpid(), 9)
"""
    python.run("python -c", script, code=-9)
    assert len(list(python.folder.glob("orphan/**/report.html"))) == 1


@WHEEL
def test_the_plugin_is_typed_and_listed_by_pytest(python: Project) -> None:
    python.run("", sys.executable, "-m", "mypy", "--strict", "--python-executable=tools/bin/python", "outcomes.py")
    assert "trial_scenario" in python.run("pytest --help")
    assert "@pytest.mark.trial(scenario=None, args=()" in python.run("pytest --markers")


@WHEEL
def test_the_second_name_runs_the_tour(python):
    lines = python.run("trial-kafka run shipped:tour --no-keep --verify-every 0 --json --out tour").splitlines()
    assert len({json.loads(line)["scenario"] for line in lines}) == len(list(ROOT.glob("scenarios/tour/*.toml")))


def test_junit_and_spring_boot(tmp_path):
    project = Project("java", tmp_path)
    maven = f"mvn --batch-mode -Dtrial.version={VERSION}"
    project.run(maven, "org.apache.maven.plugins:maven-install-plugin:3.1.4:install-file", f"-Dfile={package('*.jar')}")
    output = project.run(maven, "test", "-Dmaven.test.failure.ignore")
    suites = map(ElementTree.parse, project.folder.glob("target/surefire-reports/TEST-*.xml"))
    passed, failed = [], []
    for case in (case for suite in suites for case in suite.iter("testcase")):
        problems = [child.text for child in case if child.tag in ("failure", "error", "skipped")]
        failed += problems
        passed += [] if problems else [case.get("classname")]
    assert sorted(passed) == ["FaultsTest"] * 3 + ["OrdersTest", "ShopTest"], output
    assert ["Trial's verdict: violation" in text and "lost-write" in text for text in failed] == [True, True], output
    assert project.reports("\n".join(failed)) == project.kept()
    assert len(project.kept()) == 2

    shutil.rmtree(project.folder / "trial-runs")
    output = project.run(maven, "surefire:test", "-Dtest=Outcomes", code=1)
    kept = sorted(path.name.split("-")[0] for path in project.folder.glob("trial-runs/*"))
    assert kept == ["FailsAfterAll", "failsDynamically"], output


def test_npm(tmp_path):
    project = Project("node", tmp_path)
    project.run("npm install --save-dev --ignore-scripts --no-audit", package("*.tgz"))
    flags = "--allowJs --checkJs --noEmit --strict --skipLibCheck --module nodenext --types node"
    project.run(f"tsc {flags} orders.test.mjs cluster.test.mjs")
    assert "# pass 6" in project.run("node --test --test-reporter tap")
    assert len(project.kept()) == 3
    command = "node_modules/.bin/trial-kafka exec cluster.toml --no-plots --json -- node orders.test.mjs"
    result = json.loads(project.run(command))
    assert (result["records_acked"], result["faults_fired"]) == (2, 1)


def test_go_with_the_archive(tmp_path):
    project = Project("go", tmp_path)
    (project.folder / "tools/bin").mkdir(parents=True)
    project.run("tar --strip-components 1 -C tools/bin -xzf", package("*.tar.gz"))
    output = project.run("go test -v", code=1)
    assert "--- PASS: TestOrdersSurviveTheLeader" in output
    assert re.search(r"Trial's verdict: violation.*lost-write.*--- FAIL: TestLoss", output, re.S)
    assert project.reports(output) == project.kept()
    assert len(project.kept()) == 1


def test_the_documentation_shows_the_projects():
    page = (ROOT / "docs/testing-with-serve.md").read_text()
    sources = [path.read_text() for path in PROJECTS.rglob("*.*")]
    examples = re.findall(r"```(?:toml|python|java|js)\n(.*?)```", page, re.S)
    assert len(examples) == 5
    for example in examples:
        assert any(source.endswith(example) for source in sources), example
